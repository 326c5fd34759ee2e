"""Runs a throw-away Ceph for tests, the demo and benchmarks: a monitor, a manager, and OSDs.

It needs the Debian packages in `PACKAGES`. Its daemons keep their data in sparse files.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Self

from holdfast_playground import leftovers, processes, storage_class
from holdfast_playground.cluster import Cluster
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.mesos_command import PATH, basic_environment

PACKAGES: Final = {
    "ceph": "ceph-common",
    "ceph-mon": "ceph-mon",
    "ceph-mgr": "ceph-mgr",
    "ceph-osd": "ceph-osd",
    "qemu-storage-daemon": "qemu-system-common qemu-block-extra",
    "mkfs.xfs": "xfsprogs",
}
NAME: Final = "holdfast"
"""Of the pool, and of its user."""
GROUPS: Final = 16
SECONDS: Final = 180.0
POLL_SECONDS: Final = 0.5
CONF: Final = """\
[global]
fsid = {fsid}
mon_host = {monitor}
run_dir = {folder}
crash_dir = {folder}/logs
admin_socket = ""
auth_allow_insecure_global_id_reclaim = false
osd_pool_default_pg_autoscale_mode = off
mon_allow_pool_delete = true
paxos_propose_interval = 0.1
mgr_stats_period = 1
mgr_tick_period = 1
[client.admin]
keyring = {folder}/admin.keyring
[mon]
mon_data = {folder}/mon
mon_data_avail_crit = 1
mon_data_avail_warn = 1
mon_cluster_log_file = {folder}/logs/cluster.log
mgr_initial_modules = ""
[mgr]
mgr_data = {folder}/mgr
[osd]
osd_data = {folder}/osd-$id
# Without one, an OSD does not answer `ceph tell`.
admin_socket = {folder}/osd-$id.sock
osd_crush_update_on_start = false
osd_class_update_on_start = false
osd_class_dir = {classes}
osd_op_queue = wpq
bluestore_block_size = {size}
bluestore_cache_autotune = false
bluestore_cache_size = 134217728
"""


def obstacle() -> str | None:
    """Return why replicated volumes do not work on this machine; None if they do."""
    missing = [names for tool, names in PACKAGES.items() if not shutil.which(tool, path=PATH)]
    if missing:
        return f"packages are missing: apt-get install {' '.join(missing)}"
    if os.geteuid() != 0:
        return "it needs root"
    devices = [each for each in ("/dev/fuse", "/dev/loop-control") if not os.path.exists(each)]
    return f"{devices[0]} does not exist" if devices else None


@dataclass(frozen=True, slots=True)
class Host:
    """A machine with one OSD. `enter` is the beginning of a command that runs in its network."""

    name: str
    zone: str
    ip: str = "127.0.0.1"
    enter: tuple[str, ...] = ()


THREE_HOSTS: Final = tuple(Host(f"host-{n}", zone) for n, zone in enumerate("abc", 1))


@dataclass(frozen=True, slots=True)
class Ceph:
    """The cluster in `directory`. Its daemons are `mon`, `mgr`, and `osd-N` on the Nth of `hosts`,
    counted from 1. The monitor listens on `ip`. Methods raise PlaygroundError."""

    directory: Path
    hosts: tuple[Host, ...] = THREE_HOSTS
    ip: str = "127.0.0.1"
    osd_mb: int = 16384

    @classmethod
    def beside(cls, cluster: Cluster, agents: Sequence[int] = ()) -> Self:
        """Return a Ceph that ends with the cluster, with an OSD on each agent, or on those given.

        An OSD has its agent's address, zone and network, and its own power: see `kill`. Monitor and
        manager have an address that is neither the master's nor the scheduler's.
        """
        has_network = cluster.state.spec.network_namespaces
        hosts = tuple(
            Host(
                a.name, a.zone, a.ip, (*cluster.network.within(a.name, ()),) if has_network else ()
            )
            for a in cluster.agents
            if a.number in agents or not agents
        )
        return cls(cluster.layout.ceph, hosts, cluster.state.block.host)

    @property
    def conf(self) -> Path:
        """With it, `ceph` and `rbd` are the administrator."""
        return self.directory / "ceph.conf"

    @property
    def keyring(self) -> Path:
        """Has the key for schedulers and agents, with no more rights than they need."""
        return self.directory / f"{NAME}.keyring"

    @property
    def osds(self) -> list[str]:
        return [f"osd-{number}" for number in range(1, len(self.hosts) + 1)]

    def up(self) -> None:
        """Start it, and return when its pool has all copies: one in each of three zones, or on each
        of three hosts if there are fewer zones."""
        if why := obstacle():
            raise PlaygroundError(f"Ceph cannot run here: {why}.")
        if len(self.hosts) < 3:
            raise PlaygroundError(f"Ceph needs 3 hosts for its copies, and has {len(self.hosts)}.")
        (self.directory / "logs").mkdir(parents=True)
        try:
            self._create_monitor()
            with ThreadPoolExecutor() as threads:
                jobs = [threads.submit(self._create_osd, name) for name in self.osds]
                jobs.append(threads.submit(self._create_manager))
            for job in jobs:
                job.result()
            self._create_pool()
            self.wait_until_clean()
        except BaseException:
            self.kill("")
            raise

    def add_class(self, cluster: Cluster, name: str = "ceph") -> Path:
        """Make its pool a storage class of the cluster. Return the file for `--storage`."""
        lines = self.conf.read_text().splitlines()[:3]
        storage_class.add_class(cluster, name, "\n".join([*lines, ""]), f"--keyring={self.keyring}")
        return cluster.layout.storage_classes

    def down(self) -> None:
        """End it, and delete its data. Can be repeated."""
        self.kill("")
        leftovers.remove_directory(self.directory)

    def start(self, daemon: str) -> None:
        """Start a daemon with its data, and return at once."""
        kind, _, number = daemon.partition("-")
        host = self.hosts[int(number) - 1] if number else Host("", "", self.ip)
        command = [*host.enter, f"ceph-{kind}", "-f", "-c", str(self.conf), "-i", number or "a"]
        command.append(f"--log-file={self._log(daemon)}")
        if kind != "mon":
            command += [f"--public-addr={host.ip}", f"--cluster-addr={host.ip}"]
        mark = {leftovers.DAEMON_VARIABLE.decode(): f"{self.directory / daemon}/"}
        processes.spawn(command, basic_environment() | mark, self._log(daemon), lambda _: None)

    def kill(self, daemon: str) -> None:
        """End a daemon at once, as a loss of power would; all of them for ""."""
        processes.kill(self._processes(daemon), seconds=30)

    def freeze(self, daemon: str) -> None:
        """Send SIGSTOP: its connections stay open, but it does not answer."""
        for record in self._processes(daemon):
            processes.send(record, signal.SIGSTOP)

    def thaw(self, daemon: str) -> None:
        for record in self._processes(daemon):
            processes.send(record, signal.SIGCONT)

    def ceph(self, *words: object) -> Any:
        """Run `ceph` as the administrator, and return the JSON that it prints."""
        text = self.run("ceph", "--format=json", *words).strip()
        return json.JSONDecoder().raw_decode(text)[0] if text else None

    def run(self, tool: str, *words: object) -> str:
        """Run a tool of Ceph as the administrator, and return its output."""
        command = [tool, *map(str, words)]
        environment = basic_environment() | {"CEPH_CONF": str(self.conf)}
        try:
            done = subprocess.run(
                command, env=environment, capture_output=True, text=True, timeout=SECONDS
            )
        except subprocess.TimeoutExpired as error:
            raise PlaygroundError(f"{tool} did not end. See {self._log('mon')}.") from error
        if done.returncode:
            raise PlaygroundError(f"{' '.join(command)} failed: {done.stderr.strip()[-2000:]}")
        return done.stdout

    def wait_until_clean(self) -> None:
        """Return when all OSDs run, and the pool has all its copies."""

        def is_clean() -> bool:
            states = [
                each["state"] for each in self.ceph("pg", "ls-by-pool", NAME).get("pg_stats", ())
            ]
            is_whole = states == ["active+clean"] * GROUPS
            return is_whole and self.ceph("osd", "stat")["num_up_osds"] == len(self.hosts)

        self._wait(is_clean, "the pool does not have all its copies")

    def _create_monitor(self) -> None:
        folder, fsid = self.directory, uuid.uuid4()
        monitor = f"[v2:{self.ip}:{_free_port(self.ip)},v1:{self.ip}:{_free_port(self.ip)}]"
        # Since Debian 13 the default is relative to /, where systemd starts daemons.
        classes = self.run("ceph-conf", "--conf=/dev/null", "--show-config-value", "osd_class_dir")
        of_osds = {"size": self.osd_mb << 20, "classes": Path("/", classes.strip())}
        self.conf.write_text(CONF.format(fsid=fsid, monitor=monitor, folder=folder, **of_osds))
        keys, everything = folder / "admin.keyring", "allow *"
        self.run("ceph-authtool", "-C", keys, "-g", "-n", "mon.", "--cap", "mon", everything)
        rights = (word for part in ("mon", "osd", "mgr") for word in ("--cap", part, everything))
        self.run("ceph-authtool", keys, "-g", "-n", "client.admin", *rights)
        self.run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", monitor, folder / "map")
        made = "--monmap", folder / "map", "--keyring", keys, f"--log-file={self._log('mon')}"
        self.run("ceph-mon", "-i", "a", "--mkfs", *made)
        self.start("mon")

    def _create_manager(self) -> None:
        (self.directory / "mgr").mkdir()
        rights = "mon", "allow profile mgr", "osd", "allow *"
        self._create_key("mgr.a", self.directory / "mgr/keyring", *rights)
        self.start("mgr")

    def _create_osd(self, name: str) -> None:
        number, data, id_ = int(name.partition("-")[2]), self.directory / name, uuid.uuid4()
        host = self.hosts[number - 1]
        data.mkdir()
        self.run("ceph", "osd", "new", id_, number)
        rights = "mon", "allow profile osd", "mgr", "allow profile osd", "osd", "allow *"
        self._create_key(f"osd.{number}", data / "keyring", *rights)
        place = "root=default", f"zone={host.zone}", f"host={host.name}"
        self.run("ceph", "osd", "crush", "add", f"osd.{number}", "1", *place)
        log = f"--log-file={self._log(name)}"
        self.run("ceph-osd", "-i", number, "--mkfs", "--osd-uuid", id_, "--no-mon-config", log)
        self.start(name)

    def _create_pool(self) -> None:
        apart = "zone" if len({host.zone for host in self.hosts}) >= 3 else "host"
        self.run("ceph", "osd", "crush", "rule", "create-replicated", NAME, "default", apart)
        self.run("ceph", "osd", "pool", "create", NAME, GROUPS, GROUPS, "replicated", NAME)
        self.run("ceph", "osd", "pool", "application", "enable", NAME, "rbd")
        rights = "mon", "profile rbd", "osd", f"profile rbd pool={NAME}", "mgr", "allow r"
        self._create_key(f"client.{NAME}", self.keyring, *rights)

    def _create_key(self, name: str, file: Path, *rights: str) -> None:
        file.touch(0o600)
        file.write_text(self.run("ceph", "auth", "get-or-create", name, *rights))

    def _processes(self, daemon: str) -> list[processes.ProcessRecord]:
        return leftovers.marked(leftovers.DAEMON_VARIABLE, self.directory / daemon)

    def _log(self, daemon: str) -> Path:
        return self.directory / "logs" / f"{daemon}.log"

    def _wait(self, reached: Callable[[], bool], missing: str) -> None:
        deadline = time.monotonic() + SECONDS
        while not reached():
            for daemon in ("mon", "mgr", *self.osds):
                if not self._processes(daemon):
                    raise PlaygroundError(f"{daemon} of Ceph has ended. See {self._log(daemon)}.")
            if time.monotonic() > deadline:
                raise PlaygroundError(f"After {SECONDS:g} s {missing}. See {self._log('cluster')}.")
            time.sleep(POLL_SECONDS)


def _free_port(ip: str) -> int:
    with socket.socket() as probe:
        probe.bind((ip, 0))
        return int(probe.getsockname()[1])


@contextmanager
def running(ceph: Ceph) -> Iterator[Ceph]:
    """Run it for the duration of a `with` block."""
    ceph.up()
    try:
        yield ceph
    finally:
        ceph.down()
