"""What all scripts share: the store under test, and waiting for a condition.

A script gets the store's addresses and certificates as flags. To have a node killed or started, it
prints a request, and waits for a line on its standard input. `script.rs` is the other side.
"""

import argparse
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

# Long, so that the tests pass on a busy machine.
PATIENCE_S = 180

T = TypeVar("T")


@dataclass(frozen=True)
class Store:
    """A running cluster that serves the etcd API. The three files are for TLS."""

    urls: list[str]
    cacert: Path | None
    cert: Path | None
    key: Path | None

    def addresses(self) -> list[str]:
        """HOST:PORT of each node."""
        return [url.split("://")[1] for url in self.urls]


def parse_arguments(parser: argparse.ArgumentParser) -> tuple[Store, argparse.Namespace]:
    """Reads the flags of the store, and those that the script has added to `parser`."""
    parser.add_argument("--endpoints", required=True, help="URLs, separated by commas")
    for flag in ["--cacert", "--cert", "--key"]:
        parser.add_argument(flag, type=Path)
    flags = parser.parse_args()
    return Store(flags.endpoints.split(","), flags.cacert, flags.cert, flags.key), flags


def kill_leader() -> None:
    """Returns when the leader has been killed, perhaps before there is a new one."""
    _request("kill the leader")


def start_nodes() -> None:
    """Returns when all nodes run, and have a leader."""
    _request("start all nodes")


def _request(what: str) -> None:
    print(f"please {what}", flush=True)
    if not sys.stdin.readline():
        raise EOFError(f"the test has ended instead of this: {what}")


def wait_for(what: str, probe: Callable[[], T | None]) -> T:
    """Returns the first true result of `probe`."""
    deadline = time.monotonic() + PATIENCE_S
    while not (result := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {PATIENCE_S} s in vain for {what}")
        time.sleep(0.2)
    return result
