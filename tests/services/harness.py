"""Shared by tests of ready-made services: a service on a real cluster, the drills that it must
survive, and a client's writes while its instances are moved or switched over.
"""

import bisect
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import requests

from holdfast.service.load import load
from holdfast.service.problems import ServiceError
from holdfast.service.settings.model import Type
from holdfast.service.settings.section import declared_in
from holdfast_executor.contract.drill import PAUSE_SECONDS
from holdfast_playground.cluster import Cluster, ClusterSpec, running
from tests.cluster.drill_site import DrillScheduler
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.collecting import files
from tests.loop_disks import Disk

SERVICES = Path(__file__).parents[2] / "services"
DEPLOY_SECONDS = 240.0


def needs(*programs: str) -> pytest.MarkDecorator:
    """Return the mark of tests that are skipped on machines without one of the programs."""
    missing = [program for program in programs if not shutil.which(program)]
    return pytest.mark.skipif(bool(missing), reason=f"needs {', '.join(missing)}")


def paste(service: Scheduler, folder: Path) -> str:
    """Run the commands of `holdfast endpoints connect` in the folder; return their output."""
    told = holdfast(service.url, "endpoints", "connect")
    script = "\n".join(line for line in told.splitlines() if line.startswith("    "))
    assert script, f"there is no command in {told}"
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = {**os.environ, "HOLDFAST_URL": service.url, "PATH": path}
    return subprocess.check_output(["sh", "-ec", script], cwd=folder, env=variables, text=True)


def longest_name(kind: str, settings: Mapping[str, str]) -> str:
    """Return the longest name that is accepted for the ready-made service with these settings."""

    def name(length: int) -> str:
        return f"{kind}-x".ljust(length, "x")

    def is_refused(length: int) -> bool:
        try:
            load(SERVICES / kind / "svc.yml", {**settings, "FRAMEWORK_NAME": name(length)})
        except ServiceError:
            return True
        return False

    assert not is_refused(0), f"{kind} is refused with any name"
    return name(bisect.bisect(range(256), False, key=is_refused) - 1)


Write = Callable[[int], object]


class Service(DrillScheduler):
    """A ready-made service with these settings and with drills, and its scheduler."""

    def __init__(
        self,
        cluster: Cluster,
        kind: str,
        folder: Path,
        settings: Mapping[str, str],
        options: Sequence[str],
    ) -> None:
        self.svc_yml = SERVICES / kind / "svc.yml"
        settings = {"DRILLS": "true", **settings}
        self.name, self.settings = settings.get("FRAMEWORK_NAME", kind), settings
        super().__init__(cluster, self.svc_yml, folder, environment=settings, options=options)

    def wait_for(self, what: str, true: Callable[[], object]) -> None:
        wait_for(self, what, true)


def wait_for(service: Scheduler, what: str, true: Callable[[], object]) -> None:
    """Wait as long as servers may need on a busy machine; then fail with the conditions."""
    try:
        wait_until(what, true, 2 * DEPLOY_SECONDS, every=0.5)
    except AssertionError as error:
        told = [each["text"] for each in service.get("conditions")["conditions"]]
        raise AssertionError(f"{error}, at a load of {os.getloadavg()[1]:.0f}: {told}") from None


def write_secrets(folder: Path, service: str, secrets: Mapping[str, str]) -> None:
    """Write these values by name where a scheduler in the folder finds those of the service."""
    for secret, value in secrets.items():
        file = folder / "secrets" / service / secret
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(value)


