"""Runs etcd, kube-apiserver and kube-scheduler on a loopback address of their own."""

import json
import secrets
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import psutil
import requests
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from benchmarks.rig import Failed, check_alive, own_address, process_of, wait
from holdfast.http_session import open_session
from tests.services.makers import conda

PACKAGE = "kubernetes-server=1.34"
API_PORT, ETCD_PORT, PEER_PORT = 16443, 12379, 12380
REQUESTS_PER_SECOND = 100_000
"""For the scheduler's client. Its default of 50 would be all that is measured."""

Running = tuple[psutil.Popen, Callable[[], None]]
"""A process, and a function that raises Failed if it has ended."""


def programs() -> Path:
    """Return the folder with Kubernetes' programs, which are fetched from conda-forge once."""
    if missing := [each for each in ("micromamba", "etcd") if shutil.which(each) is None]:
        raise Failed(f"this needs {' and '.join(missing)}: run ./setup --test-all")
    return conda(PACKAGE) / "bin"


def version(folder: Path) -> str:
    """Return a name such as `Kubernetes v1.34.3`."""
    return subprocess.check_output([folder / "kube-scheduler", "--version"], text=True).strip()


class ControlPlane:
    """The processes and a client of the API server. All settings not named here are defaults."""

    def __init__(self, programs: Path, folder: Path, ip: str) -> None:
        self._programs, self._folder, self._ip = programs, folder, ip
        self._url, self._token = f"https://{ip}:{API_PORT}", secrets.token_hex()
        self._etcd = f"http://{ip}:{ETCD_PORT}"
        self._certificate = folder / "apiserver.crt"
        self.session = open_session(str(self._certificate))
        self.session.headers["Authorization"] = f"Bearer {self._token}"

    @contextmanager
    def etcd(self) -> Iterator[Running]:
        peer = f"http://{self._ip}:{PEER_PORT}"
        options = {
            "data-dir": self._folder / "etcd",
            "listen-client-urls": self._etcd,
            "advertise-client-urls": self._etcd,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "initial-cluster": f"default={peer}",
        }
        with self._running(Path("etcd"), options) as running:
            yield running

    @contextmanager
    def api_server(self) -> Iterator[Running]:
        key = ec.generate_private_key(ec.SECP256R1())
        pem = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
        key_file = self._file("key", pem.decode())
        options = {
            "etcd-servers": self._etcd,
            "bind-address": self._ip,
            "advertise-address": self._ip,
            "secure-port": API_PORT,
            "cert-dir": self._folder,
            "endpoint-reconciler-type": "none",  # others refuse a loopback address
            "token-auth-file": self._file("tokens", f"{self._token},bench,1,system:masters\n"),
            "service-account-key-file": key_file,
            "service-account-signing-key-file": key_file,
            "service-account-issuer": "bench",
            # No controller runs that would make accounts, or take the taints off new nodes.
            "disable-admission-plugins": "ServiceAccount,TaintNodesByCondition",
            "enable-priority-and-fairness": "false",
        }
        with self._running(self._programs / "kube-apiserver", options) as running:
            yield running

    @contextmanager
    def scheduler(self) -> Iterator[Running]:
        """By default it scores about a quarter of 3,000 nodes. Tuned like this, it scores 100."""
        cluster = {"server": self._url, "certificate-authority": str(self._certificate)}
        access = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "bench",
            "clusters": [{"name": "bench", "cluster": cluster}],
            "users": [{"name": "bench", "user": {"token": self._token}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        }
        settings = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "percentageOfNodesToScore": 1,
            "leaderElection": {"leaderElect": False},
            "clientConnection": {
                "kubeconfig": self._file("kubeconfig", json.dumps(access)),
                "qps": REQUESTS_PER_SECOND,
                "burst": REQUESTS_PER_SECOND,
            },
        }
        options = {"config": self._file("settings", json.dumps(settings)), "secure-port": 0}
        with self._running(self._programs / "kube-scheduler", options) as running:
            yield running

    def is_ready(self) -> bool:
        """Return whether the API server takes nodes and pods."""
        paths = ("/readyz", "/api/v1/namespaces/default")
        try:
            return self._certificate.exists() and all(
                self.session.get(self._url + path, timeout=10).ok for path in paths
            )
        except requests.ConnectionError, requests.Timeout:
            return False

    def get(self, path: str) -> Any:
        return _checked(self.session.get(self._url + path, timeout=60)).json()

    def create(self, path: str, objects: Sequence[Mapping[str, Any]]) -> None:
        def one(body: Mapping[str, Any]) -> None:
            _checked(self.session.post(self._url + path, json=body, timeout=60))

        with ThreadPoolExecutor(4) as threads:
            list(threads.map(one, objects))

    def lines(self, path: str, query: Mapping[str, str], accept: str) -> Iterator[bytes]:
        """Yield the lines of an answer as they arrive."""
        url, headers = self._url + path, {"Accept": accept, "Accept-Encoding": "identity"}
        with self.session.get(url, params=query, headers=headers, stream=True, timeout=60) as got:
            yield from filter(None, _checked(got).iter_lines(chunk_size=None))

    @contextmanager
    def _running(self, program: Path, options: Mapping[str, object]) -> Iterator[Running]:
        log = self._folder / f"{program.name}.log"
        command = [str(program), *(f"--{name}={value}" for name, value in options.items())]
        with process_of(command, log) as process:
            yield process, partial(check_alive, process, log)
            process.kill()  # its data is not needed, and a graceful stop takes many seconds

    def _file(self, name: str, text: str) -> str:
        (self._folder / name).write_text(text)
        return str(self._folder / name)


@contextmanager
def control_plane(programs: Path) -> Iterator[ControlPlane]:
    """Yield an empty cluster whose scheduler does not run yet. Raises Failed."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, ExitStack() as stack:
        plane = ControlPlane(programs, Path(name), stack.enter_context(own_address()))
        stack.enter_context(plane.session)
        running = stack.enter_context(plane.etcd()), stack.enter_context(plane.api_server())

        def check() -> None:
            for _, check_one in running:
                check_one()

        wait(plane.is_ready, "kube-apiserver is ready", check)
        yield plane


def _checked(answer: requests.Response) -> requests.Response:
    if not answer.ok:
        raise Failed(f"kube-apiserver answered {answer.status_code}: {answer.text}")
    return answer
