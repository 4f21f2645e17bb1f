"""Compares kvd with etcd on a large store. Values have 2,000 bytes.

The store is filled, and a follower is killed and started. Then 64 clients overwrite keys while
that follower is away. The bytes to the disk are fair only over several snapshots.
"""

import argparse
import json
import os
import sys
import time
from pathlib import Path
from statistics import median

from loads import clients, keys
from nodes import NODES, STORES, Figures, Nodes, run, started
from program import count, execute, new_parser

VALUE_BYTES = 2000
SECTOR_BYTES = 512
REST_SECONDS = 5
RETURN_SECONDS = 600


def field(nodes: Nodes, node: int, file: str, name: str) -> int:
    return int(nodes.proc(node, file).split(f"\n{name}:")[1].split()[0])


def follower(nodes: Nodes) -> int:
    def follows(node: int) -> bool:
        status = json.loads(nodes.client("etcdctl", "endpoint status -w json", [node]))[0]["Status"]
        return status["header"]["member_id"] != status["leader"]

    return next(filter(follows, NODES))


def seconds_to_serve(nodes: Nodes, node: int) -> float:
    """The time from the start of a node to its first linearizable read."""
    began = time.monotonic()
    nodes.start(node)
    nodes.wait_for("get one", RETURN_SECONDS, [node])
    return time.monotonic() - began


def written_bytes(nodes: Nodes) -> Figures:
    """What the running nodes have written. The device also counts metadata, and other programs."""
    device = nodes.home.stat().st_dev
    stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    found: Figures = {"process": sum(field(nodes, it, "io", "write_bytes") for it in nodes.processes)}
    if stat.exists():
        found["device"] = int(stat.read_text().split()[6]) * SECTOR_BYTES
    return found


def overwrite(nodes: Nodes, key_count: int, total: int) -> Figures:
    before = written_bytes(nodes)
    load = f"put --key-space-size {key_count} --total {total} --val-size {VALUE_BYTES}"
    found = nodes.benchmark(f"{clients(16, 64)} {load}")
    row = {"overwrites per second": found["rate"], "their p99, ms": found["p99"] * 1000}
    stored = total * VALUE_BYTES * len(nodes.processes)
    for counter, after in written_bytes(nodes).items():
        row[f"bytes written per byte, by the {counter}"] = (after - before[counter]) / stored
    return row


def measure(store: str, options: argparse.Namespace) -> Figures:
    with started(store, {"kvd": options.kvd, "etcd": options.etcd}, options.work) as nodes:
        time.sleep(REST_SECONDS)
        row = {"empty node: resident memory, MiB": field(nodes, 1, "status", "VmRSS") / 1024}
        row["puts per second"] = nodes.benchmark(keys(options.keys, VALUE_BYTES))["rate"]
        row["processor time per put, µs"] = nodes.processor_seconds() / options.keys * 1e6
        time.sleep(REST_SECONDS)
        away = follower(nodes)
        row["anonymous memory, MiB"] = field(nodes, away, "status", "RssAnon") / 1024
        row["disk, MiB"] = int(run(nodes.home, "du", f"-sm n{away}").split()[0])
        nodes.kill(away)
        row["a killed follower serves again, s"] = seconds_to_serve(nodes, away)
        nodes.kill(away)
        row |= overwrite(nodes, options.keys, int(options.keys * options.overwrites))
        row["the follower has caught up, s"] = seconds_to_serve(nodes, away)
        print(store, *(f"{value:.2f}" for value in row.values()), file=sys.stderr)
        return row


def main() -> None:
    parser = new_parser("large_store.py", __doc__, rounds=3)
    parser.add_argument("keys", type=count, nargs="?", default=1_000_000)
    parser.add_argument("--overwrites", type=float, default=0.5, help="for each key")
    options = parser.parse_intermixed_args()
    if options.keys < 100 or not 100 <= options.keys * options.overwrites < sys.maxsize:
        parser.error("a p99 needs at least 100 keys and 100 overwrites")
    rounds = [{store: measure(store, options) for store in STORES} for _ in range(options.rounds)]
    print(f"| {options.keys:,} keys | kvd | etcd | kvd / etcd |\n|---|---|---|---|")
    for name in rounds[0]["kvd"]:
        ours, theirs = (median(it[store][name] for it in rounds) for store in STORES)
        ratio = f"{ours / theirs:.2f}" if theirs else ""
        print(f"| {name} | {ours:,.1f} | {theirs:,.1f} | {ratio} |")


if __name__ == "__main__":
    execute(main)