@contextmanager
def deployed(
    kind: str,
    folder: Path,
    settings: Mapping[str, str],
    secrets: Mapping[str, str],
    spec: ClusterSpec | None = None,
    more_options: Iterable[str] = (),
) -> Iterator[Service]:
    """Run the ready-made service on a cluster of its own until it is deployed.

    It has the longest name that is accepted: the name is part of paths and certificates.
    `secrets` are values by name, below the folder of the service. Its backups go to `archive`.
    """
    settings = {"FRAMEWORK_NAME": longest_name(kind, settings), **settings}
    write_secrets(folder, settings["FRAMEWORK_NAME"], secrets)
    (folder / "state.key").write_text("11" * 32)
    options = [f"--state-key-file={folder / 'state.key'}", *more_options]
    options += [f"--secrets-dir={folder / 'secrets'}"] if secrets else []
    if settings.keys() & {"ENCRYPTION", "ENCRYPTION_SECRET"}:
        (folder / "keys").mkdir()
        options.append(f"--volume-keys-dir={folder / 'keys'}")
    if "BACKUP_REPOSITORY" in settings:
        after_the_tests = f"0 {(time.gmtime().tm_hour + 12) % 24} * * *"
        settings = {"BACKUP_SCHEDULE": after_the_tests, **settings}
        (folder / "archive.env").write_text("RESTIC_PASSWORD=another\n")
        archive = f"archive: {{url: {folder}/archive, env-file: archive.env}}"
        (folder / "repositories.yml").write_text(f"repositories: {{{archive}}}\n")
        options.append(f"--backup-repositories={folder / 'repositories.yml'}")
    spec = spec or ClusterSpec(ping_timeout_seconds=2)
    with (
        running(folder / "cluster", spec, keep_logs=True) as cluster,
        Service(cluster, kind, folder, settings, options) as service,
    ):
        service.start()
        service.wait_well(3 * DEPLOY_SECONDS)  # RabbitMQ has taken 8 minutes on two busy cores
        yield service


@contextmanager
def encrypted(
    kind: str,
    folder: Path,
    settings: Mapping[str, str],
    secrets: Mapping[str, str],
    spec: ClusterSpec | None = None,
) -> Iterator[Service]:
    """Like `deployed`, with ENCRYPTION and backups, on agents whose disks are image files.

    Once it is deployed each write goes to the image at once, so that a file which is deleted soon
    leaves its trace there, too.
    """
    spec = spec or ClusterSpec()
    spec = replace(spec, agent_disk_mb=spec.agent_disk_mb or 8192)
    settings = {"ENCRYPTION": "true", "BACKUP_REPOSITORY": "archive", **settings}
    with deployed(kind, folder, settings, secrets, spec) as service:
        for disk in _disks(service).values():
            subprocess.run(("mount", "-o", "remount,sync,nobarrier", disk.top), check=True)
        yield service


def _disks(service: Service) -> dict[int, Disk]:
    layout, numbers = service.cluster.layout, (agent.number for agent in service.cluster.agents)
    return {number: Disk(layout.agent_disk(number), layout.agent(number)) for number in numbers}


def new_marker() -> str:
    """Return a text for a client to write. Redis would compress a longer one."""
    return f"m{os.urandom(8).hex()}"


def assert_nowhere(service: Service, marker: str) -> None:
    """Fail if the disk of an agent has the marker in plain text, also in a deleted file."""
    for number, disk in _disks(service).items():
        if disk.shows(marker.encode()):
            search = ("grep", "-rlF", "-D", "skip", marker, disk.top)
            found = subprocess.run(search, capture_output=True, text=True).stdout
            raise AssertionError(f"it is plain on agent {number}. Encrypted or not, in:\n{found}")


def assert_stays_secret(service: Service, marker: str, restore: bool = True) -> None:
    """Make a backup, its test restore and a `restore`, and look for the marker after each. A client
    has written it to a service from `encrypted`; the caller reads it back afterwards.

    The control is a file that was in a sandbox for a moment.
    """
    assert_nowhere(service, marker)
    for words in (("now", "nightly"), ("verify",)):
        holdfast(service.url, "backup", *words, "--watch", "--timeout", "600")
        assert_nowhere(service, marker)
    backup, *_ = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    if restore:
        pod = load(service.svc_yml, service.settings).pod(backup["instance"].rpartition("-")[0])
        consent = ("--yes",) if pod.min_serving_copies is None else ("--yes-all", pod.type)
        change_volumes(service, "restore", backup["id"], *consent)
        assert_nowhere(service, marker)
    control = new_marker()
    script = f"printf %s {control[:8]} {control[8:]} >control && rm control"
    holdfast(service.url, "exec", backup["instance"], "--", "sh", "-c", script)
    assert _disks(service)[agent_of(service, backup["instance"])].shows(control.encode())


