"""Compares kvctl apply, watch --batch, register and lock --at-least with the nearest use of etcdctl.

A figure is the processor time of three nodes and of the client, for one job.
"""

import resource
import time
from argparse import Namespace
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from nodes import PEER, STORES, Nodes, run, started
from program import execute, new_parser

SERVICES = 20


class User:
    """Does each job with the client of one store."""

    def __init__(self, nodes: Nodes, kvctl: Path | None) -> None:
        self.nodes, self.kvctl = nodes, kvctl

    def do(self, of_kvctl: str, of_etcdctl: str, text: str = "") -> str:
        if self.kvctl:
            flags = f"-e {','.join(PEER.values())} --ca init/ca.pem --cert init/admin.pem --key init/admin.key"
            return run(self.nodes.home, self.kvctl, f"{flags} {of_kvctl}")
        return self.nodes.client("etcdctl", of_etcdctl, text=text)

    def push(self, keys: int, changed: int, number: int) -> None:
        """etcdctl cannot compare, so it only lists the keys, and is told which ones to write."""
        values = [f"value-{changed}-{number}" if key < changed else "value" for key in range(keys)]
        (self.nodes.home / "keys.yaml").write_text("".join(f"k{key}: {value}\n" for key, value in enumerate(values)))
        written = values[: changed if number else keys]
        puts = "".join(f"put p{keys}/k{key} {value}\n" for key, value in enumerate(written))
        if not self.kvctl:
            self.nodes.client("etcdctl", f"get p{keys}/ --prefix -w json")
        self.do(f"apply keys.yaml --prefix p{keys}/", "txn", f"\n{puts}\n\n")

    def render(self, _number: int) -> None:
        self.do("watch p4000/ --prefix --batch --count 1 -- true", "get p4000/ --prefix -w json")

    def cron(self, number: int) -> None:
        self.do(f"lock job{number} --at-least 1h -- true", f"lock job{number} true")

    def services(self, _number: int) -> None:
        def serve(name: int) -> None:
            self.do(f"register s{name} up -- sleep 10", f"lock --ttl 10 s{name} sleep 10")

        with ThreadPoolExecutor(SERVICES) as threads:
            list(threads.map(serve, range(SERVICES)))

    def measure(self, job: Callable[[int], None], rounds: int) -> float:
        """In seconds. The first round does not count."""
        job(0)
        before = self.seconds()
        for number in range(rounds):
            job(number + 1)
        return (self.seconds() - before) / rounds

    def seconds(self) -> float:
        time.sleep(0.2)  # Followers apply a little later.
        clients = resource.getrusage(resource.RUSAGE_CHILDREN)
        return self.nodes.processor_seconds() + clients.ru_utime + clients.ru_stime


def measure_all(user: User, rounds: int) -> dict[str, float]:
    jobs: dict[str, Callable[[int], None]] = {
        f"a push that changes {changed:,} of {keys:,} keys": partial(user.push, keys, changed)
        for keys, changed in ((100, 100), (4_000, 29), (10_000, 10_000))
    }
    jobs |= {"the start of a batch watch on 4,000 keys": user.render, "a cron job": user.cron}
    seconds = {name: user.measure(job, rounds) for name, job in jobs.items()}
    return seconds | {f"{SERVICES} services for 10 s": user.measure(user.services, 1)}


def compare(measure: Callable[[User, int], dict[str, float]], options: Namespace) -> None:
    seconds = {}
    for store in STORES:
        with started(store, {"kvd": options.kvd, "etcd": options.etcd}, options.work) as nodes:
            kvctl = options.kvd / "kvctl" if store == "kvd" else None
            seconds[store] = measure(User(nodes, kvctl), options.rounds)
    print("| job | kvd, ms | etcd, ms | kvd / etcd |\n|---|---|---|---|")
    for name, ours in seconds["kvd"].items():
        theirs = seconds["etcd"][name]
        print(f"| {name} | {ours * 1000:.0f} | {theirs * 1000:.0f} | {ours / theirs:.2f} |")


def main() -> None:
    compare(measure_all, new_parser("daily_work.py", __doc__, rounds=20).parse_args())


if __name__ == "__main__":
    execute(main)
