"""Runs Mesos, Ceph, and ready-made single servers on replicated volumes, with their clients."""

import shutil
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from holdfast_playground import ceph as playground_ceph
from holdfast_playground import network
from holdfast_playground.ceph import Ceph
from holdfast_playground.cluster import Cluster, ClusterSpec, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.running_service import Scheduler, wait_until
from tests.services.harness import SERVICES, write_secrets
from tests.storage.failovers import history
from tests.storage.failovers.clients import LISTS, PASSWORD, Writers

SECONDS = 240.0
WRITES = 20
"""So many acknowledgements show that a server works."""
SPEC = ClusterSpec(
    agents=4, launcher="linux", network_namespaces=True, ping_timeout_seconds=1, max_ping_timeouts=2
)
WITH_OSD = (1, 2, 3)
SETTINGS = {"STORAGE": "ceph", "FAILOVER_SECS": "1", "NODE_DISK": "1024", "NODE_MEM": "512"}

_NOTE = "echo {0} >> {{{{{{RAN}}}}}}"
_TASKS = "    tasks:\n"
_REPLACE = "      replace:\n        cmd: "
_CREATE = "      create:\n        cmd: "
NOTING = {
    "redis": {
        _TASKS: f"    hooks:\n{_REPLACE}{_NOTE.format('replace')}\n{_TASKS}"
        f"      first: {{goal: ONCE, cpus: 0.1, memory: 32, cmd: '{_NOTE.format('first')}'}}\n"
    },
    "postgres": {
        _CREATE: f"{_CREATE}{_NOTE.format('first')}; ",
        _REPLACE: f"{_REPLACE}{_NOTE.format('replace')}; ",
    },
}
"""Changes of svc.yml, after which a hook or a ONCE task notes in a file that it has run."""


def obstacle() -> str | None:
    return playground_ceph.obstacle() or obstacle_to_linux() or network.obstacle()


class Server(Scheduler):
    """The scheduler of a ready-made service, and the clients of its only instance."""

    def __init__(self, cluster: Cluster, kind: str, folder: Path, port: int) -> None:
        self.kind, self.instance = kind, f"{kind}-0"
        self.ran, self.death_order = folder / f"{kind}.ran", folder / f"{kind}.dies"
        self.writers = Writers(kind, (agent.ip for agent in cluster.agents))
        write_secrets(folder, kind, {"superuser": PASSWORD, "patroni": PASSWORD})
        (folder / "state.key").write_text("11" * 32)
        super().__init__(
            *(cluster, _noting_copy(kind, folder / "services"), folder),
            environment={**SETTINGS, "RAN": str(self.ran)},
            port=port,
            options=(
                f"--storage={cluster.layout.storage_classes}",
                f"--state-key-file={folder / 'state.key'}",
                f"--secrets-dir={folder / 'secrets'}",
            ),
            program=("tests.storage.failovers.dying", str(self.death_order)),
        )

    def agent_ip(self) -> str:
        return self.instances()[self.instance]["agent"]

    def endpoints(self) -> list[str]:
        told = self.get(f"endpoints/{self.kind}")
        return [each.partition(":")[0] for each in told.get("address", ())]

    def wait_serving(self, away_from: Sequence[str] = ()) -> str:
        """Return the host that acknowledges new writes, once it is the only endpoint."""
        began = time.monotonic()

        def serving() -> str | None:
            if not self.is_well() or (host := self.agent_ip()) in away_from:
                return None
            count = sum(each.host == host for each in self.writers.since(began))
            return host if count >= WRITES and self.endpoints() == [host] else None

        try:
            return wait_until(f"{self.kind} serves at its endpoint", serving, SECONDS, every=0.2)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log[-6000:]}") from None

    def lost(self) -> list[history.Write]:
        """Return the acknowledged writes that the current server does not have."""
        writes = self.writers.since(0)
        with closing(LISTS[self.kind](self.agent_ip())) as client:
            return history.lost(writes, client.read())

    def overlaps(self) -> list[history.Write]:
        return history.overlaps(self.writers.since(0))


@dataclass(frozen=True, slots=True)
class Ground:
    cluster: Cluster
    ceph: Ceph
    servers: tuple[Server, ...]


@contextmanager
def ground(folder: Path, kinds: Sequence[str], spec: ClusterSpec = SPEC) -> Iterator[Ground]:
    """Yield it when each server acknowledges writes. The logs stay in `folder`.

    The user postgres must be able to reach that, so it cannot be one of pytest's folders.
    """
    folder.chmod(0o711)
    with running(folder / "cluster", spec, keep_logs=True) as cluster, ExitStack() as stack:
        ceph = Ceph.beside(cluster, WITH_OSD)
        ceph.up()
        ceph.add_class(cluster)
        servers = [Server(cluster, kind, folder, port) for port, kind in enumerate(kinds, 8080)]
        for server in servers:
            stack.enter_context(server.start())
        for server in servers:
            server.wait_well(SECONDS)
            with closing(LISTS[server.kind](server.agent_ip())) as client:
                client.create()
            stack.enter_context(server.writers)
            server.wait_serving()
        yield Ground(cluster, ceph, tuple(servers))


def _noting_copy(kind: str, services: Path) -> Path:
    for name in (kind, "shared"):
        shutil.copytree(SERVICES / name, services / name, dirs_exist_ok=True)
    file = services / kind / "svc.yml"
    text = file.read_text()
    for old, new in NOTING[kind].items():
        assert text.count(old) == 1, f"{kind} has changed: {old!r}"
        text = text.replace(old, new)
    file.write_text(text)
    return file