def other_ports(service: Service, shift: int) -> dict[str, str]:
    """Return the settings of all ports for a second service on the same agents."""
    settings = declared_in(service.svc_yml.read_text()).settings.values()
    usual = [(s.name, s.default) for s in settings if s.type is Type.PORT and s.default.isdigit()]
    assert usual, f"{service.svc_yml} has no setting of a port"
    return {name: str(int(port) + shift) for name, port in usual}


@contextmanager
def copied(
    service: Service, backup: str, secrets: Mapping[str, str], **settings: str
) -> Iterator[Scheduler]:
    """Run the service `copy` next to the original, from the backup with that id, until it serves.

    It has its own `secrets` and ports, and other `settings`. Its tasks end with the context.
    """
    folder = service.log_file.parent
    (folder / "copy").mkdir()
    write_secrets(folder, "copy", secrets)
    options = (
        f"--from-backup={service.name}/{backup}",
        f"--state-key-file={folder / 'state.key'}",
        f"--secrets-dir={folder / 'secrets'}",
        f"--backup-repositories={folder / 'repositories.yml'}",
    )
    variables = {**service.settings, **other_ports(service, 200), "FRAMEWORK_NAME": "copy"}
    with Scheduler(
        *(service.cluster, service.svc_yml, folder / "copy"),
        environment=variables | settings,
        port=8090,
        options=options,
    ).start() as copy:
        copy.wait_well(4 * DEPLOY_SECONDS)
        framework = {"frameworkId": copy.get("state/frameworkId")[0]}
        yield copy
    requests.post(f"{service.cluster.leader()}/teardown", framework, timeout=60).raise_for_status()


def authority(service: Scheduler, instance: str, file: str) -> Path:
    """Return a copy of the certificate that clients trust. `file` is its name in the sandbox."""
    copy = service.log_file.with_name("authority.pem")
    if not copy.exists():
        copy.write_text(holdfast(service.url, "exec", instance, "--", "cat", file))
    return copy


def agent_of(service: Scheduler, instance: str) -> int:
    """Return the number of the agent that has the instance."""
    address = service.instances()[instance]["agent"]
    return next(agent.number for agent in service.cluster.agents if agent.ip == address)


def volumes(service: Service) -> set[str]:
    """Return the ids of all volumes that instances have. During a restore there may be none."""
    return {each["id"] for told in service.instances().values() for each in told["volumes"]}


def running_tasks(service: Service, instance: str = "") -> set[str]:
    """Return the ids of all tasks that run, or of those of one instance."""
    return {
        task["id"]
        for name, told in service.instances().items()
        for task in told["tasks"]
        if task.get("status") == "RUNNING" and instance in ("", name)
    }


def condition(service: Scheduler, code: str, instance: str) -> Any:
    """Return that condition of an instance, or None."""
    found = service.get("conditions")["conditions"]
    return next((c for c in found if (c["code"], c["instance"]) == (code, instance)), None)


def said(service: Scheduler, pod: str) -> str:
    """Return what all instances of the pod type have written to stderr. Fails without a file."""
    (framework,) = service.get("state/frameworkId")
    executors = f"agent-*/agents/0/work/slaves/*/frameworks/{framework}/executors/*__{pod}-*"
    found = files(f"{executors}/runs/latest/*stderr", service.cluster.directory)
    return "".join(path.read_text(errors="replace") for path in found)


