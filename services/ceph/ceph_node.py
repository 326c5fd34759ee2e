"""What monitors and OSDs have in common: they find their cluster, configure Ceph, and have a watch.

Monitors publish their addresses in ZooKeeper, because an OSD learns only those of other OSDs from
the scheduler. Each instance also keeps them on its volume, so it starts without ZooKeeper.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import subprocess
import threading
import time
import traceback
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Callable, Iterable, Iterator, NamedTuple, NoReturn, Optional, Tuple

import alerts
import ceph_client
import ceph_keys
import instance
from ceph_client import Cluster
from zookeeper_client import ZooKeeper

CONFIG = Path("ceph.conf")
KNOWN = Path("data/cluster.json")
"""The cluster that this volume belongs to."""
ROUND_SECONDS = 10.0
SETTLE_SECONDS = 30.0
"""Elections, peering and the change of the active manager are over by then."""

OPTIONS = {
    **{"run_dir": ".", "crash_dir": "crash", "log_file": "", "mon_cluster_log_to_file": "false"},
    **{"debug_rocksdb": "1/5", "auth_allow_insecure_global_id_reclaim": "false"},
    **{f"auth_{each}_required": "cephx" for each in ("cluster", "service", "client")},
    **{"osd_pool_default_size": "3", "osd_pool_default_min_size": "2"},
    "osd_fast_shutdown_notify_mon": "true",  # otherwise writes wait until it is missed
    "mon_data_avail_warn": "10",  # percent of the agent's whole disk
    "mgr_initial_modules": "iostat",
}


class Known(NamedTuple):
    """A cluster, and the IP addresses of its monitors."""

    fsid: str
    monitors: Tuple[str, ...]

    @classmethod
    def parse(cls, data: bytes, where: object) -> "Known":
        """Raises OSError."""
        try:
            fields = json.loads(data)
            return cls(str(fields["fsid"]), tuple(map(str, fields["monitors"])))
        except (ValueError, KeyError, TypeError) as error:
            raise OSError(f"{where} is damaged ({error!r})") from None

    @property
    def text(self) -> str:
        return json.dumps(self._asdict())

    @property
    def mon_host(self) -> str:
        return " ".join(map(addresses, self.monitors))

    def with_more(self, hosts: Iterable[str]) -> "Known":
        return Known(self.fsid, tuple(sorted({*self.monitors, *hosts})))


def addresses(host: str) -> str:
    """Return where a monitor on that host listens. Kernels before 5.11 need the first protocol."""
    return f"[v2:{host}:{os.environ['MONITOR_PORT']},v1:{host}:{os.environ['MONITOR_V1_PORT']}]"


def host_of(monitor: Any) -> str:
    """Return the IP address in an entry of the monitor map."""
    return str(monitor["public_addrs"]["addrvec"][0]["addr"].rpartition(":")[0])


def write_durably(file: Path, text: str) -> None:
    new = file.with_name(f"{file.name}.{os.getpid()}")
    with new.open("w") as stream:
        stream.write(text)
        stream.flush()
        os.fsync(stream.fileno())
    new.replace(file)
    folder = os.open(file.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def _record() -> Tuple[str, str]:
    """Return the servers of ZooKeeper, and the path of the service's record."""
    hosts, slash, root = os.environ["ZOOKEEPER"].partition("/")
    service = os.environ["FRAMEWORK_NAME"].strip("/").replace("/", "__")
    return hosts, f"{slash}{root}".rstrip("/") + f"/ceph-monitors/{service}"


def published() -> Optional[Known]:
    """Return what the monitors have published last. Raises OSError."""
    hosts, path = _record()
    with closing(ZooKeeper(hosts)) as store:
        node = store.read(path)
    return Known.parse(node.data, f"{path} in ZooKeeper") if node else None


def publish(known: Known) -> None:
    """Raises OSError."""
    hosts, path = _record()
    with closing(ZooKeeper(hosts)) as store:
        store.set(path, known.text)


def remembered() -> Optional[Known]:
    return Known.parse(KNOWN.read_bytes(), KNOWN) if KNOWN.exists() else None


def remember(known: Known) -> None:
    """Bind the volume to the cluster, and write the configuration of Ceph's programs."""
    if known != remembered():
        write_durably(KNOWN, known.text)
    options = {"fsid": known.fsid, "mon_host": known.mon_host, **OPTIONS, **instance.settings()}
    text = "[global]\n" + "".join(f"{name} = {value}\n" for name, value in options.items())
    if not CONFIG.exists() or CONFIG.read_text() != text:
        write_durably(CONFIG, text)


