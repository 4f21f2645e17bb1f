"""One user of the library aetcd: it reads and writes keys, holds leases, and watches."""

import asyncio
import itertools
import random
import time
from collections.abc import Awaitable
from dataclasses import dataclass, field
from typing import NamedTuple

import aetcd

from store import PATIENCE_S

# All keys have this prefix.
ROOT = "/"
KEYS = [f"{ROOT}key/{number:02}" for number in range(32)]
LEASE_TTL_S = 3
# Each client gets connections of its own, and soon finds a node that has returned.
CHANNEL_OPTIONS = {"grpc.use_local_subchannel_pool": 1, "grpc.max_reconnect_backoff_ms": 500}
# If the connection of a stream breaks during a write, grpcio makes up an internal error.
BROKEN_STREAM = (aetcd.ConnectionFailedError, aetcd.InternalError)


def now_us() -> int:
    return time.monotonic_ns() // 1000


def has_timed_out(error: aetcd.ClientError) -> bool:
    """Whether a node has given up a write, whose outcome is unknown."""
    return "etcdserver: request timed out" in str(error)


class Change(NamedTuple):
    """An event of a watch. A delete has no value."""

    revision: int
    key: str
    value: str | None


@dataclass
class Notes:
    """What all clients have seen."""

    # Lines in the text format of the checkers, see `tests/sim/src/check/text.rs`.
    operations: list[str] = field(default_factory=list)
    # By the key of a lease: when its last acknowledged grant or renewal was sent.
    renewed_us: dict[str, int] = field(default_factory=dict)
    # By the key of a lease: when a client first learned of its end.
    ended_us: dict[str, int] = field(default_factory=dict)
    resumed_watches: int = 0


class Client:
    def __init__(self, number: int, addresses: list[str], notes: Notes) -> None:
        self._number = number
        self._notes = notes
        self._values = (f"{number}.{count}" for count in itertools.count())
        self._versions: dict[str, int] = {}
        self._nodes = [
            aetcd.Client(host, int(port), timeout=PATIENCE_S, options=CHANNEL_OPTIONS)
            for host, port in (address.split(":") for address in addresses)
        ]

    async def close(self) -> None:
        for node in self._nodes:
            await node.close()

    async def find_node(self) -> aetcd.Client:
        """A random node that answers. Writes to a dead one would all have an unknown outcome."""
        while True:
            node = random.choice(self._nodes)
            try:
                await node.get(b"probe", serializable=True)
                return node
            except aetcd.ClientError:
                await asyncio.sleep(0.02)

    async def use_keys(self, stop: asyncio.Event) -> None:
        while not stop.is_set():
            node = await self.find_node()
            for _ in range(20):
                if stop.is_set() or not await self._operate(node, random.choice(KEYS)):
                    break

    async def _operate(self, node: aetcd.Client, key: str) -> bool:
        value, version = next(self._values), self._versions.get(key, 0)
        match random.choices(["get", "put", "cas", "del"], weights=[8, 6, 5, 1])[0]:
            case "get":
                return await self._note(f"get {key}", self._get(node, key))
            case "put":
                return await self._note(f"put {key} {value}", _put(node, key, value))
            case "cas":
                request = f"cas {key} {f'v{version}' if version else 'none'} {value}"
                return await self._note(request, _compare_and_set(node, key, version, value))
            case _:
                return await self._note(f"del {key}", _delete(node, key))

    async def _note(self, request: str, answer: Awaitable[str]) -> bool:
        """Runs and notes an operation. Returns whether it was answered."""
        start = f"c{self._number} {now_us()}"
        try:
            text = await answer
        except aetcd.ClientError as error:
            if not (isinstance(error, aetcd.ConnectionFailedError) or has_timed_out(error)):
                raise
            self._notes.operations.append(f"{start}..? {request}")
            return False
        self._notes.operations.append(f"{start}..{now_us()} {request} -> {text}")
        return True

    async def _get(self, node: aetcd.Client, key: str) -> str:
        found = await node.get(key.encode())
        self._versions[key] = found.version if found else 0
        if not found:
            return "none"
        return f"={found.value.decode()} v{found.version} r{found.mod_revision}"

    async def hold_leases(self, stop: asyncio.Event) -> None:
        """Renews one lease after the other for a while, and then lets it expire."""
        while not stop.is_set():
            try:
                await self._hold_lease(f"{ROOT}lease/{next(self._values)}", stop)
            except aetcd.ClientError as error:
                if not (isinstance(error, BROKEN_STREAM) or has_timed_out(error)):
                    raise

    async def _hold_lease(self, key: str, stop: asyncio.Event) -> None:
        node, sent = await self.find_node(), now_us()
        lease = await node.lease(LEASE_TTL_S)
        try:
            await node.put(key.encode(), b"held", lease=lease)
        except aetcd.ClientError as error:
            if "lease not found" not in str(error):
                raise
            self._notes.ended_us[key] = now_us()
        self._notes.renewed_us[key] = sent
        for _ in range(random.randint(1, 6)):
            await asyncio.sleep(random.uniform(0, LEASE_TTL_S / 2))
            if stop.is_set():
                return
            node, sent = await self.find_node(), now_us()
            if (await node.refresh_lease(lease.id)).TTL <= 0:
                self._notes.ended_us.setdefault(key, now_us())
                return
            self._notes.renewed_us[key] = sent

    async def watch(self, prefix: str, first: int, seen: list[Change]) -> None:
        """Collects the changes from a revision on. Resumes after the last one, on any node."""
        while True:
            node = await self.find_node()
            start = seen[-1].revision + 1 if seen else first
            try:
                async for event in await node.watch_prefix(prefix.encode(), start_revision=start):
                    seen.append(self._change(event))
            except BROKEN_STREAM:
                self._notes.resumed_watches += 1

    def _change(self, event: aetcd.Event) -> Change:
        key = event.kv.key.decode()
        if event.kind == aetcd.EventKind.PUT:
            return Change(event.kv.mod_revision, key, event.kv.value.decode())
        if key not in KEYS:
            self._notes.ended_us.setdefault(key, now_us())
        return Change(event.kv.mod_revision, key, None)


async def _put(node: aetcd.Client, key: str, value: str) -> str:
    answer = await node.put(key.encode(), value.encode())
    return f"set r{answer.header.revision}"


async def _compare_and_set(node: aetcd.Client, key: str, version: int, value: str) -> str:
    steps = node.transactions
    succeeded, answers = await node.transaction(
        compare=[steps.version(key.encode()) == version],
        success=[steps.put(key.encode(), value.encode())],
        failure=[],
    )
    return f"set r{answers[0].response_put.header.revision}" if succeeded else "differs"


async def _delete(node: aetcd.Client, key: str) -> str:
    answer = await node.delete(key.encode())
    return f"removed r{answer.header.revision}" if answer else "nothing"