class Writes:
    """Writes numbers, one after the other, and notes which ones were acknowledged.

    `connect` returns a context with a function that returns once a number is acknowledged. After
    one of `errors` the number may be written or not, and the next one gets a new connection.
    No number is used twice, so that those of an earlier test cannot hide a loss.
    `pause` is the time between two writes, in seconds.
    """

    _numbers = itertools.count()

    def __init__(
        self,
        connect: Callable[[], AbstractContextManager[Write]],
        errors: tuple[type[Exception], ...],
        pause: float = 0.01,
    ) -> None:
        self._connect, self._errors, self._pause = connect, errors, pause
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._times: list[float] = []
        self._noted = 0.0
        self.acknowledged: set[int] = set()
        self.gaps: dict[str, float] = {}
        self.last_error = ""

    def __enter__(self) -> Writes:
        self._thread.start()
        self.wait_for_more()
        self._noted = time.monotonic()
        return self

    def __exit__(self, *_raised: object) -> None:
        self._ended.set()
        self._thread.join(60)

    def wait_for_more(self, seconds: float = 90.0) -> None:
        """Return when writes are acknowledged that began after this call."""
        wanted = len(self._times) + 20
        try:
            wait_until("writes are acknowledged", lambda: len(self._times) >= wanted, seconds)
        except AssertionError as error:
            raise AssertionError(f"{error}; the last error was {self.last_error}") from None

    def note(self, what: str) -> None:
        """Wait for more writes, and note the longest time without one since the last note, in
        seconds. `what` is only printed."""
        self.wait_for_more()
        since, self._noted = self._noted, time.monotonic()
        times = [since, *(at for at in list(self._times) if at > since), self._noted]
        longest = max(after - before for before, after in itertools.pairwise(times))
        self.gaps[what] = round(longest, 1)

    def judge(self, service: str, kept: Collection[int]) -> None:
        """Fail if an acknowledged number is not among those `kept`; else tell the longest times
        without a write."""
        print(f"{service}: {len(self.acknowledged)} acknowledged; longest gaps: {self.gaps}")
        assert self.acknowledged - set(kept) == set(), "acknowledged writes are lost"

    def _run(self) -> None:
        while not self._ended.wait(5 * self._pause):
            try:
                with self._connect() as write:
                    while not self._ended.wait(self._pause):
                        number = next(self._numbers)
                        write(number)
                        self.acknowledged.add(number)
                        self._times.append(time.monotonic())
            except self._errors as error:
                self.last_error = repr(error)
            except Exception as error:
                self.last_error = f"{error!r}, after which it wrote no more"
                raise


def wait_complete(service: Scheduler, plan: str) -> None:
    """Return when the plan is complete."""

    def is_complete() -> bool:
        return bool(service.told(f"plans/{plan}")["status"] == "COMPLETE")

    wait_until(f"{plan} is complete", is_complete, 2 * DEPLOY_SECONDS, every=0.5)


def change_volumes(service: Service, *command: str) -> str:
    """Type a command that gives instances other volumes, and wait until they serve with them.

    Return one of the volumes that they have left.
    """
    former = volumes(service)
    assert former, "no instance has a volume"
    holdfast(service.url, *command)
    service.wait_for(
        f"the service is well after {command}",
        lambda: volumes(service) != former and service.is_well(),
    )
    return min(former - volumes(service))


def return_to_backup(service: Service, damage: Callable[[], object]) -> None:
    """Make a backup, do the damage, and return all instances to the backup, then to their data from
    before, and to the data of the backup again."""
    holdfast(service.url, "backup", "now", "nightly", "--watch", "--timeout", "400")
    backup, *_ = json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]
    assert re.fullmatch(r"[^*]+", backup["manifest"]["notes"]["VERSION"]), backup
    damage()
    pod_type = backup["instance"].rpartition("-")[0]
    had = [volumes(service)]
    left = change_volumes(service, "restore", backup["id"], "--yes-all", pod_type)
    had.append(volumes(service))
    assert had[0].isdisjoint(had[1])
    for wanted in had:
        left = change_volumes(service, "volumes", "restore", left, "--yes")
        assert volumes(service) == wanted


def allows(service: Service, *command: str) -> bool:
    """Type a command that stops an instance; return False if the others cannot do without it."""
    try:
        holdfast(service.url, *command)
    except AssertionError as error:
        if "disruption check" in str(error):
            return False
        raise
    return True


