"""Handles the agent's events: launches and kills tasks, reports their status, and decides when to
exit.
"""

from __future__ import annotations

import _socket
import os
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Dict

from holdfast_executor import checks, environment, port_users, secret_files, status
from holdfast_executor.agent_link import AgentLink
from holdfast_executor.containers.surroundings import Surroundings
from holdfast_executor.contract import (
    DOWNLOADS_LABEL,
    ENV_CONTAINER,
    ENV_RUNTIME_PATH,
    ENV_SECRET_FILES,
    ENV_SECRET_VARIABLES,
    ENV_VOLUMES,
    SANDBOX_IN_CONTAINER,
    kill_message,
    masking,
)
from holdfast_executor.contract.causes import NO_CAUSES, Causes
from holdfast_executor.contract.drill import decode_order
from holdfast_executor.contract.launch import ContractError, TaskLaunch, Volume
from holdfast_executor.contract.pull import ENV_LOGIN
from holdfast_executor.contract.replicated import mount_points, replicated_ids
from holdfast_executor.contract.report import CheckState
from holdfast_executor.operator_api import OperatorApi
from holdfast_executor.output import RotatingFile, Sink, sandbox_stream
from holdfast_executor.preparation import TaskPlan
from holdfast_executor.process import dump_no_cores
from holdfast_executor.process_runner import ProcessRunner
from holdfast_executor.progress import ProgressReporter
from holdfast_executor.reactor import Reactor
from holdfast_executor.reporter import Reporter
from holdfast_executor.runner import (
    Attached,
    CannotAttach,
    Operator,
    OperatorCommand,
    Runner,
)
from holdfast_executor.sessions import Sessions
from holdfast_executor.settings import Settings
from holdfast_executor.stamps.keeper import StampKeeper
from holdfast_executor.stamps.step import Stamps
from holdfast_executor.steps import preparation_steps
from holdfast_executor.task import Task
from holdfast_executor.updates import UpdateLog
from holdfast_executor.volumes import last_sync, scratch, subfolders
from holdfast_executor.volumes.encryption import Encryption
from holdfast_executor.volumes.fence_watch import FenceWatch
from holdfast_executor.volumes.keyring import Keyring
from holdfast_executor.volumes.last_sync import End, LastSync
from holdfast_executor.volumes.mounted import why_not_mounted
from holdfast_executor.volumes.paths import (
    Volumes,
    external_volumes_of,
    in_subfolders,
    mounts_of,
    volumes_of,
)

if TYPE_CHECKING:
    from holdfast_executor.containers.runner import ContainerRunner
    from holdfast_executor.drills.orders import Drills
    from holdfast_executor.tls import Tls
    from holdfast_executor.transfer.runner import TransferRunner
    from holdfast_executor.volumes.snapshot_keys import SnapshotKeys

Message = Dict[str, Any]

DEFAULT_KILL_GRACE = 3.0
"""Seconds; the default of Mesos' own executors without a kill policy."""
SHUTDOWN_MARGIN = 1.0
"""Seconds of the agent's shutdown grace period reserved for SIGKILL and the last updates."""
SEALED = (
    "not started: this executor has begun the last pass of a move, and nothing may write to its"
    " volumes any more"
)


class _Entry:
    __slots__ = ("grace", "reported", "sync", "task")

    def __init__(self, reported: status.Reported, grace: float) -> None:
        self.reported = reported
        self.grace = grace
        self.task: Task | None = None
        self.sync: LastSync | None = None


