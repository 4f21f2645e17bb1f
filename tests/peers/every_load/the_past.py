"""Compares the commands for the past with the nearest use of etcdctl, and times kvd's at two sizes.

A share of etcd is the processor time of three nodes and of the client, for one job.
"""

import json
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from statistics import median

from daily_work import User, compare
from nodes import started
from program import execute, new_parser

WATCH_SECONDS = 1


def revision_of(text: str) -> int:
    answer = json.loads(text)
    return int(answer.get("header", answer)["revision"])


class Past:
    """A prefix whose keys were written in one revision, and then deleted."""

    def __init__(self, user: User, keys: int) -> None:
        self.user, self.prefix = user, f"p{keys}/"
        self.puts = "".join(f"put {self.prefix}k{key} value-{key}\n" for key in range(keys))
        (user.nodes.home / "keys.env").write_text("".join(f"k{key}=value-{key}\n" for key in range(keys)))
        written = user.do(f"apply keys.env --prefix {self.prefix} -o json", "txn -w json", f"\n{self.puts}\n\n")
        self.before = revision_of(written)
        self.deleted = self.delete()

    def delete(self) -> int:
        return revision_of(self.user.do(f"del {self.prefix} --prefix -o json", f"del {self.prefix} --prefix -w json"))

    def export(self, _number: int) -> None:
        self.user.do(f"export {self.prefix} --at {self.before}", f"get {self.prefix} --prefix --rev {self.before}")

    def history(self, _number: int) -> None:
        """A watch of etcdctl cannot end by itself."""
        if self.user.kvctl:
            self.user.do(f"history {self.prefix} --prefix --since {self.before}", "")
            return
        with suppress(subprocess.TimeoutExpired):
            self.user.nodes.client("etcdctl", f"watch {self.prefix} --prefix --rev {self.before}", seconds=WATCH_SECONDS)

    def undo(self, number: int) -> None:
        """etcdctl reads the former values, and writes them without a condition. Both delete the keys again."""
        if not self.user.kvctl:
            self.export(number)
        self.user.do(f"undo {self.deleted}", "txn", f"\n{self.puts}\n\n")
        self.deleted = self.delete()


def measure_all(user: User, rounds: int) -> dict[str, float]:
    seconds = {}
    for keys in (100, 10_000):
        past = Past(user, keys)
        jobs = {"`export --at`": past.export, "`history --prefix`": past.history, "`undo` and `del`": past.undo}
        seconds |= {f"{name} of {keys:,} keys": user.measure(job, rounds) for name, job in jobs.items()}
    return seconds


def timed(job: Callable[[], object]) -> float:
    """In milliseconds."""
    began = time.perf_counter()
    job()
    return (time.perf_counter() - began) * 1000


def time_sizes(user: User, rounds: int) -> None:
    kvctl = partial(user.do, of_etcdctl="")
    lines = user.nodes.home / "lines.tsv"
    kvctl("compact --max-bytes 1GiB")
    for revisions, more in ((1_000, 1_000), (1_000_000, 999_000)):
        lines.write_text("".join(f"q/{number % 1000}\t{number}\n" for number in range(more)))
        kvctl("import lines.tsv --batch 1")
        time.sleep(1)  # The times of changes are exact to a quarter of a second.
        question = f"history q/ --prefix --since {datetime.now(UTC).isoformat()}"
        time.sleep(1)
        for number in range(20):
            kvctl(f"set q/{number} new")
        ms = median(timed(partial(kvctl, question)) for _ in range(rounds))
        print(f"the last 20 of {revisions:,} revisions: {ms:.1f} ms")
    for value_bytes in (16, 1_000):
        lines.write_text("".join(f"big/{key:06}\t{key:0{value_bytes}}\n" for key in range(100_000)))
        imports, undos = [], []
        for _ in range(5):
            imports.append(timed(partial(kvctl, "import lines.tsv")))
            deleted = revision_of(kvctl("del big/ --prefix -o json"))
            undos.append(timed(partial(kvctl, f"undo {deleted}")))
            kvctl("del big/ --prefix")
        print(f"100,000 values of {value_bytes} bytes: import {median(imports):.0f} ms, undo {median(undos):.0f} ms")


def main() -> None:
    options = new_parser("the_past.py", __doc__, rounds=10).parse_args()
    compare(measure_all, options)
    with started("kvd", {"kvd": options.kvd, "etcd": options.etcd}, options.work) as nodes:
        time_sizes(User(nodes, options.kvd / "kvctl"), options.rounds)


if __name__ == "__main__":
    execute(main)
