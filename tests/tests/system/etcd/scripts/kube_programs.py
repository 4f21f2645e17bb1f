"""Runs the API server and the controller manager of Kubernetes, with their files in the current
directory."""

import json
import secrets
import subprocess
from pathlib import Path

from kube_api import Api
from ports import free_port
from store import Store, wait_for

EVENT_TTL_S = 5


class ControlPlane:
    def __init__(self, programs: Path, store: Store) -> None:
        self.api = Api(free_port(), Path("api.pem"), secrets.token_hex(16))
        self._programs = programs
        self._store = store
        self._running: list[subprocess.Popen[bytes]] = []
        _make_certificate()
        Path("tokens.csv").write_text(f"{self.api.token},admin,admin,system:masters\n")
        Path("kubeconfig").write_text(_kubeconfig(self.api))

    def start_api_server(self, compaction_interval: str) -> None:
        """Returns when it is ready. With an interval of "0" it never compacts the store."""
        server = self._start(
            "kube-apiserver",
            f"--etcd-servers={','.join(self._store.urls)}",
            f"--etcd-cafile={self._store.cacert or ''}",
            f"--etcd-certfile={self._store.cert or ''}",
            f"--etcd-keyfile={self._store.key or ''}",
            f"--etcd-compaction-interval={compaction_interval}",
            f"--event-ttl={EVENT_TTL_S}s",
            # Without their cache, lists and watches of secrets reach the store.
            "--watch-cache-sizes=secrets#0",
            *_serving_flags(self.api),
        )
        wait_for("the API server", lambda: self._is_ready(server))

    def start_controllers(self) -> None:
        self._start(
            "kube-controller-manager",
            "--kubeconfig=kubeconfig",
            "--secure-port=0",
            "--controllers=deployment,replicaset,serviceaccount,garbagecollector,namespace",
            # It ends if it cannot renew its lease, by default within 10 s.
            "--leader-elect-lease-duration=90s",
            "--leader-elect-renew-deadline=60s",
        )

    def kill(self) -> None:
        while self._running:
            program = self._running.pop()
            program.kill()
            program.wait()

    def _start(self, name: str, *flags: str) -> subprocess.Popen[bytes]:
        with open(f"{name}.log", "ab") as log:
            # The empty environment keeps out the user's proxies and clusters.
            program = subprocess.Popen(
                [self._programs / name, *flags],
                env={},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self._running.append(program)
        return program

    def _is_ready(self, server: subprocess.Popen[bytes]) -> bool:
        assert server.poll() is None, f"kube-apiserver has ended with {server.returncode}"
        try:
            return self.api.status("GET", "/readyz") == 200
        except ConnectionError:
            return False


def _serving_flags(api: Api) -> list[str]:
    return [
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        f"--secure-port={api.port}",
        # The default refuses a loopback address.
        "--endpoint-reconciler-type=none",
        "--service-cluster-ip-range=10.0.0.0/24",
        "--tls-cert-file=api.pem",
        "--tls-private-key-file=api.key",
        "--token-auth-file=tokens.csv",
        "--authorization-mode=RBAC",
        "--service-account-issuer=kvd",
        "--service-account-key-file=api.pem",
        "--service-account-signing-key-file=api.key",
    ]


def _make_certificate() -> None:
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout api.key"
    certificate = "-subj /CN=api -addext subjectAltName=IP:127.0.0.1 -out api.pem"
    subprocess.run(f"openssl req -x509 {key} {certificate}".split(), check=True)


def _kubeconfig(api: Api) -> str:
    cluster = {"server": f"https://127.0.0.1:{api.port}", "certificate-authority": "api.pem"}
    return json.dumps(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "kvd", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": api.token}}],
            "contexts": [{"name": "kvd", "context": {"cluster": "kvd", "user": "admin"}}],
            "current-context": "kvd",
        }
    )
