"""Three nodes of kvd or etcd on loopback, with mutual TLS."""

import os
import re
import shlex
import socket
import subprocess
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

NODES = (1, 2, 3)
CLIENT_PORTS = {node: 20379 + 1000 * node for node in NODES}
CLIENT = {node: f"127.0.0.1:{port}" for node, port in CLIENT_PORTS.items()}
PEER = {node: f"127.0.0.1:{port + 1}" for node, port in CLIENT_PORTS.items()}
START_SECONDS = 30
RUN_SECONDS = 1500
ENTER_GROUP = ("sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"')
STORES = ("kvd", "etcd")
PATTERNS = {"rate": r"Requests/sec:\s+(\S+)", "p99": r"99% in (\S+)"}

Figures = dict[str, float]


class Failure(Exception):
    """Why nothing can be measured."""


def run(home: Path, program: Path | str, words: str, seconds: int = RUN_SECONDS, text: str = "") -> str:
    """`text` is the standard input."""
    command = [program, *shlex.split(words)]
    done = subprocess.run(
        command, cwd=home, capture_output=True, text=True, timeout=seconds, input=text, check=False
    )
    if done.returncode != 0:
        raise Failure(f"{program} {words}\n{done.stderr[-1000:]}")
    return done.stdout


def make_certificates(home: Path) -> None:
    signed = (
        "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE"
        " -addext subjectAltName=IP:127.0.0.1 -addext extendedKeyUsage=serverAuth,clientAuth"
    )
    for name, more in (("ca", ""), ("server", signed), ("client", signed)):
        key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout {name}.key"
        run(home, "openssl", f"req -x509 {key} -subj /CN={name} -out {name}.pem {more}")


def kvd_arguments(home: Path, programs: Path) -> Iterator[str]:
    members = " ".join(f"n{node}={PEER[node]}" for node in NODES)
    run(home, programs / "kvctl", f"init bench {members} --dir init --no-context")
    for node in NODES:
        run(home, programs / "kvd", f"join init/n{node}.kvd --dir n{node}")
        yield (
            f"run --config n{node}/kvd.toml --http-listen= --node-socket= --etcd-listen={CLIENT[node]}"
            " --etcd-cert=server.pem --etcd-key=server.key --etcd-client-ca=ca.pem"
        )


def etcd_arguments() -> Iterator[str]:
    flags = "cert-file=server.pem key-file=server.key trusted-ca-file=ca.pem client-cert-auth"
    tls = " ".join(f"--{side}{flag}" for side in ("", "peer-") for flag in flags.split())
    members = ",".join(f"n{node}=https://{PEER[node]}" for node in NODES)
    for node in NODES:
        client, peer = f"https://{CLIENT[node]}", f"https://{PEER[node]}"
        yield (
            f"--name=n{node} --data-dir=n{node} --initial-cluster={members} --log-level=error {tls}"
            f" --quota-backend-bytes={8 << 30} --max-txn-ops=10000"
            f" --listen-client-urls={client} --advertise-client-urls={client}"
            f" --listen-peer-urls={peer} --initial-advertise-peer-urls={peer}"
        )


class Nodes:
    def __init__(self, home: Path, tools: Path) -> None:
        self.home, self.tools = home, tools
        self.commands: dict[int, list[str]] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, node: int) -> None:
        with open(self.home / "log", "ab") as log:
            command = self.commands[node]
            self.processes[node] = subprocess.Popen(command, cwd=self.home, stdout=log, stderr=log)

    def kill(self, node: int) -> None:
        if process := self.processes.pop(node, None):
            process.kill()
            process.wait()

    def client(
        self, program: str, words: str, at: Iterable[int] = (), seconds: int = RUN_SECONDS, text: str = ""
    ) -> str:
        """Runs a program of etcd at these nodes, or else at all that run."""
        urls = ",".join(f"https://{CLIENT[node]}" for node in at or self.processes)
        flags = f"--endpoints {urls} --cacert ca.pem --cert client.pem --key client.key"
        return run(self.home, self.tools / program, f"{flags} {words}", seconds, text)

    def benchmark(self, words: str, seconds: int = RUN_SECONDS) -> Figures:
        text = self.client("benchmark", f"--precise {words}", seconds=seconds)
        found = {name: re.findall(pattern, text) for name, pattern in PATTERNS.items()}
        if "Error distribution" in text or not all(found.values()):
            raise Failure(f"calls have failed in {words}:\n{text[-1000:]}")
        # The report on the events of a watch comes last.
        return {name: float(numbers[-1]) for name, numbers in found.items()}

    def wait_for(self, words: str, seconds: int, at: Iterable[int] = ()) -> None:
        """Repeats a command of etcdctl until it succeeds."""
        deadline = time.monotonic() + seconds
        while True:
            self.check()
            try:
                self.client("etcdctl", f"--dial-timeout=500ms --command-timeout=1s {words}", at)
                return
            except Failure:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)

    def check(self) -> None:
        if any(process.poll() is not None for process in self.processes.values()):
            raise Failure("a node has ended:\n" + (self.home / "log").read_text()[-2000:])

    def proc(self, node: int, file: str) -> str:
        return Path(f"/proc/{self.processes[node].pid}/{file}").read_text()

    def processor_seconds(self) -> float:
        self.check()
        stats = (self.proc(node, "stat") for node in self.processes)
        ticks = sum(int(field) for stat in stats for field in stat.rpartition(")")[2].split()[11:13])
        return ticks / os.sysconf("SC_CLK_TCK")


@contextmanager
def started(
    store: str, programs: dict[str, Path], work: Path, groups: dict[int, Path] | None = None
) -> Iterator[Nodes]:
    """With `groups`, each node enters its control group before it reads its limits."""
    for port in CLIENT_PORTS.values():
        socket.create_server(("127.0.0.1", port)).close()  # Fails if another program has it.
    with ExitStack() as stack:
        home = Path(stack.enter_context(TemporaryDirectory(dir=work)))
        make_certificates(home)
        nodes = Nodes(home, programs["etcd"])
        lines = kvd_arguments(home, programs[store]) if store == "kvd" else etcd_arguments()
        for node, words in zip(NODES, lines, strict=True):
            enter = [*ENTER_GROUP, str(groups[node])] if groups else []
            nodes.commands[node] = [*enter, str(programs[store] / store), *words.split()]
            stack.callback(nodes.kill, node)
            nodes.start(node)
        nodes.wait_for("put one " + "x" * 256, START_SECONDS)
        yield nodes