def drill(service: Scheduler, name: str, *options: str) -> Any:
    """Run a drill as soon as it may. It must pass; return its report."""
    words = ("drill", "run", name, "--really", "--count", "1", "--json", *options)
    return _passed(holdfast(service.url, *words, seconds=5 * DEPLOY_SECONDS))


def _passed(printed: str) -> Any:
    (run,) = json.loads(printed)["runs"]
    print(f"{run['drill']}: {run['description']}: {run['figures']}")
    assert (run["result"], run["figures"]["lost"]) == ("passed", 0), run
    assert run["figures"]["acknowledged"] > 0, run
    assert "`clean` failed" not in str(run["timeline"]), run
    return run


def probe_works(service: Scheduler) -> None:
    """Show that the service's probe writes, reads back and cleans up."""
    drill(service, "watch", "--for", "1s")


def watched(service: Scheduler, action: Callable[[], object]) -> Any:
    """Do something while the probe writes, and until it writes again. Return the report."""
    printed = holdfast(service.url, "drill", "run", "watch", "--really", "--detach", "--json")
    id_ = json.loads(printed)["id"]

    def now(*phases: str) -> Any:
        run = service.told(f"drills/runs/{id_}")
        assert not phases or run["phase"] in phases, run
        return run

    try:
        wait_for(service, "the probe works", lambda: now("starting", "fault")["phase"] == "fault")
        action()
        done = time.time()

        def writes_again() -> bool:
            writes = (each for writer in now("fault")["writers"] for each in writer["acknowledged"])
            return any(each["ended"] > done + 1 for each in writes)

        wait_for(service, "writes are acknowledged", writes_again)
    finally:
        if now()["phase"] != "ended":
            holdfast(service.url, "drill", "stop")
    wait_for(service, "the writes are read back", lambda: now()["phase"] == "ended")
    return _passed(holdfast(service.url, "drill", "report", id_, "--json"))


def survive(service: Service, leader: Callable[[], str], release: Callable[[], str]) -> None:
    """Cut the power of an agent, update all instances, move one, take the disk of one away, and
    cut the power of all agents. The service's own probe must lose no write.

    Each time it hits the instance that `leader` names then. With HOLDFAST_RECORD=1 the longest
    times without a write go into the table of docs/, with the `release` that the server names.
    """

    def hit(name: str) -> Any:
        instance = leader()
        former = running_tasks(service, instance)
        run = drill(service, name, "--instance", instance)
        assert former.isdisjoint(running_tasks(service, instance))
        return run

    def restart_all(action: Callable[[], object]) -> None:
        former = running_tasks(service)
        action()
        while left := former & running_tasks(service):  # each has the time of a start
            service.wait_for("a further task stops", lambda: not left <= running_tasks(service))
        service.wait_for(
            "all instances have started again",
            lambda: service.is_well() and former.isdisjoint(running_tasks(service)),
        )

    def update() -> None:
        variables = {**service.settings, "TASKCFG_ALL_X": "1"}
        holdfast(service.url, "update", "start", str(service.svc_yml), variables=variables)

    def cut_all_power() -> None:
        agents = sorted({agent_of(service, name) for name in service.instances()})
        for agent in agents:
            service.cluster.agent_kill(agent)
        for agent in agents:
            service.cluster.agent_start(agent)

    runs = [
        hit("power-cut"),
        watched(service, lambda: restart_all(update)),
        hit("move-instance"),
        hit("lose-disk"),
        watched(service, lambda: restart_all(cut_all_power)),
    ]
    figures = [each["figures"] for each in runs]
    gaps = (each["longest_gap"] for each in figures)
    cells = (
        *(f"`{service.svc_yml.parent.name}`", release()),
        f"{sum(each['acknowledged'] for each in figures):,}",
        *(f"{gap:.1f} s" if gap else f"< {PAUSE_SECONDS} s" for gap in gaps),
    )
    print(row := f"| {' | '.join(cells)} |")
    if os.environ.get("HOLDFAST_RECORD") == "1":
        _record(row)


