"""Runs one PostgreSQL server under Patroni, with its files in the current directory."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

from ports import free_port
from store import PATIENCE_S, Store

# The time to live of the primary's lease. Patroni accepts no shorter one.
TTL_S = 20


class Server:
    def __init__(self, name: str, programs: Path, store: Store, password: str) -> None:
        self.name = name
        self._programs = programs
        self._password = password
        self._port = free_port()
        self._config = Path(f"{name}.yml")
        self._config.write_text(json.dumps(self._settings(store)))
        with open(f"{name}.log", "ab") as log:
            self._patroni = subprocess.Popen(
                [sys.executable, "-m", "patroni", self._config],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def sql(self, statement: str) -> str | None:
        """The result, or None if the server is not running or refuses the statement."""
        target = f"host=127.0.0.1 port={self._port} user=postgres password={self._password}"
        ran = _run(self._programs / "psql", "-XAt", "-c", statement, target)
        return ran.stdout.strip() if ran.returncode == 0 else None

    def is_primary(self) -> bool:
        return self.sql("select pg_is_in_recovery()") == "f"

    def patronictl(self, *words: str) -> str:
        program = "from patroni.ctl import ctl; ctl()"
        ran = _run(sys.executable, "-c", program, "-c", self._config, *words)
        assert ran.returncode == 0, f"patronictl {words}: {ran.stdout}{ran.stderr}"
        return ran.stdout

    def kill(self) -> None:
        """Ends both programs, so that Patroni cannot give up its lease."""
        self._patroni.kill()
        self._patroni.wait()
        # This fails if PostgreSQL is not running.
        _run(self._programs / "pg_ctl", "stop", "--mode=immediate", f"--pgdata={self.name}")

    def _settings(self, store: Store) -> dict[str, Any]:
        rest_api = f"127.0.0.1:{free_port()}"
        tls = {
            "protocol": "https",
            "cacert": str(store.cacert),
            "cert": str(store.cert),
            "key": str(store.key),
        }
        return {
            "scope": "test",
            "name": self.name,
            "etcd3": {"hosts": store.addresses(), **(tls if store.cacert else {})},
            "restapi": {"listen": rest_api, "connect_address": rest_api},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"ttl": TTL_S, "loop_wait": 1, "retry_timeout": 9}},
            "postgresql": self._database_settings(),
        }

    def _database_settings(self) -> dict[str, Any]:
        address = f"127.0.0.1:{self._port}"
        return {
            "listen": address,
            "connect_address": address,
            "bin_dir": str(self._programs),
            "data_dir": str(Path(self.name).resolve()),
            "pgpass": str(Path(f"{self.name}.pgpass").resolve()),
            "parameters": {"unix_socket_directories": "", "fsync": "off"},
            "pg_hba": ["host all,replication all 127.0.0.1/32 md5"],
            "authentication": {
                "superuser": {"username": "postgres", "password": self._password},
                "replication": {"username": "replica", "password": self._password},
            },
        }


def _run(*words: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
