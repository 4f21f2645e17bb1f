"""Checks two PostgreSQL servers under Patroni, which uses the store's JSON gateway."""

import argparse
import json
import secrets
import time
from contextlib import ExitStack
from pathlib import Path

from postgres_server import TTL_S, Server
from store import kill_leader, parse_arguments, start_nodes, wait_for


def replicates(primary: Server, replica: Server, table: str) -> None:
    assert primary.sql(f"create table {table} as select 1") is not None
    wait_for(f"{table} on {replica.name}", lambda: replica.sql(f"table {table}") == "1")


def primary_stays_when_the_leader_is_killed(primary: Server, replica: Server) -> None:
    """The primary's lease ends within this time, unless another node renews it."""
    kill_leader()
    end = time.monotonic() + TTL_S + 5
    while time.monotonic() < end:
        assert primary.is_primary() and not replica.is_primary()
        time.sleep(0.5)
    start_nodes()


def switches_over(primary: Server, replica: Server) -> None:
    primary.patronictl("switchover", "--force", "--candidate", replica.name)
    wait_for(f"{replica.name} to be the primary", replica.is_primary)


def fails_over(primary: Server, replica: Server) -> None:
    """The replica takes over when the lease has ended, which Patroni renews every second or two."""
    killed = time.monotonic()
    primary.kill()
    wait_for(f"{replica.name} to take over", replica.is_primary)
    waited = time.monotonic() - killed
    print(f"failover after {waited:.1f} s, with a time to live of {TTL_S} s")
    assert waited > TTL_S / 2, "the lease has ended early"


def roles(server: Server) -> dict[str, str]:
    members = json.loads(server.patronictl("list", "--format=json"))
    return {member["Member"]: member["Role"] for member in members}


def check(first: Server, second: Server) -> None:
    replicates(first, second, "at_start")
    primary_stays_when_the_leader_is_killed(first, second)
    assert roles(first) == {first.name: "Leader", second.name: "Replica"}
    switches_over(first, second)
    replicates(second, first, "after_switchover")
    fails_over(second, first)
    wait_for("the killed member to vanish", lambda: roles(first) == {first.name: "Leader"})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, help="where pg_ctl is")
    store, flags = parse_arguments(parser)
    password = secrets.token_hex(16)
    with ExitStack() as cleanup:
        first = Server("first", flags.programs, store, password)
        cleanup.callback(first.kill)
        wait_for("the first primary", first.is_primary)
        second = Server("second", flags.programs, store, password)
        cleanup.callback(second.kill)
        check(first, second)


if __name__ == "__main__":
    main()
