"""The loads, as arguments of etcd's `benchmark`."""

from typing import NamedTuple


class Load(NamedTuple):
    words: str
    # What fills the store first.
    fill: str = ""


def clients(connections: int, count: int) -> str:
    return f"--conns {connections} --clients {count}"


MANY = clients(16, 256)
SMALL = "--key-space-size 100000 --val-size 256"
ALL = "range '' --prefix"


def keys(count: int, size: int) -> str:
    return f"{MANY} put --sequential-keys --key-space-size {count} --total {count} --val-size {size}"


LOADS: dict[str, Load] = {
    "idle": Load(""),
    "put-1": Load(f"put {SMALL} --total 2000"),
    "put-256": Load(f"{MANY} put {SMALL} --total 30000"),
    "put-steady": Load(f"{clients(16, 64)} put {SMALL} --rate 1000 --total 6000"),
    "put-64k": Load(f"{clients(8, 32)} put --key-space-size 1000 --val-size 65536 --total 2000"),
    "put-1m": Load(f"{clients(4, 4)} put --key-space-size 20 --val-size 1000000 --total 150"),
    "txn-16-puts": Load(f"{clients(16, 64)} txn-put --txn-ops 16 {SMALL} --total 4000"),
    "txn-mixed": Load(
        f"{clients(16, 64)} txn-mixed x --limit 100 --key-space-size 1000 --val-size 256 --total 6000",
        keys(1000, 256),
    ),
    "stm": Load(f"{clients(16, 64)} stm --keys 10000 --keys-per-txn 4 --val-size 256 --total 3000"),
    "lock": Load(f"{clients(8, 8)} stm --stm-locker lock-client --keys 100 --total 500"),
    "get-1": Load("range one --total 4000", keys(1000, 256)),
    "get-256": Load(f"{MANY} range one --total 40000", keys(1000, 256)),
    "get-local": Load(f"{MANY} range one --consistency s --total 40000", keys(1000, 256)),
    "list-10k": Load(f"{clients(4, 4)} {ALL} --total 120", keys(10000, 2000)),
    "page-of-50k": Load(f"{clients(8, 8)} {ALL} --limit 500 --total 1000", keys(50000, 256)),
    "count-50k": Load(f"{clients(8, 8)} {ALL} --count-only --total 1000", keys(50000, 16)),
    "renew-1": Load("lease-keepalive --total 120"),
    "renew-256": Load(f"{MANY} lease-keepalive --total 15000"),
    "watch-fan-out": Load(
        f"{clients(10, 10)} watch --streams 10 --watch-per-stream 100 --put-total 500"
    ),
    "watch-own-keys": Load(
        f"{clients(16, 64)} watch --streams 100 --watch-per-stream 100 --watched-key-total 10000"
        " --key-space-size 10000 --sequential-keys --put-total 10000"
    ),
    "watch-latency": Load(f"{clients(10, 10)} watch-latency --put-total 500"),
    "watch-catch-up": Load(f"{clients(2, 2)} watch-get --watchers 5000 --streams 10 --events 50"),
}