def located() -> Known:
    """Return the cluster, with all addresses that a monitor may have now. Raises OSError."""
    own = remembered()
    try:
        told = published()
    except OSError:
        if own is None:
            raise
        return own
    if own is None:
        if told is None:
            raise ConnectionError("no monitor has published its address in ZooKeeper")
        return told
    return own.with_more(told.monitors) if told and told.fsid == own.fsid else own


@contextmanager
def cluster(known: Optional[Known] = None, seconds: int = ceph_client.SECONDS) -> Iterator[Cluster]:
    """Connect as the administrator, and only to the cluster of this volume. Raises OSError."""
    known = known or remembered() or located()
    key = ceph_keys.key_of(ceph_keys.ADMIN)
    with ceph_client.connected(known.mon_host, ceph_keys.ADMIN, key, seconds) as ceph:
        if ceph.fsid != known.fsid:
            raise OSError(f"the monitors are of the cluster {ceph.fsid}, and not of {known.fsid}")
        yield ceph


def follow(ceph: Cluster) -> Known:
    """Remember where the monitors are now, and return that."""
    hosts = map(host_of, ceph.monitor("mon dump")["mons"])
    known = Known(ceph.fsid, tuple(sorted(hosts)))
    remember(known)
    return known


def until_done(step: Callable[[Cluster], str], seconds: float = float("inf")) -> None:
    """Repeat a step until it returns no obstacle. It is repeated after an OSError, too."""

    def attempt() -> str:
        with cluster(located(), ceph_client.PATIENT_SECONDS) as ceph:
            follow(ceph)
            return step(ceph)

    instance.wait_until_allowed(attempt, seconds)


def call(*command: str) -> None:
    """Run a program of Ceph. End this one if that fails."""
    if code := subprocess.call(command, env=ceph_keys.without_secrets()):
        instance.fail(f"{command[0]} has failed with exit code {code}, and tells why above")


def output_of(*command: str) -> str:
    """Return what a program of Ceph prints. End this one if that fails."""
    done = subprocess.run(command, env=ceph_keys.without_secrets(), stdout=subprocess.PIPE)
    if code := done.returncode:
        instance.fail(f"{command[0]} has failed with exit code {code}, and tells why above")
    return done.stdout.decode().strip()


def become(program: str, id_: str, **options: object) -> NoReturn:
    """Become a daemon, at this instance's address."""
    _verdict_file(program).unlink(missing_ok=True)
    words = (f"--{name}={value}" for name, value in options.items())
    command = (program, "-d", "--conf", str(CONFIG), "--id", id_, *words)
    # Otherwise its process id tells it from its predecessor, and each container has the same ids.
    os.execvpe(program, command, {**ceph_keys.without_secrets(), "CEPH_USE_RANDOM_NONCE": "1"})


def _verdict_file(program: str) -> Path:
    """Return the file that exists once that daemon was ready. It has the time a fault began."""
    return Path(f"{program}.ready")


def require_ready(program: str, obstacle: Callable[[], str]) -> None:
    """End the readiness check of a daemon that runs, unless `obstacle` returns "".

    After its first success a short fault does not count: each restart of another daemon causes one.
    """
    file = _verdict_file(program)
    try:
        why = obstacle()
    except OSError as error:
        why = str(error)
    if not why:
        file.write_text("")
        return
    if not file.exists():
        instance.fail(why)
    if not (since := file.read_text()):
        file.write_text(str(time.monotonic()))
    elif time.monotonic() - float(since) > SETTLE_SECONDS:
        instance.fail(why)


def port_range() -> Tuple[int, int]:
    """Return the first and the last port that Mesos has reserved for this task's daemon."""
    return int(os.environ["FIRST_PORT"]), int(os.environ["LAST_PORT"])


def memory(share: float) -> int:
    """Return that share of the task's memory, in bytes."""
    return int(int(os.environ["MEMORY_MB"]) * share) << 20


def watch(
    may_stop: Callable[[instance.Question], str],
    look: alerts.Look,
    chore: Callable[[Cluster, Known], None] = lambda *_: None,
) -> NoReturn:
    """Answer the disruption check, write warnings, follow the monitors, and repeat a chore."""

    def end(raised: Any) -> None:
        traceback.print_exception(raised.exc_type, raised.exc_value, raised.exc_traceback)
        os._exit(1)  # the task is started again

    threading.excepthook = end
    threading.Thread(target=instance.watch, args=(may_stop,), daemon=True).start()
    alerts.start(look, ROUND_SECONDS)
    told = ""
    while True:
        time.sleep(ROUND_SECONDS)
        try:
            with cluster(located() if told else None, ceph_client.PATIENT_SECONDS) as ceph:
                chore(ceph, follow(ceph))
            told = ""
        except OSError as error:
            if str(error) != told:
                instance.say(f"tries again: {error}")
            told = str(error)