class Supervisor:
    """Manages the living tasks, answers the agent, and stops the loop when nothing is left
    to do.
    """

    def __init__(
        self,
        reactor: Reactor,
        settings: Settings,
        tls: Tls | None,
        own_environment: Mapping[str, str],
        log: Callable[[str], None],
        stdout: Sink,
        stderr: Sink,
    ) -> None:
        self._reactor = reactor
        self._settings = settings
        self._environment = own_environment
        self._log = log
        self._stdout = stdout
        self._stderr = stderr
        self._updates = UpdateLog()
        self._container_id: Message | None = None
        self._link = AgentLink(reactor, settings, tls, self._updates, self, log)
        self._tasks: dict[str, _Entry] = {}
        self._senders: dict[str, TransferRunner] = {}
        self._sealed = False
        self._groups: dict[int, str] = {}
        self._keyring = Keyring(reactor, self._groups, log)
        self._snapshots: SnapshotKeys | None = None
        encryption = Encryption(self._keyring, self._offer_key, self._on_encrypted)
        self._api = OperatorApi(reactor, settings, tls)
        surroundings = Surroundings(
            reactor, self._api, lambda: self._container_id, self._groups, log
        )
        self._stamps = Stamps(reactor, StampKeeper(reactor, self._groups, log), log)
        scratch_step = scratch.Scratch(self._keyring, log)
        self._steps = preparation_steps(
            surroundings, own_environment, encryption, self._stamps, scratch_step, stderr
        )
        self._reporter = Reporter(
            reactor, self._groups, self._checks, self._stamps, self._link.send_message
        )
        self._progress = ProgressReporter(reactor, settings.sandbox, self._link.send_message, log)
        self._sessions = Sessions(reactor, settings.sandbox, own_environment, self._attach, log)
        self._drills: Drills | None = None
        self._volumes: Volumes | None = None
        self._persistent: dict[str, Volume] = {}
        self._replicated: tuple[str, ...] = ()
        self._external: tuple[str, ...] = ()
        self._in_subfolders: tuple[str, ...] = ()
        self._labels: dict[str, str] = {}
        self._watch = FenceWatch(reactor, self._groups, self._on_fenced, self._reporter.measure_now)
        self._named_streams: dict[str, tuple[Sink, Sink]] = {}
        self._secret_files: set[str] = set()
        self._reports_killing = False
        self._stopping = False
        self._leaving = False
        self._abandoned = False
        self._launched = False

    def start(self) -> None:
        """Subscribe with the agent."""
        self._link.start()

    def remove_secrets(self) -> None:
        """Delete the secret files of all former tasks when none of them is left, and then remove
        the keys of the volumes."""
        if self._volumes is not None:
            sandbox = self._settings.sandbox
            secret_files.remove(sandbox, self._secret_files, self._volumes, self._log)
        self._keyring.remove_all(tasks_are_left=bool(self._tasks))

    # The agent

    def on_subscribed(self, subscribed: Message) -> None:
        if self._volumes is None:
            executor, sandbox = subscribed.get("executor_info", {}), self._settings.sandbox
            self._in_subfolders = in_subfolders(executor)
            subfolders.link(sandbox, self._in_subfolders)
            self._volumes = Volumes(sandbox, [*volumes_of(executor), *mounts_of(executor)])
            self._persistent = {path: Volume(path, {}) for path in volumes_of(executor)}
            self._replicated = tuple(replicated_ids(executor))
            self._external = external_volumes_of(executor.get("container", {}))
            labels = executor.get("labels", {}).get("labels", ())
            self._labels = {label["key"]: label.get("value", "") for label in labels}
            points = mount_points(executor).items()
            mounted = ((path, at) for path, at in points if not why_not_mounted(sandbox, at))
            self._watch.start({path: os.path.join(sandbox, at) for path, at in mounted})
            self._reporter.start(sandbox, executor, self._watch.hangs_for)
        else:  # a report may have been lost, and without one the instance counts as down
            self._reporter.send()
        if self._drills is not None:
            self._drills.on_subscribed()
        self._container_id = subscribed.get("container_id")
        capabilities = subscribed.get("framework_info", {}).get("capabilities", [])
        self._reports_killing = {"type": "TASK_KILLING_STATE"} in capabilities

    def on_event(self, event: Message) -> None:
        kind = event.get("type")
        if kind == "LAUNCH":
            self._launch(event["launch"]["task"])
        elif kind == "LAUNCH_GROUP":
            for task in event["launch_group"]["task_group"]["tasks"]:
                self._launch(task)
        elif kind == "KILL":
            self._kill(event["kill"])
        elif kind == "ACKNOWLEDGED":
            acknowledged = event["acknowledged"]
            self._link.acknowledged(acknowledged["task_id"]["value"], acknowledged["uuid"])
            self._exit_when_done()
        elif kind == "MESSAGE":
            self._on_message(event["message"]["data"])
        elif kind == "SHUTDOWN":
            self.shutdown("the agent requested it")
        elif kind == "ERROR":
            text = event.get("error", {}).get("message", "no message")
            self.on_abandoned(f"the agent reported an error: {text}")
        else:
            self._log(f"ignored an event of type {kind}")

    def _on_message(self, data: str) -> None:
        task_id = kill_message.decode(data)
        if task_id is not None:
            self._kill({"task_id": {"value": task_id}})
            return
        try:
            order = decode_order(data)
        except ValueError as error:
            self._log(f"ignored a message: {error}")
            return
        if order is None:
            self._sessions.open(data)
            return
        try:
            self._drills = self._drills or self._new_drills()
        except (ImportError, OSError) as error:
            self._log(f"ignored an order of a drill: cannot load a module of Python: {error}")
            return
        self._drills.on_order(order)

    def _new_drills(self) -> Drills:
        from holdfast_executor.drills.orders import Drills
        from holdfast_executor.drills.site import Site

        site = Site(
            reactor=self._reactor,
            sandbox=self._settings.sandbox,
            groups=self._groups,
            tasks=lambda: {id_: entry.task for id_, entry in self._tasks.items() if entry.task},
            reporter=self._reporter,
            link=self._link,
            shown=self._shown,
            log=self._log,
        )
        return Drills(site)

    def on_abandoned(self, reason: str) -> None:
        """Stop everything and exit: no agent accepts updates any more."""
        self._abandoned = True
        self._api.abandoned = True
        self._link.close()
        self.shutdown(reason)

    def shutdown(self, reason: str) -> None:
        """Kill every task within the agent's shutdown grace period, then exit."""
        if not self._stopping:
            self._log(f"shutting down: {reason}")
            self._stopping = True
        grace = max(0.0, self._settings.shutdown_grace - SHUTDOWN_MARGIN)
        for entry in list(self._tasks.values()):
            if entry.task is not None:
                self._ask_to_end(entry.task, grace)
            elif entry.sync is not None:
                entry.sync.give_up_after(grace)
        self._exit_when_done()

    def _on_fenced(self) -> None:
        """End all tasks at once: their successors may be running, and a handler of the kill signal
        would speak in their name."""
        self._log(self._watch.fenced)
        self._stopping = self._stopping or self._launched  # else the first task is told why
        for entry in list(self._tasks.values()):
            if entry.task is not None:
                entry.task.kill(0.0, with_signal=False)
            elif entry.sync is not None:
                entry.sync.give_up_after(0.0)
        self._exit_when_done()

    def _give_up_updates(self) -> None:
        self._abandoned = True
        self._exit_when_done()

    def _exit_when_done(self) -> None:
        """Exit if there is no task and no unacknowledged update, but not before the first launch.

        During a shutdown, wait for acknowledgements only until the agent's grace period ends.
        """
        if self._tasks or not (self._launched or self._stopping):
            return
        if self._link.has_news:
            self._link.after_news(self._exit_when_done)
        if self._abandoned or (len(self._updates) == 0 and not self._link.has_news):
            self._link.close()
            self._reactor.stop()
        elif self._stopping and not self._leaving:
            self._leaving = True
            self._reactor.call_later(SHUTDOWN_MARGIN, self._give_up_updates)

    # Launch and kill

    def _launch(self, info: Message) -> None:
        task_id = info["task_id"]["value"]
        if task_id in self._tasks:
            self._log(f"ignored a second launch of task {task_id}")
            return
        self._launched = True
        self._updates.launched(info)
        grace = _grace(info.get("kill_policy"), DEFAULT_KILL_GRACE)
        entry = _Entry(
            status.Reported(task_id, self._settings.executor_id, has_check="check" in info), grace
        )
        self._tasks[task_id] = entry
        if self._stopping or self._watch.fenced:
            self.ended(task_id, "TASK_KILLED", "the executor is shutting down")
            return
        if self._sealed:
            self.ended(task_id, "TASK_KILLED", SEALED)
            return
        try:
            plan = self._plan(task_id, info)
            if plan.launch.encryption and plan.replicated and self._snapshots is None:
                from holdfast_executor.volumes.snapshot_keys import SnapshotKeys

                self._snapshots = SnapshotKeys(self._reactor, self._groups, self._log)
            runner = self._runner(plan, info)
        except (ContractError, checks.CheckError) as error:
            self.ended(task_id, "TASK_ERROR", str(error), status.TASK_INVALID)
            return
        except OSError as error:
            self.ended(task_id, "TASK_FAILED", f"cannot open its output files: {error}")
            return
        except ImportError as error:
            self.ended(task_id, "TASK_FAILED", f"cannot load a module of Python: {error}")
            return
        entry.task = Task(self._reactor, plan, runner, steps=self._steps, owner=self, log=self._log)
        if plan.launch.reports:
            self._progress.follow(task_id, plan.mark, urgent=task_id in self._senders)
        self._seal_if_idle()
        entry.task.proceed()

    def _seal_if_idle(self) -> None:
        """If only the sender of a move is left, start no task any more, and tell the sender."""
        if self._senders and not self._sealed and self._tasks.keys() == self._senders.keys():
            self._sealed = True
            self._log("sealed for the last pass of a move: no further task starts here")
            for sender in self._senders.values():
                sender.seal()

    def _plan(self, task_id: str, info: Message) -> TaskPlan:
        launch = TaskLaunch.decode(info.get("data", ""))
        secret_files.check(launch)
        self._secret_files.update(secret.file for secret in launch.secrets if secret.file)
        secrets = secret_files.variables(self._environment, launch.secrets)
        if ENV_SECRET_VARIABLES in secrets:  # rendered files may contain their values
            self._secret_files.update(template.destination for template in launch.templates)
        if secrets or launch.secrets or launch.encryption or ENV_SECRET_FILES in self._environment:
            dump_no_cores()  # core files would contain the secrets and stay in the sandbox
        sandbox, volumes = self._settings.sandbox, self._volumes or Volumes("", ())
        secret_files.mask(launch, self._environment, sandbox, volumes)
        variables = {**launch.environment, **secrets}
        if volumes.paths:
            variables[ENV_VOLUMES] = ",".join(volumes.paths)
        address = environment.own_address(
            self._environment,
            self._settings.host,
            lambda: _socket.gethostbyname(_socket.gethostname()),
        )
        in_image = launch.container is not None and launch.transfer is None
        within = SANDBOX_IN_CONTAINER if in_image else sandbox
        inherited = environment.inherited(self._environment, address, image=in_image)
        inherited.update(scratch.variables(launch, sandbox, within))
        if "PATH" in variables and ENV_RUNTIME_PATH in inherited:
            variables["PATH"] = f"{inherited[ENV_RUNTIME_PATH]}:{variables['PATH']}"
        persistent = {**self._persistent, **{volume.path: volume for volume in launch.volumes}}
        mark = os.urandom(8).hex()
        image_login = variables.pop(ENV_LOGIN, inherited.pop(ENV_LOGIN, ""))
        if image_login:
            others = set(variables.get(ENV_SECRET_VARIABLES, "").split(",")) - {ENV_LOGIN}
            variables[ENV_SECRET_VARIABLES] = ",".join(sorted(others))
        return TaskPlan(
            task_id=task_id,
            mark=mark,
            launch=launch,
            environment={**inherited, **variables, **environment.identity(task_id, within, mark)},
            sandbox=sandbox,
            volumes=volumes,
            persistent=tuple(persistent.values()),
            health=checks.health_check_of(info),
            readiness=checks.readiness_check_of(info),
            ports=port_users.ports_of(info),
            address=address,
            replicated=self._replicated,
            downloads=self._labels.get(DOWNLOADS_LABEL, ""),
            in_subfolders=self._in_subfolders,
            external=self._external or external_volumes_of(launch.container or {}),
            image_login=image_login,
        )

    def _runner(self, plan: TaskPlan, info: Message) -> Runner:
        launch = plan.launch
        if launch.transfer is not None:
            return self._transfer(plan, launch.transfer.sends)
        if launch.container is None:
            return self._process(plan)
        if not launch.beside:
            return self._container(plan, info)
        from holdfast_executor.containers.entered import EnteredContainer

        entered = os.urandom(8).hex()
        own = {
            **environment.inherited(self._environment, plan.address),
            **secret_files.variables({}, launch.secrets),
            **environment.identity(plan.task_id, plan.sandbox, plan.mark),
            ENV_CONTAINER: entered,
        }
        container = self._container(plan._replace(mark=entered), info)
        process = self._process(plan._replace(environment=own))
        return EnteredContainer(self._reactor, container, entered, process, plan.sandbox)

    def _process(self, plan: TaskPlan) -> ProcessRunner:
        outputs, is_alone = self._streams(plan.launch.output), partial(self._is_alone, plan.task_id)
        return ProcessRunner(self._reactor, plan, outputs, groups=self._groups, is_alone=is_alone)

    def _transfer(self, plan: TaskPlan, sends: bool) -> TransferRunner:
        from holdfast_executor.transfer.runner import TransferRunner

        outputs, is_alone = self._streams(plan.launch.output), partial(self._is_alone, plan.task_id)
        end = TransferRunner(self._reactor, plan, outputs, groups=self._groups, is_alone=is_alone)
        if sends:
            self._senders[plan.task_id] = end
        return end

    def _is_alone(self, task_id: str) -> bool:
        living = (other for other, entry in self._tasks.items() if entry.task is not None)
        return all(other == task_id or other in self._senders for other in living)

    def _container(self, plan: TaskPlan, info: Message) -> ContainerRunner:
        from holdfast_executor.containers.runner import ContainerRunner

        if self._container_id is None:
            raise ContractError("the agent did not say which container the executor runs in")
        outputs = self._streams(plan.launch.output)
        return ContainerRunner(
            self._reactor, plan, outputs, api=self._api, executor=self._container_id, task=info
        )

    def _streams(self, name: str) -> tuple[Sink, Sink]:
        if not name:
            return self._stdout, self._stderr
        if name not in self._named_streams:
            base = os.path.join(self._settings.sandbox, name)
            streams = RotatingFile(f"{base}.stdout"), RotatingFile(f"{base}.stderr")
            self._named_streams[name] = streams
        return self._named_streams[name]

    def _kill(self, kill: Message) -> None:
        task_id = kill["task_id"]["value"]
        entry = self._tasks.get(task_id)
        if entry is not None and entry.sync is not None:
            entry.sync.give_up_after(last_sync.PATIENCE)
            return
        if entry is None or entry.task is None:
            self._log(f"ignored a kill of task {task_id}, which is not running")
            return
        self._ask_to_end(entry.task, _grace(kill.get("kill_policy"), entry.grace))

    def _ask_to_end(self, task: Task, grace: float) -> None:
        if self._drills is not None:
            self._drills.before_kill(task.plan.task_id)
        task.kill(grace)

    def _attach(self, task_id: str, command: OperatorCommand, operator: Operator) -> Attached:
        entry = self._tasks.get(task_id)
        if entry is None or entry.task is None:
            raise CannotAttach("its task has ended")
        return entry.task.attach(command, operator)

    # What tasks tell

    def update(self, task_id: str, state: str, message: str | None = None) -> None:
        if state != "TASK_KILLING" or self._reports_killing:
            self._send(task_id, state, message)

    def health_changed(self, task_id: str, healthy: bool, explanation: str) -> None:
        entry = self._tasks[task_id]
        entry.reported = entry.reported._replace(healthy=healthy)
        self._send(task_id, "TASK_RUNNING", explanation, status.HEALTH_UPDATED)

    def kill_unhealthy(self, task_id: str) -> None:
        """Kill an unhealthy task like Mesos' executors: it is reported as TASK_KILLED with healthy
        false.
        """
        entry = self._tasks[task_id]
        if entry.task is not None:
            self._ask_to_end(entry.task, entry.grace)

    def readiness_changed(self, task_id: str, exit_code: int | None, explanation: str) -> None:
        entry = self._tasks[task_id]
        entry.reported = entry.reported._replace(check_exit_code=exit_code)
        why = None if exit_code == 0 else explanation
        self._send(task_id, "TASK_RUNNING", why, status.CHECK_UPDATED)

    def _offer_key(self, sandbox: str, path: str, key: bytes) -> None:
        assert self._snapshots is not None
        self._snapshots.offer(sandbox, path, key)

    def _on_encrypted(self, task_id: str, identifiers: Sequence[str]) -> None:
        entry = self._tasks[task_id]
        entry.reported = entry.reported._replace(encrypted=tuple(identifiers))
        self._reporter.on_unlocked()

    def verdict_changed(self) -> None:
        self._reactor.call_later(0.0, self._reporter.send)

    def warnings_changed(self) -> None:
        self._reporter.send_soon()

    def _checks(self) -> dict[str, dict[str, CheckState]]:
        """Return the state of all checks that run, by task."""
        tasks = {id_: entry.task.check_states() for id_, entry in self._tasks.items() if entry.task}
        return {
            id_: {kind: each.with_texts(self._shown) for kind, each in of.items()}
            for id_, of in tasks.items()
            if of
        }

    def _shown(self, text: str) -> str:
        """Return a text as it may leave the agent: without secrets, and with short paths."""
        volumes = self._volumes or Volumes(self._settings.sandbox, ())
        return text and volumes.shortened(masking.known.message(text))

    def ended(
        self,
        task_id: str,
        state: str,
        message: str,
        reason: str | None = None,
        causes: Causes = NO_CAUSES,
    ) -> None:
        entry, end = self._tasks[task_id], End(state, message, reason, causes)
        if self._drills is not None:
            self._drills.on_task_ended(task_id)
        if self._watch.fenced:
            fenced = End("TASK_FAILED", self._watch.fenced, causes=self._watch.causes)
            self._report_end(task_id, fenced)
        elif self._watch.folders and entry.task is not None:
            entry.task = None
            then = partial(self._report_end, task_id)
            entry.sync = LastSync(self._reactor, self._watch, end, then)
        else:
            entry.task = None
            self._stamps.before_last_status(task_id, end, partial(self._report_end, task_id))

    def _report_end(self, task_id: str, end: End) -> None:
        self._log(f"task {task_id}: {end.state}: {end.message}")
        self._send(task_id, *end)
        del self._tasks[task_id]
        self._senders.pop(task_id, None)
        self._progress.ended(task_id)
        self._seal_if_idle()
        self._exit_when_done()

    def _send(
        self,
        task_id: str,
        state: str,
        message: str | None = None,
        reason: str | None = None,
        causes: Causes | None = None,
    ) -> None:
        self._link.send_update(
            status.task_status(
                self._tasks[task_id].reported,
                state,
                status.new_uuid(),
                time.time(),
                message and self._shown(message),
                reason,
                causes,
                self._stamps.durable(),
            )
        )


def _grace(policy: Mapping[str, Any] | None, default: float) -> float:
    """Return the grace period of a KillPolicy in seconds."""
    period = (policy or {}).get("grace_period")
    return default if period is None else float(period["nanoseconds"]) / 1e9


def standard_streams(sandbox: str) -> tuple[Sink, Sink]:
    """Return writers for the sandbox's `stdout` and `stderr`."""
    return sandbox_stream(sandbox, "stdout", 1), sandbox_stream(sandbox, "stderr", 2)
