"""Compares kvd with etcd under etcd's own `benchmark`. Ratios above 1 favour kvd.

Each run has a new cluster, and the two stores take turns. The generator shares the cores with the
nodes and often limits the rate, so the processor time of the nodes says more.
"""

import argparse
import re
import signal
import sys
import time
from pathlib import Path
from statistics import median
from subprocess import TimeoutExpired

from loads import LOADS, Load
from nodes import Failure, Nodes, started
from picture import draw

STORES = ("kvd", "etcd")
IDLE_SECONDS = 10
PATTERNS = {"rate": r"Requests/sec:\s+(\S+)", "p99": r"99% in (\S+)"}

Figures = dict[str, float]
# The figures of each store, in each round.
Rounds = list[dict[str, Figures]]


def benchmark(nodes: Nodes, words: str) -> Figures:
    text = nodes.client("benchmark", f"--precise {words}")
    found = {name: re.findall(pattern, text) for name, pattern in PATTERNS.items()}
    if "Error distribution" in text or not all(found.values()):
        raise Failure(f"calls have failed in {words}:\n{text[-1000:]}")
    # The report on the events of a watch comes last.
    return {name: float(numbers[-1]) for name, numbers in found.items()}


def measure(store: str, load: Load, options: argparse.Namespace) -> Figures:
    with started(store, {"kvd": options.kvd, "etcd": options.etcd}, options.work) as nodes:
        if load.fill:
            benchmark(nodes, load.fill)
        time.sleep(1)
        before = nodes.processor_seconds()
        figures: Figures = {}
        if load.words:
            figures = benchmark(nodes, load.words)
        else:
            time.sleep(IDLE_SECONDS)
        return figures | {"work": max(nodes.processor_seconds() - before, 0.01)}


def report(name: str, rounds: Rounds) -> tuple[str, float, float | None]:
    """Prints the line of a load, and returns its row of the picture."""

    def both(figure: str, factor: int, digits: int) -> str:
        medians = (median(it[store][figure] for it in rounds) for store in STORES)
        return ", ".join(f"{value * factor:.{digits}f}" for value in medians)

    work = median(it["etcd"]["work"] / it["kvd"]["work"] for it in rounds)
    rate, cells = None, ["", "", ""]
    if LOADS[name].words:
        rate = median(it["kvd"]["rate"] / it["etcd"]["rate"] for it in rounds)
        cells = [f"{rate:.2f}", both("rate", 1, 0), both("p99", 1000, 1)]
    print(f"| {name} | {work:.2f} | {' | '.join(cells)} |", flush=True)
    return name, work, rate


def folder(text: str) -> Path:
    if not Path(text).is_dir():
        raise argparse.ArgumentTypeError(f"{text} is not a folder")
    return Path(text).resolve()


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="every_load", description=__doc__)
    parser.add_argument("kvd", type=folder, help="has optimised kvd and kvctl")
    parser.add_argument("etcd", type=folder, help="has etcd, etcdctl and benchmark")
    parser.add_argument("work", type=folder, help="a folder on a real disk")
    parser.add_argument("names", nargs="*", default=list(LOADS), help=", ".join(LOADS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--svg", type=Path, help="draw the ratios into this file")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.names if name not in LOADS]:
        parser.error(f"there is no load {unknown[0]}")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.svg:
        options.svg.open("a").close()  # Fails before the measuring if it cannot be written.
    return options


def main() -> None:
    options = parse()
    for ending in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, signal.default_int_handler)  # The nodes must end too.
    print("| load | work, etcd / kvd | rate, kvd / etcd | per second: kvd, etcd | p99, ms |")
    print("|---|---|---|---|---|")
    rows = []
    for name in options.names:
        rounds = [
            {store: measure(store, LOADS[name], options) for store in STORES}
            for _ in range(options.rounds)
        ]
        rows.append(report(name, rounds))
    if options.svg:
        options.svg.write_text(draw(rows))


try:
    main()
except (Failure, OSError, TimeoutExpired) as error:
    sys.exit(f"error: {error}")
except KeyboardInterrupt:
    sys.exit(130)
