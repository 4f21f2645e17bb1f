"""Runs 64 clients on an empty store while its leaders are killed, and writes what they saw to
`record.json`. `crowd/checks.rs` judges the record."""

import argparse
import asyncio
import json
import logging
import os
import random
import traceback
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from crowd_client import KEYS, LEASE_TTL_S, ROOT, Change, Client, Notes
from store import PATIENCE_S, Store, kill_leader, parse_arguments, start_nodes

CLIENTS = 64
# The revision of the first write to an empty store.
FIRST_REVISION = 2


@dataclass
class Watch:
    prefix: str
    seen: list[Change] = field(default_factory=list)

    def has_reached(self, changes: list[Change]) -> bool:
        last = next((it for it in reversed(changes) if it.key.startswith(self.prefix)), None)
        return last is None or bool(self.seen) and self.seen[-1].revision >= last.revision


def spawn(job: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """A job that fails ends the process. Cancelling the others may hang inside the library."""

    async def run_or_exit() -> None:
        try:
            await job
        except Exception:  # noqa: BLE001 (any failure of a task must end the whole test)
            traceback.print_exc()
            os._exit(1)

    return asyncio.create_task(run_or_exit())


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(PATIENCE_S):
        while not condition():
            await asyncio.sleep(0.1)


async def kill_leaders(kills: int, notes: Notes) -> None:
    async def let_clients_work() -> None:
        goal = len(notes.operations) + 5 * CLIENTS
        await asyncio.sleep(random.uniform(0.2, 1.5))
        await until(lambda: len(notes.operations) >= goal)

    for _ in range(kills):
        await let_clients_work()
        await asyncio.to_thread(kill_leader)
        await let_clients_work()
        await asyncio.to_thread(start_nodes)
    await let_clients_work()


async def work(clients: list[Client], kills: int, notes: Notes) -> None:
    stop = asyncio.Event()
    tasks = [spawn(client.use_keys(stop)) for client in clients]
    tasks += [spawn(client.hold_leases(stop)) for client in clients]
    await spawn(kill_leaders(kills, notes))
    stop.set()
    await until(lambda: all(task.done() for task in tasks))
    await until(lambda: notes.renewed_us.keys() <= notes.ended_us.keys())


async def read_history(client: Client) -> list[Change]:
    """All changes, by a new watch that nothing disturbs. The last one is a write of its own."""
    node = await client.find_node()
    last = (await node.put(f"{ROOT}last".encode(), b"last")).header.revision
    changes: list[Change] = []
    watching = spawn(client.watch(ROOT, FIRST_REVISION, changes))
    await until(lambda: bool(changes) and changes[-1].revision >= last)
    watching.cancel()
    return changes


def make_record(notes: Notes, changes: list[Change], watches: list[Watch]) -> dict[str, Any]:
    leases = [
        {"key": key, "due_us": sent + LEASE_TTL_S * 1_000_000, "ended_us": notes.ended_us[key]}
        for key, sent in notes.renewed_us.items()
    ]
    return {
        "operations": notes.operations,
        "changes": [change._asdict() for change in changes],
        "watches": [
            {"prefix": it.prefix, "seen": [change._asdict() for change in it.seen]}
            for it in watches
        ],
        "resumed_watches": notes.resumed_watches,
        "leases": leases,
    }


async def run(store: Store, kills: int) -> dict[str, Any]:
    notes = Notes()
    clients = [Client(number, store.addresses(), notes) for number in range(CLIENTS)]
    # Python is too slow to let all clients watch everything.
    prefixes = [ROOT] * 4 + KEYS * 2
    watches = [Watch(prefix) for prefix in prefixes[:CLIENTS]]
    watching = [
        spawn(client.watch(watch.prefix, FIRST_REVISION, watch.seen))
        for client, watch in zip(clients, watches, strict=False)
    ]
    await spawn(work(clients, kills, notes))
    changes = await read_history(clients[0])
    # The checker names the changes that a watch lacks.
    with suppress(TimeoutError):
        await until(lambda: all(watch.has_reached(changes) for watch in watches))
    for task in watching:
        task.cancel()
    for client in clients:
        await client.close()
    return make_record(notes, changes, watches)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kills", type=int, required=True)
    store, flags = parse_arguments(parser)
    # aetcd abandons the stream of each renewal, and asyncio would report each one.
    logging.getLogger("asyncio").disabled = True
    Path("record.json").write_text(json.dumps(asyncio.run(run(store, flags.kills))))


if __name__ == "__main__":
    main()
