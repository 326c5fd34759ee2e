"""Runs a Mesos cluster in a directory: ZooKeeper, masters and agents; and causes failures."""

import getpass
import os
import shlex
import signal
import ssl
import time
import uuid
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Self
from urllib.parse import urlsplit

from holdfast_executor.contract.ciphers import with_mesos_ciphers
from holdfast_playground import (
    access,
    addresses,
    builds,
    certificates,
    cgroups,
    disks,
    launchers,
    leftovers,
    mesos_command,
    mesos_view,
    network,
    processes,
    storage,
    zookeeper,
)
from holdfast_playground.dcos import flags, root
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import REGISTRY, ZOOKEEPER, Layout, agent_name, master_name
from holdfast_playground.network import Network
from holdfast_playground.processes import ProcessRecord
from holdfast_playground.spec import Agent, ClusterSpec, Master, State
from holdfast_playground.state import (
    ClusterState,
    holds_block,
    locked,
    read_state,
    write_state,
)

__all__ = ["Cluster", "ClusterSpec", "running"]

POLL_SECONDS: Final = 0.05
LOG_TAIL_LINES: Final = 20


@dataclass(frozen=True, slots=True)
class Cluster:
    """The cluster in `directory`. It keeps running when this object or its Python process ends.

    Methods that change something are safe to call from several processes: they wait for each other.
    Servers are counted from 1. Methods raise PlaygroundError if they fail.
    """

    directory: Path
    spec: ClusterSpec

    @classmethod
    def create(cls, directory: Path, spec: ClusterSpec | None = None) -> Self:
        """Return a cluster for `directory`. `up` starts it."""
        return cls(directory.absolute(), builds.with_defaults(spec or ClusterSpec()))

    @classmethod
    def open(cls, directory: Path) -> Self:
        """Return the cluster that an earlier `up`, in any process, started in `directory`."""
        state = read_state(directory.absolute())
        if state is None:
            raise _nothing_in(directory)
        return cls(directory.absolute(), state.spec)

    # What it is -----------------------------------------------------------------------------

    @property
    def layout(self) -> Layout:
        """Return the paths of the cluster, such as logs and work directories."""
        return Layout(self.directory)

    @property
    def state(self) -> ClusterState:
        """Return the recorded state."""
        state = read_state(self.directory)
        if state is None:
            raise _nothing_in(self.directory)
        return state

    @property
    def zookeeper_address(self) -> str:
        """Return "ip:port" for clients of ZooKeeper."""
        return f"{self.state.block.zookeeper}:{addresses.ZOOKEEPER_PORT}"

    @property
    def variables(self) -> Mapping[str, str]:
        """Return the environment for schedulers of this cluster, and for `holdfast`."""
        credentials = access.variables(self.layout.access) if self.state.spec.credentials else {}
        trust = {"HOLDFAST_MASTER_CA": str(self.authority)} if self.state.spec.tls else {}
        user = {"FRAMEWORK_USER": root.USER} if self.state.spec.like else {}
        if os.geteuid() != 0:  # only agents of root can run tasks as another user
            user = {"FRAMEWORK_USER": getpass.getuser()}
        return {"FRAMEWORK_ZOOKEEPER": self.zookeeper_address, **credentials, **trust, **user}

    @property
    def network(self) -> Network:
        """Return the cluster's own network, if it has one."""
        if not self.state.spec.network_namespaces:
            raise PlaygroundError(
                "The agents share the machine's network, which cannot be cut. Start the "
                "playground with --network-namespaces."
            )
        return Network(self.state.block)

    @property
    def zookeeper_state(self) -> State:
        """Return whether ZooKeeper runs."""
        return _state_of(self.state, ZOOKEEPER)[1]

    @property
    def master_url(self) -> str:
        """Return the zk:// URL with which frameworks find the leading master."""
        return mesos_command.zookeeper_url(self.state)

    @property
    def authority(self) -> Path:
        """Return the PEM file of the authority that signed for masters and agents, if they
        use TLS.
        """
        return certificates.authority(self.layout.certificates)

    @property
    def description(self) -> list[str]:
        """Return sentences on which Mesos runs, and on what it cannot do here."""
        state = self.state
        origin = f"from {Path(state.programs.agent).parent}" if state.programs else "as a library"
        lines = [f"Mesos {state.mesos_version} runs {origin}, with the {state.launcher} launcher."]
        if state.launcher == "posix":
            lines.append("Limits on CPU and memory are not enforced, and images cannot run.")
        elif not state.enforces_limits:
            lines.append(
                "Limits on CPU and memory are not enforced: this machine lacks their controllers"
                f" in cgroups v{state.cgroups.version}, which this Mesos uses."
            )
        return lines

    def leader(self) -> str:
        """Return the URL of the leading master, https:// if it uses TLS."""
        found = self._leader(self.state)
        if found is None:
            raise PlaygroundError(
                "No Mesos master leads at the moment. Possible reasons: no master runs, "
                "ZooKeeper is down, or the session of the last leader has not expired yet "
                f"(that takes up to {self.spec.zookeeper_session_seconds:g} s)."
            )
        return f"{self._scheme}://{found}"

    @property
    def masters(self) -> tuple[Master, ...]:
        """Return all masters, running or not."""
        state = self.state
        return tuple(
            Master(
                master_name(number),
                number,
                state.block.master(number),
                addresses.MASTER_PORT,
                *_state_of(state, master_name(number)),
            )
            for number in range(1, state.spec.masters + 1)
        )

    @property
    def agents(self) -> tuple[Agent, ...]:
        """Return all agents, running or not."""
        state = self.state
        return tuple(self._agent(number, state) for number in range(1, state.spec.agents + 1))

    def agent_ids(self) -> Mapping[int, str]:
        """Return the agent ids of registered and connected agents, by number.

        Empty while no master leads.
        """
        state = self.state
        leader = self._leader(state)
        if leader is None:
            return {}
        numbers = {state.block.agent(n): n for n in range(1, state.spec.agents + 1)}
        return {
            numbers[agent.hostname]: agent.agent_id
            for agent in mesos_view.registered_agents(leader, self._trust)
            if agent.active
        }

    # All of it ------------------------------------------------------------------------------

    def up(self) -> None:
        """Start everything; return when a master leads and every agent is registered.

        First ends and deletes what an earlier run left in the directory.
        """
        with locked(self.directory):
            self._clean(keep_logs=False)
            if self.directory.exists() and any(self.directory.iterdir()):
                raise PlaygroundError(
                    f"{self.directory} contains other files than the playground's, and `down` "
                    "would delete them. Choose an empty or new directory."
                )
            programs = builds.installed(self.spec)
            supports_v2 = builds.supports_cgroups_v2(programs)
            launcher = launchers.choose(self.spec.launcher, supports_v2)
            if self.spec.like and launcher != "linux":
                why = launchers.obstacle_to_linux() or "leave out --launcher posix"
                raise PlaygroundError(f"--like dcos needs the linux launcher: {why}.")
            if self.spec.network_namespaces:
                network.check()
            addresses.check_ports()
            library = builds.provide_library(self.spec)
            self.layout.logs.mkdir(parents=True)

            def store_state(block: addresses.Block) -> None:
                state = ClusterState(self.spec, block, launcher, library, programs=programs)
                write_state(self.directory, replace(state, cgroups=cgroups.available(supports_v2)))

            self._claim(store_state)
            try:
                self._start_all()
                numbers = range(1, self.spec.agents + 1)
                self.wait_for_agents(numbers, seconds=60 + 3 * self.spec.agents)
            except BaseException:
                self._clean(keep_logs=True)
                raise

    def down(self, keep_logs: bool = False) -> None:
        """End everything and delete all data. Can be repeated."""
        with locked(self.directory):
            self._clean(keep_logs)

    def install_version(self, version: str) -> None:
        """Replace the Mesos library, as an upgrade of a package does.

        Each master and agent keeps its version until it is started again.
        """
        with locked(self.directory):
            state = self.state
            spec = replace(state.spec, mesos_version=version)
            library = builds.provide_library(spec)
            write_state(self.directory, replace(state, spec=spec, library=library))
            mesos_command.write_launcher_programs(self.layout, library)

    def wait_for_agents(self, numbers: Collection[int], seconds: float = 60.0) -> None:
        """Return when these agents are registered and connected."""
        self._wait(
            lambda: set(numbers) <= set(self.agent_ids()),
            [*(agent_name(number) for number in numbers), ZOOKEEPER],
            lambda: f"agents {sorted(set(numbers) - set(self.agent_ids()))} did not register",
            seconds,
        )

    def wait_for_leader(self, seconds: float = 60.0) -> str:
        """Return the leader's URL when there is one."""
        self._wait(
            lambda: self._leader(self.state) is not None,
            [ZOOKEEPER],
            lambda: "no master was elected",
            seconds,
        )
        return self.leader()

    def wait_for_zookeeper(self, seconds: float = 60.0) -> None:
        """Return when ZooKeeper answers."""
        self._wait(
            lambda: zookeeper.answers(self.state.block.zookeeper),
            [ZOOKEEPER],
            lambda: "ZooKeeper did not answer",
            seconds,
        )

    # Agents ---------------------------------------------------------------------------------

    def agent_kill(self, number: int) -> None:
        """Turn off an agent's machine: the agent and all its containers end at once.

        Its work_dir with the volumes remains; /run and mounts are lost, as in a reboot.
        """
        with locked(self.directory):
            self._agent_kill(number)

    def agent_cut_power(self, number: int) -> None:
        """As `agent_kill`. With `agent_disk_mb`, its disk also loses all that was not synced."""
        with locked(self.directory):
            self._agent_kill(number, loses_unsynced=True)

    def agent_crash(self, number: int) -> None:
        """Send SIGKILL to the agent's process only; executors and tasks keep running."""
        with locked(self.directory):
            processes.kill([self._running(agent_name(self._agent_number(number)))])

    def agent_stop(self, number: int) -> None:
        """Send SIGSTOP to the agent's process: it exists but does not answer."""
        self._signal(agent_name(self._agent_number(number)), signal.SIGSTOP)

    def agent_continue(self, number: int) -> None:
        """Send SIGCONT after `agent_stop`."""
        self._signal(agent_name(self._agent_number(number)), signal.SIGCONT)

    def agent_start(self, number: int) -> None:
        """Start an agent with its work_dir, or as a new machine after `agent_remove`.

        Does not wait for its registration: see `wait_for_agents`.
        """
        with locked(self.directory):
            self._agent_start(number)

    def agent_remove(self, number: int) -> None:
        """Remove an agent's machine with all its data, volumes included."""
        with locked(self.directory):
            self._agent_kill(number)
            leftovers.remove_directory(self.layout.agent(number))
            self.layout.agent_disk(number).unlink(missing_ok=True)
            state = self.state
            write_state(self.directory, replace(state, removed=state.removed | {number}))

    # Masters and ZooKeeper ------------------------------------------------------------------

    def leading_master(self) -> int:
        """Return the number of the leading master. Raises PlaygroundError."""
        leader = urlsplit(self.leader()).netloc
        return next(m.number for m in self.masters if f"{m.ip}:{m.port}" == leader)

    def master_kill(self, number: int | None = None) -> int:
        """Send SIGKILL to a master, by default the leading one; return its number."""
        with locked(self.directory):
            if number is None:
                number = self.leading_master()
            processes.kill(self._server(master_name(self._master_number(number))))
        return number

    def master_start(self, number: int = 1) -> None:
        """Start a master with its work_dir. It can lead when the session of the former leader has
        expired.
        """
        with locked(self.directory):
            self._master_start(self._master_number(number))

    def master_pause(self, number: int = 1) -> None:
        """Send SIGSTOP to a master: connections stay open, but it does not answer."""
        self._signal(master_name(self._master_number(number)), signal.SIGSTOP)

    def master_continue(self, number: int = 1) -> None:
        """Send SIGCONT after `master_pause`."""
        self._signal(master_name(self._master_number(number)), signal.SIGCONT)

    def zookeeper_stop(self) -> None:
        """Send SIGKILL to ZooKeeper. Masters step down when their sessions expire."""
        with locked(self.directory):
            processes.kill([self._running(ZOOKEEPER)])

    def zookeeper_start(self) -> None:
        """Start ZooKeeper with its data. Masters reconnect automatically."""
        with locked(self.directory):
            self._zookeeper_start()

    def zookeeper_pause(self) -> None:
        """Send SIGSTOP to ZooKeeper: connections stay open, but it does not answer."""
        self._signal(ZOOKEEPER, signal.SIGSTOP)

    def zookeeper_continue(self) -> None:
        """Send SIGCONT after `zookeeper_pause`."""
        self._signal(ZOOKEEPER, signal.SIGCONT)

    # Below: without the lock ----------------------------------------------------------------

    def _claim(self, note: Callable[[addresses.Block], None]) -> None:
        choice = self.directory, addresses.claims_directory(), holds_block, note
        if self.spec.network_namespaces:
            addresses.claim(*choice, network.is_free, addresses.BENCHMARK_BLOCKS)
        else:
            addresses.claim(*choice)

    def _start_all(self) -> None:
        state = self.state
        if state.programs:
            mesos_command.link_launcher_programs(self.layout, state.programs)
        else:
            mesos_command.write_launcher_programs(self.layout, state.library)
        mesos_command.write_drill_program(self.layout)
        mesos_command.write_hosts_file(self.layout, state)
        self.layout.images.mkdir()
        if state.spec.like:
            root.prepare_cluster(self.layout)
            flags.write_seccomp_profile(self.layout)
        if state.spec.network_namespaces:
            self.network.create(state.spec)
        if state.spec.tls:
            numbers = range(1, state.spec.masters + 1), range(1, state.spec.agents + 1)
            servers = (*map(state.block.master, numbers[0]), *map(state.block.agent, numbers[1]))
            certificates.make(self.layout.certificates, servers)
        if state.spec.credentials:
            access.make(self.layout.access)
        if state.spec.registry and state.launcher == "linux":
            self._registry_start(state.spec.registry)
        self._zookeeper_start()
        # To a new scheduler, a master that waited long for its election looks like a failover.
        self._wait(
            lambda: zookeeper.answers(state.block.zookeeper),
            [ZOOKEEPER],
            lambda: "ZooKeeper did not answer",
            60.0,
        )
        for number in range(1, state.spec.masters + 1):
            self._master_start(number)
        for number in range(1, state.spec.agents + 1):
            self._agent_start(number)

    def _registry_start(self, upstream: str) -> None:
        place = self.state.block.zookeeper, str(addresses.REGISTRY_PORT), str(self.layout.images)
        command = mesos_command.python_command("registry", "main(*sys.argv[1:])", *place, upstream)
        proxies = {k: v for k, v in os.environ.items() if k.lower() in ("https_proxy", "no_proxy")}
        self._start(REGISTRY, command, mesos_command.basic_environment() | proxies)

    def _zookeeper_start(self) -> None:
        command = zookeeper.command(self.state.block.zookeeper, self.layout.zookeeper)
        self._start(ZOOKEEPER, command, mesos_command.basic_environment())

    def _master_start(self, number: int) -> None:
        state = self.state
        environment = mesos_command.master_environment(number, state, self.layout)
        self._start(master_name(number), mesos_command.mesos_command("master", state), environment)

    def _agent_start(self, number: int) -> None:
        state = self.state
        environment = mesos_command.agent_environment(
            self._agent_number(number), state, self.layout
        )
        machine, name = self.layout.agent(number), agent_name(number)
        machine.mkdir(exist_ok=True)
        if state.launcher == "linux":
            cgroups.prepare(state.cgroups, mesos_command.cluster_cgroup(state))
        if not self.layout.storage.exists():  # also for a cluster of an earlier release
            storage.prepare(self.layout)
        if state.spec.agent_disk_mb is not None and not machine.is_mount():
            disks.mount(self.layout.agent_disk(number), state.spec.agent_disk_mb, machine)
        self.layout.agent_cache(number).mkdir(exist_ok=True)
        self.layout.agent_cache(number).chmod(0o1777)
        if state.spec.like:
            root.prepare(
                self.layout, number, state.block.zookeeper, mesos_command.agent_hosts(state)
            )
        if _state_of(state, name)[1] == "dead":
            leftovers.remove_half_removed_containers(self.layout.agent_runtime(number))
        command = mesos_command.mesos_command("agent", state)
        if state.spec.network_namespaces:
            command = self.network.within(name, command)
        self._start(name, command, environment)
        if number in state.removed:
            write_state(self.directory, replace(self.state, removed=state.removed - {number}))

    def _start(self, name: str, command: list[str], environment: Mapping[str, str]) -> None:
        state = self.state
        _, current = _state_of(state, name)
        if current == "stopped":
            part, _, number = name.partition("-")
            way = f"{part} continue {number}".strip()
            raise PlaygroundError(f"{name} is frozen. To resume it, use `{way}`.")
        if current == "running":
            raise PlaygroundError(f"{name} is already running.")

        def note(record: ProcessRecord) -> None:
            write_state(self.directory, state.with_process(name, record))

        processes.spawn(command, environment, self.layout.log(name), note)

    def _agent_kill(self, number: int, loses_unsynced: bool = False) -> None:
        state = self.state
        name = agent_name(self._agent_number(number))
        record = state.processes.get(name)
        machine = self.layout.agent(number)
        cgroup = mesos_command.agent_cgroup(number, state)
        leftovers.end_processes([record] if record else [], machine, cgroup)
        if record:
            processes.reap(record)
        storage.detach_loop_devices(self.layout.agent_attachments(number))
        image, megabytes = self.layout.agent_disk(number), state.spec.agent_disk_mb
        if loses_unsynced and megabytes is not None and machine.is_mount():
            disks.lose_unsynced(image, machine)
            leftovers.remove_mounts(machine)
            disks.release(image, machine)
            disks.mount(image, megabytes, machine)
        else:
            leftovers.remove_mounts(machine)
        cgroups.remove(cgroup)
        leftovers.remove_directory(self.layout.agent_runtime(number))
        leftovers.remove_directory(self.layout.agent_root(number) / "tmp")
        boot_id = self.layout.agent_boot_id(number)
        if boot_id.exists():
            # With a new boot id the agent does not look for processes from before.
            boot_id.write_text(str(uuid.uuid4()))

    def _clean(self, keep_logs: bool) -> None:
        state = read_state(self.directory)
        if state is not None:
            records = state.processes.values()
            cgroup = mesos_command.cluster_cgroup(state)
            leftovers.end_processes(records, self.directory, cgroup)
            for record in records:
                processes.reap(record)
            for number in range(1, state.spec.agents + 1):
                storage.detach_loop_devices(self.layout.agent_attachments(number))
            leftovers.remove_mounts(self.directory)
            cgroups.remove(cgroup)
            cgroups.release(cgroup)
            if state.spec.network_namespaces:
                Network(state.block).delete()
            for path in self.layout.run_data(state.spec):
                leftovers.remove_directory(path)
        if not keep_logs:
            self.layout.remove_logs()
        if state is not None:
            # Last, so that the next call repairs an interrupted one.
            self.layout.state_file.unlink()
            claims = addresses.claims_directory()
            addresses.release(state.block, self.directory, claims)
        self.layout.remove_if_empty()

    def _signal(self, name: str, number: signal.Signals) -> None:
        wanted = "stopped" if number == signal.SIGSTOP else "running"
        with locked(self.directory):
            for record in self._server(name):
                processes.send(record, number)
            # A process with many threads needs a moment to stop.
            self._wait(
                lambda: _state_of(self.state, name)[1] == wanted,
                [name],
                lambda: f"{name} is not {wanted}",
                10.0,
            )

    def _server(self, name: str) -> list[ProcessRecord]:
        """Return the processes of a server. An installed master has a parent that restarts it."""
        record = self._running(name)
        if self.state.programs and name.startswith(master_name("")):
            return [record, *processes.children_of(record)]
        return [record]

    def _running(self, name: str) -> ProcessRecord:
        record = self.state.processes.get(name)
        if record is None or not processes.is_alive(record):
            raise PlaygroundError(
                f"{name} does not run. The reason is in its log: {self.layout.log(name)}"
            )
        return record

    def _agent_number(self, number: int) -> int:
        return _checked("agent", number, self.spec.agents)

    def _master_number(self, number: int) -> int:
        return _checked("master", number, self.spec.masters)

    def _agent(self, number: int, state: ClusterState) -> Agent:
        name = agent_name(number)
        pid, current = _state_of(state, name)
        return Agent(
            name=name,
            number=number,
            ip=state.block.agent(number),
            port=addresses.AGENT_PORT,
            zone=state.spec.zone(number),
            work_dir=self.layout.agent_work(number),
            pid=pid,
            state="removed" if number in state.removed else current,
        )

    def _leader(self, state: ClusterState) -> str | None:
        running = (
            state.block.master(number)
            for number in range(1, state.spec.masters + 1)
            if _state_of(state, master_name(number))[1] == "running"
        )
        return mesos_view.leading_master(running, self._trust)

    @property
    def _scheme(self) -> str:
        return "https" if self.spec.tls else "http"

    @property
    def _trust(self) -> mesos_view.Trust:
        if not self.spec.tls:
            return None
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.authority)
        return with_mesos_ciphers(context)

    def _wait(
        self,
        reached: Callable[[], bool],
        needed: Collection[str],
        missing: Callable[[], str],
        seconds: float,
    ) -> None:
        deadline = time.monotonic() + seconds
        while not reached():
            state = self.state
            for name in needed:
                if _state_of(state, name)[1] == "dead":
                    raise PlaygroundError(f"{name} ended. {self._tail(name)}")
            if time.monotonic() > deadline:
                culprit = next(iter(needed), master_name(1))
                raise PlaygroundError(f"After {seconds:g} s {missing()}. {self._tail(culprit)}")
            time.sleep(POLL_SECONDS)

    def _tail(self, name: str) -> str:
        log = self.layout.log(name)
        lines = log.read_text(errors="replace").splitlines() if log.exists() else []
        return "\n".join((f"The end of {log}:", *lines[-LOG_TAIL_LINES:]))


def _checked(kind: str, number: int, most: int) -> int:
    if not 1 <= number <= most:
        raise PlaygroundError(f"There is no {kind} {number}; they are numbered 1 to {most}.")
    return number


def _state_of(state: ClusterState, name: str) -> tuple[int | None, State]:
    record = state.processes.get(name)
    letter = processes.state_of(record) if record else None
    if record is None or letter is None:
        return None, "dead"
    return record.pid, "stopped" if letter in "Tt" else "running"


def _nothing_in(directory: Path) -> PlaygroundError:
    command = f"holdfast playground --directory {shlex.quote(str(directory))} up"
    return PlaygroundError(f"No playground was started in {directory}. To start one: {command}")


@contextmanager
def running(
    directory: Path, spec: ClusterSpec | None = None, keep_logs: bool = False
) -> Iterator[Cluster]:
    """Run a cluster for the duration of a `with` block."""
    cluster = Cluster.create(directory, spec)
    cluster.up()
    try:
        yield cluster
    finally:
        cluster.down(keep_logs)
