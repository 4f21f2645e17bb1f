"""Compares how many keys and clients fit into nodes of kvd and etcd with little memory.

Each node has a memory control group of its own, without swap. Each row has a new cluster, which
grows until it refuses, stalls or loses a node. The etcd folder must also have `go-client-newest`.
"""

import argparse
import os
import resource
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median_low
from tempfile import mkdtemp

from loads import clients
from nodes import CLIENT, NODES, STORES, Failure, Nodes, started
from program import count, execute, folder, new_parser

KEYS_MAX = 1_000_000
KEYS_PER_STEP = 5_000
CLIENTS_MAX = 10_000
STALL_SECONDS = 20

# How many have fitted, and what has ended the growth.
Outcome = tuple[int, str]


@contextmanager
def new_group(parent: Path, mib: int) -> Iterator[Path]:
    group = Path(mkdtemp(prefix="kvd-bench-", dir=parent))
    try:
        is_version_2 = (group / "memory.max").exists()
        limit = group / ("memory.max" if is_version_2 else "memory.limit_in_bytes")
        swap = group / ("memory.swap.max" if is_version_2 else "memory.swappiness")
        if not limit.exists():
            raise Failure(f"{parent} is not a control group whose children can have a memory limit")
        limit.write_text(str(mib << 20))
        if swap.exists():
            swap.write_text("0")
        yield group
    finally:
        group.rmdir()


def fill(nodes: Nodes, value_bytes: int) -> Outcome:
    # Among this many possible keys, none is drawn twice.
    put = f"put --key-size 16 --key-space-size {1 << 60} --val-size {value_bytes}"
    for stored in range(0, KEYS_MAX, KEYS_PER_STEP):
        try:
            nodes.benchmark(f"{clients(4, 64)} {put} --total {KEYS_PER_STEP}", STALL_SECONDS)
            nodes.check()
        except Failure:
            return stored, "puts fail"
        except subprocess.TimeoutExpired:
            return stored, "puts stall"
    return KEYS_MAX, "end of the test"


def connect(nodes: Nodes) -> Outcome:
    """Idle clients connect to one node, one after the other. Each has TLS and a watch."""
    descriptors = f"/proc/{nodes.processes[1].pid}/fd"
    without_clients = len(os.listdir(descriptors))
    words = f"--scenario=idle --clients={CLIENTS_MAX} --endpoints=https://{CLIENT[1]}"
    words += " --cacert=ca.pem --cert=client.pem --key=client.key"
    command = [str(nodes.tools / "go-client-newest"), *words.split()]
    with subprocess.Popen(command, cwd=nodes.home, stdout=subprocess.DEVNULL) as crowd:
        try:
            most = 0
            grown_at = time.monotonic()
            while crowd.poll() is None and time.monotonic() < grown_at + STALL_SECONDS:
                connected = len(os.listdir(descriptors)) - without_clients
                if connected > most:
                    most, grown_at = connected, time.monotonic()
                time.sleep(0.02)
            ends = {None: "no more are admitted", 0: "end of the test"}
            return most, ends.get(crowd.returncode, "a client has failed")
        finally:
            crowd.kill()


ROWS: dict[str, Callable[[Nodes], Outcome]] = {
    "keys with values of 100 bytes": partial(fill, value_bytes=100),
    "keys with values of 2,000 bytes": partial(fill, value_bytes=2000),
    "idle clients of one node": connect,
}


def measure(store: str, grow: Callable[[Nodes], Outcome], options: argparse.Namespace) -> Outcome:
    programs = {"kvd": options.kvd, "etcd": options.etcd}
    with ExitStack() as stack:
        groups = {node: stack.enter_context(new_group(options.group, options.mib)) for node in NODES}
        nodes = stack.enter_context(started(store, programs, options.work, groups))
        fitted, end = grow(nodes)
        if any(process.poll() == -signal.SIGKILL for process in nodes.processes.values()):
            return fitted, "a node is killed"
        nodes.check()
        return fitted, end


def main() -> None:
    parser = new_parser("small_node.py", __doc__, rounds=3)
    parser.add_argument("group", type=folder, help="a memory control group that you may write to")
    parser.add_argument("--mib", type=count, default=256, help="the memory of each node")
    options = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files_max < 2 * CLIENTS_MAX:
        parser.error(f"the hard limit for open files must be at least {2 * CLIENTS_MAX}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print(f"| in {options.mib} MiB | kvd | then | etcd | then |\n|---|---|---|---|---|")
    for name, grow in ROWS.items():
        rounds = [[measure(store, grow, options) for store in STORES] for _ in range(options.rounds)]
        medians = map(median_low, zip(*rounds, strict=True))
        print(f"| {name} |", *(f"{fitted:,} | {end} |" for fitted, end in medians), flush=True)


execute(main)