def _record(row: str) -> None:
    """Write the row of a service into the table, which ends the page."""
    page = SERVICES.parent / "docs" / "understand/availability.md"
    text, rule, rows = page.read_text().rpartition(" --- |\n")
    known = {each.split(" | ")[0]: each for each in (*rows.splitlines(), row)}
    page.write_text(text + rule + "".join(f"{known[name]}\n" for name in sorted(known)))


View = Callable[[str, str], Mapping[str, str]]
"""Asks the instance with that name and address. Returns the address of each member that it knows,
by the member's identity."""


def hosts_of(service: Scheduler, pod: str) -> dict[str, str]:
    """Return the addresses of the instances of a pod type, by name."""
    instances = service.instances().items()
    return {name: told["agent"] for name, told in instances if name.rpartition("-")[0] == pod}


def named(service: Scheduler, pod: str, role: str, addresses: Iterable[str]) -> dict[str, str]:
    """Return a view of members whose only identity is their address, with or without a port."""
    names = {host: name for name, host in hosts_of(service, pod).items()}
    hosts = (each.partition(":")[0] for each in addresses)
    return {f"{role} of {names.get(host, host)}": host for host in hosts}


def move_all(
    service: Scheduler, pod: str, writes: Writes, view: View, leader: Callable[[], str] = str
) -> None:
    """Move each instance of a pod type once: first a follower, then the leader, then the others.

    With one free agent, each gets the address that the one before it has left. After each move
    the instance must have its files and identity, and all must know its new address and no other.
    The caller judges the `writes`, which note the longest time without one for each move.
    """
    left = sorted(hosts_of(service, pod))
    members = _agreed(service, pod, view)
    for turn in range(len(left)):
        leading = leader()
        name = min(left, key=lambda each: (each == leading) == (turn == 0))
        left.remove(name)
        former = hosts_of(service, pod)[name]
        _move(service, name)
        host = hosts_of(service, pod)[name]
        assert host != former
        members = {who: host if at == former else at for who, at in members.items()}
        assert _agreed(service, pod, view) == members
        writes.note(f"move of {name}{', the leader' if name == leading else ''}")
    wait_for(service, "`holdfast health` is clean", lambda: _is_healthy(service))


def _move(service: Scheduler, name: str) -> None:
    """Move the instance, and return when it serves with its files and nothing is left to do."""

    def has_moved() -> bool:
        (move,) = (each for each in service.get("moves")["moves"] if each["instance"] == name)
        assert move["phase"] not in ("failed", "cancelled"), move
        return move["phase"] == "done" and service.is_well()

    inside = ("exec", name, "--", "sh", "-c")
    holdfast(service.url, *inside, f"echo {name} >data/mark")
    holdfast(service.url, "pod", "move", name)
    wait_for(service, f"{name} has moved", has_moved)
    assert holdfast(service.url, *inside, "cat data/mark && rm data/mark") == f"{name}\n"


def _agreed(service: Scheduler, pod: str, view: View) -> Mapping[str, str]:
    """Return the members once all instances know the same ones, at the addresses of instances."""
    views: dict[str, Any] = {}
    hosts = hosts_of(service, pod)

    def agree() -> bool:
        for name, host in hosts.items():
            try:
                views[name] = view(name, host)
            except (OSError, AssertionError) as error:
                views[name] = repr(error)
                return False
        first, *others = views.values()
        return {*first.values()} == {*hosts.values()} and all(each == first for each in others)

    try:
        wait_until("all know the same members", agree, DEPLOY_SECONDS / 2, every=1)
    except AssertionError as error:
        raise AssertionError(f"{error}: they are at {hosts}, and know {views}") from None
    return dict(views[min(hosts)])


def _is_healthy(service: Scheduler) -> bool:
    command = (sys.executable, "-m", "holdfast_cli.main", "--url", service.url, "health")
    return subprocess.run(command, capture_output=True, timeout=120).returncode == 0
