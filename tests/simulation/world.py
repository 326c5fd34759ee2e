"""One simulated cluster with its schedulers and operator, from the first offer to quiescence."""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, NamedTuple

import structlog

from holdfast.agent.backup.rules.manifest import COMMAND, FILES
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.offers.revive import SWEEP_PERIOD
from holdfast.core.plans.derive import custom_specs
from holdfast.core.records.catalog import Backup, BackupFolder, BackupListing
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.ledger import TARGET_PATH
from holdfast.core.records.moves import PHASES_BEFORE_SWITCH, Move, MovePhase
from holdfast.core.records.plan import Plan, PlanStatus
from holdfast.core.records.pods import Pod, Retired
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.core.records.step_status import planned_tasks
from holdfast.core.recovery.proposal import REPLACE_POD
from holdfast.core.volumes.named import resizable_volumes
from holdfast.service.encode import config_id
from holdfast.service.hosted import Hosted, backup_folders
from holdfast.service.instance_names import type_of
from holdfast.service.model import Goal, PodSpec, ServiceSpec, SnapshotMode
from holdfast.state.store import Writes
from holdfast_executor.contract.volume_use import VolumeUse
from tests.commands import command_for
from tests.made_up_reports import Reports
from tests.simulation import resources
from tests.simulation.agent import ABROAD, REGION, Agent
from tests.simulation.capacity import zones_to_fill
from tests.simulation.clock import Clock
from tests.simulation.disruption_judge import Coordinator
from tests.simulation.judge import Judge
from tests.simulation.lost_records import refusal, wrongly_rebuilt
from tests.simulation.machine import CRASHES_AFTER, VERSION, Task, Updates, Worn
from tests.simulation.mesos import Master
from tests.simulation.on_call.judge import send
from tests.simulation.on_call.operator import Operator
from tests.simulation.on_call.outside_steps import OutsideSteps
from tests.simulation.on_call.terminal import Terminal
from tests.simulation.part import Part, stacked
from tests.simulation.promises import Promises, has_runs
from tests.simulation.reservation_judge import open_books, unexplained
from tests.simulation.scheduler import OWN, Records, Scheduler
from tests.simulation.secret_store import Secret
from tests.simulation.services import crashes, crashing, is_worn, mended, renewed, updated
from tests.simulation.uninstall import is_done, settle_uninstall
from tests.unit.core.backups.saved import listed, saved

NEIGHBOUR = "framework-of-another"
"""The id of another framework that has the same name and role."""
GOOD_REASONS = ("has no room for", "cannot return to agent")
"""Why a volume need not be given back."""

CONVERGE_SECONDS = 2400.0
"""Virtual seconds a service may take to be whole again once nothing goes wrong any more."""


EMPTYING_SECONDS = 120.0
"""So long after the last fault the operator waits for a host to become empty."""


class Reached(NamedTuple):
    """An instance on `host` has reached a moment. It may be moving to `target`. A fault that has
    waited for the moment happens `delay(pick)` seconds later."""

    instance: str = ""
    host: str = ""
    target: str = ""
    delay: Callable[[int], float] = lambda pick: 0.0


class World:
    """The cluster with one service, and the `parts` that add capabilities to both.

    `trace` holds what happened, one line each. `seen` are the situations that have occurred, so
    that tests know what the seeds cover.
    """

    scheduler_type: type[Scheduler] = Scheduler
    records_type: type[Records] = Records
    updated = staticmethod(updated)
    clones = moves = storage = backups = keys = leaders = triggers = drills = guardrails = None
    rebuilds = stamps = None
    """The parts that other parts look for, if the world has them."""
    tenants: Sequence[World] = ()
    """The other services of the framework."""
    healed_at: float | None = None
    gives_back = False
    """Whether the operator wants a volume back in the end, if one is retired."""
    gives_up = False
    """Whether the service cannot be expected to become whole, for a reason that a part knows."""
    is_brief = False
    """Whether a run ends when all is whole, without the long silence after that."""
    adoption = None
    faultless = True
    _backup: Mapping[str, bytes] = {}

    def __init__(
        self,
        seed: int,
        spec: ServiceSpec,
        machines: int = 6,
        abroad: bool = False,
        parts: Sequence[Part] = (),
    ) -> None:
        """`abroad` when there is one more machine, in another region."""
        self.seed, self.clock = seed, Clock(seed)
        self.trace: list[str] = []
        self.seen: set[str] = set()
        self.records = self.records_type()
        self.coordinator = Coordinator(self.clock)
        self.secret = Secret()
        self.worn: Worn = {}
        self.damaged_data: set[str] = set()
        """The volumes on whose data a server crashes."""
        self.reports = Reports()
        self.agents: list[Agent] = []
        self.schedulers: list[Scheduler] = []
        self.is_punctual = not parts or any(part.is_punctual for part in parts)
        self._starting = False
        self._waiting: dict[str, list[Callable[[Reached], None]]] = {}
        self._begin(spec, parts)
        self.master = Master(self.clock, self.judge, self.log, (spec.role,))
        self._show_the_cluster()
        self.clock.after_step = self.judge.after_step
        self.file = spec
        """The definition on the machine of the service's own scheduler."""
        self._own = SchedulerStart(OWN, spec)
        self._ordered = {config_id(spec): spec}
        for number in range(1, machines + 1):
            self.add_machine(number, f"zone-{number % 3}")
        if abroad:
            self.add_machine(machines + 1, "zone-far", ABROAD)
        for part in parts:
            part.begin()
        self.start_scheduler()

    def _begin(self, spec: ServiceSpec, parts: Sequence[Part]) -> None:
        """With this service, of which nothing has been ordered yet."""
        self.spec = self.target = spec
        self.parts = parts
        self._updates = self._orders = self._runs = 0
        self._destructions: Counter[str] = Counter()
        self._promises = Promises(spec.triggered)
        self.uninstalling = False
        self.uninstalled_at = 0.0
        for part in parts:
            part.join(self)
        self.judge = stacked(Judge, *(part.judge_layer for part in parts))(self)
        self.judge.target(spec)
        self.records.watch = self._stored

    def _show_the_cluster(self) -> None:
        self.judge.agents = self.agents
        self.judge.registered = self.master.agents
        self.judge.recovery.gone = self.judge.writers.gone = self.master.gone
        self.judge.schedulers = self.schedulers

    def add_machine(self, number: int, zone: str, region: str | None = REGION) -> None:
        kind = stacked(Agent, *(part.agent_layer for part in self.parts))
        agent = kind(number, self.clock, self.judge, self.log, zone, region)
        agent.world, agent.master = self, self.master
        agent.worn, agent.reports = self.worn, self.reports
        for part in self.parts:
            part.equip(agent)
        self.agents.append(agent)
        agent.register_soon()

    @property
    def services(self) -> list[World]:
        """All services of the framework, its own first."""
        return [self, *self.tenants]

    def service_of(self, id_: str) -> World:
        """Return the service that has this executor or task."""
        return next((each for each in self.tenants if each._is_ours(id_)), self)

    def when(self, moment: str, action: Callable[[Reached], None]) -> None:
        """Do it when a part reaches that moment the next time."""
        self._waiting.setdefault(moment, []).append(action)

    def reached(self, moment: str, where: Reached) -> None:
        self.seen.add(str(moment))
        for action in self._waiting.pop(moment, ()):
            action(where)

    def close(self) -> None:
        for part in self.parts:
            part.close()

    def log(self, text: str) -> None:
        self.trace.append(f"{self.clock.now:9.2f}  {text}")

    # -- schedulers ---------------------------------------------------------------------------

    @property
    def newest(self) -> Scheduler:
        return self.schedulers[-1]

    def start_scheduler(self, stranger: SchedulerStart | None = None) -> None:
        """Another scheduler process takes the epoch, whether or not the last one still runs.

        It is the service's own, unless it is a `stranger`. While ZooKeeper is away it waits: it can
        neither be elected nor read the records.
        """
        if self.clock.now < self.records.away_until:
            self.log("a scheduler waits for ZooKeeper")
            self.clock.at(self.records.away_until, lambda: self.start_scheduler(stranger))
            return
        if not self.tenants and self._is_refused():
            return
        if not self.records.raw:  # it begins anew, and was told nothing yet
            self._promises = Promises(self.spec.triggered)
        name = f"scheduler {len(self.schedulers) + 1}"
        if stranger is None:
            self._own = SchedulerStart(OWN, self.file, since=self.clock.now)
        else:
            self.log(f"{name} is {stranger.scheduler}")
        self.schedulers.append(self._new_scheduler(name, stranger or self._own))
        for service in self.services:
            service._look_for_promises()
        self._stand_by()

    def _is_refused(self) -> bool:
        """Whether a scheduler must not start, as its records know nothing of what is there.

        Its supervisor starts it again and again.
        """
        why = refusal(self.master, self.target, self.records.raw, (NEIGHBOUR,), self.uninstalling)
        if why is not None:
            self.log(f"a scheduler does not start: {why.splitlines()[0]}")
            if not self._starting:
                self._starting = True
                self.clock.after(20.0, self._start_again)
        return why is not None

    def lose_records(self, seconds: float) -> None:
        """ZooKeeper is wiped, which the scheduler does not survive, and restored after a while."""
        if not self.newest.alive or self.uninstalling or self._backup or self.tenants:
            return
        self.log("the records are lost")
        self.try_rebuild()
        self.newest.die()
        self._backup = dict(self.records.raw)
        self.records.raw.clear()
        self.clock.after(seconds, self._restore_records)

    def try_rebuild(self) -> None:
        """Judge what `--rebuild` would make of the cluster as it is."""
        launched = self.records.recorded_tasks
        for text in wrongly_rebuilt(self.master, self.newest.ledger, launched, (NEIGHBOUR,)):
            self.judge.violate("REBUILD", text)

    def _restore_records(self) -> None:
        anew = self.records.raw or is_done(self)  # it began anew or ended, as nothing was there
        if self._backup and not anew:
            self.log("the records are restored")
            self.records.raw.update(self._backup)
        self._backup = {}

    def _new_scheduler(self, name: str, start: SchedulerStart) -> Scheduler:
        kind = stacked(self.scheduler_type, *(part.scheduler_layer for part in self.parts))
        return kind(self, name, None if self.tenants else start)

    def _stand_by(self) -> None:
        """Whoever leads hears of the service's own scheduler, if that stands by."""
        is_stranger = self.newest.started not in (self._own, None)
        if self.newest.alive and is_stranger and not self.uninstalling:
            self.newest.post(ev.SchedulerStarted(self._own))

    def _stored(self, writes: Writes) -> None:
        """The service gets another definition only if somebody ordered that one."""
        for path, data in writes:
            if path != TARGET_PATH or data is None or data["id"] == config_id(self.target):
                continue
            ordered = self._ordered.pop(data["id"], None)
            if ordered is None:
                self.judge.violate("UPDATE", "the service has a definition that nobody ordered")
                return
            self.target = ordered
            self.judge.target(ordered)
        self._show_the_records(writes)

    def _show_the_records(self, writes: Writes) -> None:
        before = dict(self.judge.plans.pods)
        for part in self.parts:
            part.storing(writes)
        self.judge.stored(writes)
        for part in self.parts:
            part.stored(writes, before)

    def _look_for_promises(self) -> None:
        if not self.uninstalling:
            for text in self._promises.broken(self.newest.ledger.plan_overrides):
                self.judge.violate("I9", text)

    def _exited(self, scheduler: Scheduler, reason: str) -> None:
        # Whoever led before the newest cannot be elected: its session has ended, unknown to it.
        if not self.newest.alive and not self._starting:
            self._starting = True
            self.clock.after(self.clock.between(0.5, 15.0), self._start_again)

        elif self._is_ordered_by_file():
            self.clock.after(5.0, self._stand_by_again)

    def _is_ordered_by_file(self) -> bool:
        """Whether the service's own scheduler has an update that nobody has taken up yet."""
        return config_id(self.file) in self._ordered

    def _stand_by_again(self) -> None:
        """The service's own scheduler starts while a stranger leads."""
        self._own = SchedulerStart(OWN, self.file, since=self.clock.now)
        self._stand_by()

    def _start_again(self) -> None:
        self._starting = False
        if not self.newest.alive:
            self.start_scheduler()
        else:
            self._stand_by_again()

    def wear_out(self, pick: int) -> None:
        """A task that ran well crashes from now on, until its version changes."""
        running = [
            (agent, task)
            for agent in self.agents
            for task in agent.tasks.values()
            if task.alive and not task.terminal and task.command == "run"
            if self._is_ours(task.id)
        ]
        if running:
            _, worn = running[pick % len(running)]
            self.worn[worn.pod, worn.info["name"]] = worn.environment.get(VERSION, "")
            for agent, task in running:  # a replaced instance may run on a lost machine, too
                if task.info["name"] == worn.info["name"]:
                    agent.end_task(task, "TASK_FAILED")

    def fail_over(self, seconds: float) -> None:
        if not self.master.up:
            return
        agents = [known.agent for known in self.master.agents.values()]
        self.master.fail_over(seconds)
        for agent in agents:
            agent.register_soon(seconds + 0.2, seconds + 40.0)
        for scheduler in self.schedulers:
            scheduler.master_gone()

    # -- the operator -------------------------------------------------------------------------

    def pod_names(self) -> list[str]:
        return [f"{spec.type}-{index}" for spec, index in self.target.instances()]

    def own_plans(self) -> list[str]:
        """The plans that operators start."""
        return [plan.name for plan in custom_specs(self.target)]

    def next_run(self) -> str:
        """What tells one start of a plan from another: a parameter of it."""
        self._runs += 1
        return str(self._runs)

    def start_plan(self, name: str) -> None:
        """The judge of plans tells one run from the next by a parameter."""
        self.order(od.CommandVerb.PLAN_START, name, parameters={"RUN": self.next_run()})

    def order(
        self,
        verb: od.CommandVerb,
        target: str,
        phase: str | None = None,
        step: str | None = None,
        **fields: Any,
    ) -> Future[ef.Reply] | None:
        """A command reaches the newest scheduler, if that runs."""
        if not self.newest.alive:
            return None
        self._orders += 1
        self.log(f"operator: {' '.join(filter(None, (verb, target, phase, step)))}")
        parts = () if phase is None and step is None else (phase, step)
        id_ = f"order-{self._orders}"
        command = command_for(verb, target, *parts, id=id_, service=self.spec.name, **fields)
        config = self.newest.ledger.target_id
        pod, together = target, ""
        if verb is od.CommandVerb.VOLUMES_RESTORE:
            pod, together = self._owner(target, command.force)
        self.judge.losses.ordered(verb, pod, fields.get("empty", ()))
        self.judge.writers.ordered((*fields.get("stopped", ()), *fields.get("empty", ())))
        match verb:
            case od.CommandVerb.POD_PAUSE:
                self.judge.plans.to_pause.add(pod)
            case (
                od.CommandVerb.POD_REPLACE
                | od.CommandVerb.POD_RESTART
                | od.CommandVerb.VOLUMES_RESTORE
            ):
                if verb is not od.CommandVerb.POD_RESTART:
                    self.judge.replaced[pod] = self.clock.now
                    self.judge.recovery.ordered.add(pod)
                if command.force:
                    self.judge.plans.overruled.add(pod)
                self._get_other_data(together)
            case od.CommandVerb.POD_RESTORE:
                self._get_other_data(command.all, command.instance)
            case od.CommandVerb.RECOVER:  # it is about what has failed, and asks nobody
                self.judge.plans.overruled.update(_replaced_by(command.seen))
                self.judge.recovery.ordered.update(_replaced_by(command.seen))
            case od.CommandVerb.VOLUMES_DESTROY:
                self.judge.ordered.add(target)
                self._destructions[target] += 1
                if command.owner == NEIGHBOUR:
                    self.judge.owner_named.add(target)
            case od.CommandVerb.PLAN_FORCE_COMPLETE if target == "deploy":
                self.judge.plans.forced.add(config)
            case od.CommandVerb.PLAN_RESTART if target == "deploy":
                self.judge.replacements.begun_anew = True
                for each in self.newest.view.plans[0].steps():
                    if each.name == step:
                        self.judge.one_offs.named(each.pod, each.tasks)
            case od.CommandVerb.PLAN_CONTINUE if target == "deploy" and phase is not None:
                released = self.judge.plans.released
                released[config, phase] = released.get((config, phase), 0) + 1
        answer = self.newest.order(command)
        if verb is od.CommandVerb.VOLUMES_RESTORE:
            answer.add_done_callback(lambda told: self._given_back(pod, target, told))
        elif verb is od.CommandVerb.VOLUMES_DESTROY:
            answer.add_done_callback(lambda told: self._withdraw_if_refused(target, told.result()))
        self._promises.given(command, answer)
        for part in self.parts:
            part.ordered(verb, target, {"phase": phase, "step": step, **fields}, answer)
        return answer

    def _get_other_data(self, pod_type: str, *names: str) -> None:
        """An operator wants all instances of the type, and those named, to stop for other data."""
        wanted = [name for name in self.pod_names() if name.rpartition("-")[0] == pod_type]
        for name in (*names, *wanted):
            self.judge.replaced[name] = self.clock.now
            self.judge.recovery.ordered.add(name)
            self.judge.plans.overruled.add(name)

    def _owner(self, volume: str, alone: bool) -> tuple[str, str]:
        """The pod instance that left the volume behind, and its type if all return together."""
        for left in self.newest.view.retired.values():
            if any(each.id == volume for each in left.reservation.volumes):
                together = left.group is not None and not alone
                return left.pod, left.former_record.type if together else ""
        known = self.newest.view.replicas.volumes.get(volume)
        if known and known.group is not None and not alone:
            return known.pod, known.pod.rpartition("-")[0]
        return (self.storage.owner(volume) if self.storage else ""), ""

    def _withdraw_if_refused(self, volume: str, reply: ef.Reply) -> None:
        """An order that was refused does not allow a later destruction of the volume."""
        if reply.outcome is CommandOutcome.CONFLICT and "Nothing was changed" in str(reply.body):
            self._destructions[volume] -= 1
            if not self._destructions[volume]:
                self.judge.ordered.discard(volume)

    def _given_back(self, pod: str, volume: str, told: Future[ef.Reply]) -> None:
        if self.storage and (self.storage.owner(volume) or "@" in volume):
            self.judge.losses.given_back.pop(pod, None)
            return
        left = self.newest.ledger.retired.values()  # again, if it was to be replaced right then
        again = any(each.id == volume for one in left for each in one.reservation.volumes)
        if told.result().outcome is CommandOutcome.DONE and not again:
            self.judge.losses.given_back[pod] = volume

    def update(self, pick: int) -> None:
        """The operator orders another definition, in one of the ways there are."""
        spec = self.updated(self.target, self._updates + 1, pick)
        match pick // 11 % 3:
            case 0 if self.newest.alive:
                self.order_update(spec)
            case 1:
                self.update_to(spec, leads=False)
            case _:
                self.update_to(spec)

    def order_update(self, spec: ServiceSpec) -> Future[ef.Reply]:
        """`holdfast update start`, with that definition; the scheduler must run."""
        self._updates += 1
        # Of two updates in one step, the first is never stored as the target.
        self._ordered[config_id(spec)] = self.judge._configs[config_id(spec)] = spec
        self.log(f"operator: update start, version {self._updates}")
        hosted = Hosted(spec.name, "", {}, {})
        return self.newest.order(od.DefineService(f"update-{self._updates}", hosted, spec))

    def define(self, spec: ServiceSpec) -> None:
        """The operator orders that definition, by a command if a scheduler runs."""
        if self.newest.alive:
            self.order_update(spec)
        elif self.tenants:
            self.clock.after(2.0, lambda: self.define(spec))
        else:
            self.update_to(spec)

    def update_badly(self, pick: int) -> None:
        """The operator starts the scheduler with a version that crashes soon after it is ready."""
        self.update_to(crashing(self.target, 1 + pick % 12))

    def update_to(self, spec: ServiceSpec, leads: bool = True) -> None:
        """The operator starts the service's own scheduler with that definition.

        It takes the place of the one that leads, or else stands by. A scheduler of many services
        has no definition of its own, and gets a command.
        """
        if self.tenants:
            self.define(spec)
            return
        self._updates += 1
        self._ordered[config_id(spec)] = self.judge._configs[config_id(spec)] = self.file = spec
        self.log(f"operator: a scheduler is started with version {self._updates}")
        if leads:
            self.newest.die()
        else:
            self._own = SchedulerStart(OWN, spec, since=self.clock.now)
            self._stand_by()

    def uninstall(self, by_order: bool) -> None:
        """The operator wants the service gone, whichever scheduler runs or is started."""
        if self.tenants:  # the judges of the cluster need the view of this service
            self.tenants[0].uninstall(by_order)
            return
        if not self.uninstalling:
            self.uninstalled_at = self.clock.now
        self.judge.uninstalling = self.uninstalling = True
        if by_order:
            self.order(od.CommandVerb.UNINSTALL, self.spec.name)
        else:
            self.log("operator: SDK_UNINSTALL from now on")
            self.newest.die()

    # -- the end of a run ---------------------------------------------------------------------

    @property
    def is_healed(self) -> bool:
        return self.healed_at is not None

    def heal(self) -> None:
        """Nothing goes wrong from now on, and all machines that are not removed come back."""
        for part in self.parts:
            part.wind_down()
        self.log("-- all faults end --")
        self.healed_at = self.clock.now
        for part in self.parts:
            part.heal()
        self.records.away_until = self.records.slow_until = 0.0
        self._restore_records()
        self.master.drop_operations = 0
        self.coordinator.heal()
        self.reports.warnings.clear()
        for scheduler in self.schedulers:
            scheduler.faults.crash_in = None
            scheduler.faults.calls.clear()
        for hostname in list(self.master.schedule.windows):
            self.master.plan_maintenance(hostname, None)
        for agent_id in list(self.master.schedule.drained):
            self.master.reactivate(agent_id)
        for agent in self.agents:
            agent.fail_launches = 0
            agent.updates = Updates()
            agent.join(reset=False)
            agent.power_on(new_id=False)
            agent.start_process()

    def fix_the_version(self) -> bool:
        """If a version crashes, the operator orders a fixed one. Return whether one does."""
        if is_worn(self.target, self.worn):
            self.define(renewed(self.target, self._updates + 1))
        elif crashes(self.target):
            self.define(mended(self.target))
        else:  # the fixed version is ordered already, or the cause is another one
            return any(map(self.will_crash, self.newest.view.pods.values()))
        return True

    def will_crash(self, pod: Pod) -> bool:
        """Return whether a server of the instance crashes with the version or data that it has."""
        view = self.newest.view
        for task in pod.tasks:
            specs = (
                each for each in view.spec_at_launch(pod, task).tasks if each.name == task.name
            )
            for spec in (each for each in specs if each.goal is Goal.RUNNING):
                worn = self.worn.get((pod.name, f"{pod.name}-{task.name}"))
                if CRASHES_AFTER in spec.env or worn == spec.env.get(VERSION, ""):
                    return True
        return self.has_damaged_data(pod)

    def has_damaged_data(self, pod: Pod) -> bool:
        return not self.agents[0].world.damaged_data.isdisjoint(v.id for v in pod.local_volumes)

    def damage_data(self, pick: int) -> None:
        """A file on a volume is damaged, so that the server crashes whenever it starts on it."""
        pods = [pod for _, pod in sorted(self.newest.view.pods.items()) if pod.local_volumes]
        pods = [
            pod
            for pod in pods
            if pod.deployed_config_id and not pod.predecessor and not pod.adoption
        ]
        if pods and self.newest.alive:
            pod = pods[pick % len(pods)]
            self.log(f"the data on {pod.local_volumes[0].id} of {pod.name} is damaged")
            self.damaged_data.add(pod.local_volumes[0].id)
            for agent in self.agents:
                for task in list(agent.tasks.values()):
                    if task.alive and not task.terminal and agent.has_damaged_data(task):
                        agent.end_task(task, "TASK_FAILED")

    def settle(self) -> None:
        """Run until the service is whole and silent, and judge what that leaves."""
        if self.uninstalling:
            steps = [partial(settle_uninstall, self), *(p.close_the_books for p in self.parts)]
        else:
            steps = [self._become_whole]
            for part in self.parts:
                steps += [part.prove, self._become_whole]
            steps.append(self._judge_the_end)
        for step in steps:
            if not self.judge.violations and not self.gives_up:
                step()

    def _become_whole(self) -> None:
        """Run until the service is as it was asked for, with the help of the operator."""
        deadline = self.clock.now + CONVERGE_SECONDS
        next_word = self.clock.now
        while not (self._whole() or self.judge.violations or self.gives_up):
            if self.clock.now > deadline:
                self.log(f"on call: the last status was\n{self.on_call.last_screen}")
                self.judge.violate("LIVENESS", "not whole: " + "; ".join(self._missing()))
                return
            if self.clock.now >= next_word:
                next_word = self.clock.now + 20.0
                self._add_needed_machines()
                self.help()
            self.clock.run_until(self.clock.now + 5.0)

    def _add_needed_machines(self) -> None:
        for pod in (pod for service in self.services for pod in service.target.pods):
            left = (a for a in self.agents if not a.removed and a.id not in self.master.gone)
            for zone in zones_to_fill(pod, Counter(a.zone for a in left if a.region == REGION)):
                self.add_machine(max(agent.number for agent in self.agents) + 1, zone)

    def _judge_the_end(self) -> None:
        self.log("-- whole --")
        if self.is_brief or not all(part.falls_silent for part in self.parts):
            self.judge.losses.ended()
            for part in self.parts:
                part.look_at_the_end()
            return
        self._become_silent()
        if self.judge.violations:
            return
        running = self._running()
        self.log("-- the scheduler restarts --")
        self.newest.die()
        self.clock.run_until(self.clock.now + 90.0)
        self._become_silent()
        if self._running() - running:
            self.judge.violate("I9", "a restart of the scheduler restarted tasks")
        self._look_at_the_end()
        self._give_one_back()
        if any(open_books(each) for each in self.services if not each.uninstalling):
            self.clock.run_until(self.clock.now + 2 * SWEEP_PERIOD + 60.0)
        self._close_the_books()

    def _look_at_the_end(self) -> None:
        """Whatever must be so once all is whole, silent, and started anew."""
        for text in (*self._promises.broken(self.newest.ledger.plan_overrides), *self._missing()):
            self.judge.violate("I9", f"after a restart of the scheduler: {text}")
        self.try_rebuild()
        for part in self.parts:
            part.look_at_the_end()
        self.judge.plans.ended(self.newest.view)
        self.judge.replacements.ended(self.newest.view)
        self.judge.losses.ended()
        for text in unexplained(self):
            self.judge.violate("I4", text)

    def _give_one_back(self) -> None:
        """A volume that can be seen is given back to its instance, which then runs on it."""
        view = self.newest.view
        left = next((each for each in view.retired.values() if self._can_come_back(each)), None)
        if left is None or not self.gives_back:
            return
        volume = left.reservation.volumes[0].id
        answer = self.order(od.CommandVerb.VOLUMES_RESTORE, volume, force=True)
        assert answer is not None
        self.clock.run_until(self.clock.now + 30.0, done=answer.done)
        told = answer.result() if answer.done() else None
        if told is None or told.outcome is not CommandOutcome.DONE:
            why = str(told.body["message"]) if told else "no answer"
            if not any(reason in why for reason in GOOD_REASONS):
                self.judge.violate("I15", f"{volume} is not given back to {left.pod}: {why}")
            return
        if any(plan.name == "deploy" and plan.interrupted for plan in self.newest.view.plans):
            self.order(
                od.CommandVerb.PLAN_CONTINUE, "deploy"
            )  # it had nothing left to do until now
        deadline = self.clock.now + 600.0
        while not self._whole() and self.clock.now < deadline:
            self.clock.run_until(self.clock.now + 5.0)
        steps = (step for plan in self.newest.view.plans for step in plan.steps())
        if any((step.message or "").startswith("it cannot grow yet") for step in steps):
            return  # it was smaller, and the newer volume takes the room now
        for text in self._missing():
            self.judge.violate("I15", f"after {left.pod} was given {volume} back: {text}")
        self.judge.losses.ended()

    def _can_come_back(self, left: Retired) -> bool:
        """Whether all of its volumes are on a machine that can be seen, and are to be kept."""
        volumes = {volume.id for volume in left.reservation.volumes}
        return (
            bool(volumes)
            and not has_code(left.reason, CauseCode.HALF_COPY)
            and left.pod in self.pod_names()
            and not volumes & self.newest.view.destroy_intents.keys()
            and any(agent.reachable and volumes <= agent.volumes.keys() for agent in self.agents)
        )

    def _close_the_books(self) -> None:
        for id_ in open_books(self):
            self.judge.violate("I4", f"retired reservation {id_} is gone, and still on record")
        for part in self.parts:
            part.close_the_books()

    def _become_silent(self) -> None:
        self.clock.run_until(self.clock.now + 120.0)
        deadline = self.clock.now + 1300.0  # agents wait up to ten minutes between repetitions
        while self._unacknowledged() and self.clock.now < deadline:
            self.clock.run_until(self.clock.now + 10.0)
        self.clock.run_until(self.clock.now + 60.0, done=lambda: self.master.allocator.suppressed)
        if not self.master.allocator.suppressed:
            self.judge.violate("I10", "there is nothing to do, and offers still come")
        views = (each.newest.view for each in self.services if not each.uninstalling)
        for pod in (pod for view in views for pod in view.pods.values()):
            for task in pod.tasks:
                truth = self._task(task.id)
                if not task.dead and (truth is None or truth.state != task.state):
                    state = truth.state if truth else "no such task"
                    self.judge.violate("I5", f"{task.id} is {task.state} on record: {state}")
        for task_id in self._unacknowledged():
            self.judge.violate("I5", f"an update of {task_id} is not acknowledged")

    @cached_property
    def on_call(self) -> Operator:
        terminal = Terminal(self, partial(send, self))
        return Operator(terminal, OutsideSteps(self), lambda: self.clock.now)

    def help(self) -> None:
        """The operator on call follows the advice. When there is nothing to type, others take
        back what they have ordered."""
        if self.on_call.act() or not self.newest.alive:
            return
        self._take_orders_back()
        for part in self.parts:
            part.let_go()

    def _take_orders_back(self) -> None:
        """End what was ordered and is no fault, so that no message asks for it: a maintenance, a
        growth without room, and steps that were marked complete."""
        view = self.newest.view
        moving = {
            move.source_host for move in view.moves.values() if move.phase in PHASES_BEFORE_SWITCH
        }
        is_late = self.clock.now > self.healed_at + EMPTYING_SECONDS
        emptied = (host for host in view.evacuations if host not in moving or is_late)
        for host in dict.fromkeys((*view.maintenance.cordons, *emptied)):
            self.order(od.CommandVerb.MAINTENANCE_END, host)
        self._let_volumes_be()
        for plan in view.plans:
            orders = view.plan_overrides.get(plan.name)
            if orders and plan.name not in self.own_plans() and orders.about == view.target_id:
                for forced, step in sorted(orders.forced):
                    self.order(od.CommandVerb.PLAN_RESTART, plan.name, forced, step)

    def use(self, volumes: Mapping[str, VolumeUse]) -> None:
        """The volumes are so full from now on, and the scheduler hears it at once."""
        self.reports.use |= volumes
        self.newest.post(ev.VolumesMeasured(volumes))

    def _let_volumes_be(self) -> None:
        """The operator takes back what he ordered volumes to grow to, where there is no room.

        And no volume is full any more, so that none grows by its rule later.
        """
        ledger = self.newest.ledger
        if self.reports.use:
            self.use(dict.fromkeys(self.reports.use, VolumeUse(0.0, 9000.0, 5000.0)))
        for name in self.pod_names() if ledger.sizes else ():
            has = [
                volume for _, volume in resizable_volumes(ledger, name) if not volume.grows_in_use
            ]
            for wanted in self.target.pod(type_of(name)).volumes:
                held = next((v for v in has if v.path == wanted.path), None)
                size = held.size_mb if held else wanted.size_mb
                if ledger.requested_size(name, wanted.path) > size:
                    self.order(od.CommandVerb.VOLUMES_GROW, name, size=int(size), path=wanted.path)

    def holds(self, agent: Agent, held: Reservation) -> bool:
        """Return whether that machine has the reservation, under whatever id."""
        ids = (resources.labels(kind).get("resource_id") for kind in agent.total)
        return not held.resource_ids.isdisjoint(ids)

    def roll_back(self, command: od.DefineService) -> Future[ef.Reply]:
        """Send the command of `holdfast update rollback`."""
        self._updates += 1
        spec = command.spec
        self._ordered[config_id(spec)] = self.judge._configs[config_id(spec)] = spec
        return self.newest.order(replace(command, id=f"update-{self._updates}"))

    def list_backups(self) -> BackupListing:
        """Without the part `backups`, the repository has a good backup of each instance."""
        if self.backups is not None:
            return self.backups.operator.listing()
        pods = (pod for pod in self.target.pods if any(task.backup for task in pod.tasks))
        own = self.newest.view.framework_id
        runs = (_made_up_run(pod, 10_000 + n, installation=own) for n, pod in enumerate(pods))
        found = listed(*(backup for run in runs for backup in run))
        # A folder that the scheduler has backed up to counts as unreadable if it is missing.
        repositories = backup_folders(self.target)
        folders = frozenset(BackupFolder(name, path) for path, name in repositories.items())
        return replace(found, folders=folders)

    def restore_made_up_backup(self, pod: PodSpec, number: int) -> None:
        run = _made_up_run(pod, number)
        together = pod.type if pod.min_serving_copies is not None else ""
        self.order(
            od.CommandVerb.POD_RESTORE, run[0].id, found=listed(*run), force=True, all=together
        )

    # -- what is there ------------------------------------------------------------------------

    def _whole(self) -> bool:
        view = self.newest.view
        if not self.newest.alive or view.target_id != self.newest.ledger.target_id:
            return False
        return not self._missing()

    def _missing(self) -> list[str]:
        """What keeps the service from being as it was asked for, as the agents know it."""
        missing = [
            f"{plan.name} is {plan.status}"
            for plan in self.newest.view.plans
            if plan.status is not PlanStatus.COMPLETE and not self._rests(plan)
        ]
        view = self.newest.view
        missing += [f"`{order}` has no answer" for order in self._promises.unanswered()]
        crashing_pods = filter(self.will_crash, view.pods.values()) if self.is_healed else ()
        missing += [f"{pod.name} keeps crashing" for pod in crashing_pods]
        missing += [f"{pod} is paused" for pod in view.paused]
        missing += [f"{host} is closed" for host in view.maintenance.cordons]
        missing += [f"{host} is being emptied" for host in view.evacuations]
        missing += [
            f"the move of {name} is {move.phase}: {view.move_waits.get(name)}"
            for name, move in view.moves.items()
            if _is_open(move, view.pods.get(name))
        ]
        missing += [text for part in self.parts for text in part.missing()]
        orders = view.plan_overrides.get("deploy")
        if orders is not None and orders.about == view.target_id and orders.forced:
            missing.append(f"{sorted(orders.forced)} only count as complete")
        names = self.pod_names()
        missing += [
            f"{executor.pod} runs, though nobody asks for it"
            for agent in self.agents
            for executor in agent.executors.values()
            if executor.pod not in names and self._is_ours(executor.id)
        ]
        for spec, index in self.target.instances():
            name = f"{spec.type}-{index}"
            executors = [e for a in self.agents for e in a.executors.values() if e.pod == name]
            if len(executors) != 1:
                missing.append(f"{name} has {len(executors)} executors")
                continue
            pod = view.pods.get(name)
            if pod is None or pod.executor_id != executors[0].id:
                missing.append(f"{name} runs in another executor than is on record")
            running = {
                task.info["name"].removeprefix(f"{name}-")
                for task in executors[0].tasks.values()
                if task.alive and task.state == "TASK_RUNNING" and task.ready is not False
            }
            planned = planned_tasks(self.target, spec.type, index)
            wanted = {name for name in planned if spec.task(name).goal is Goal.RUNNING}
            if not wanted <= running:
                missing.append(f"{name} runs {sorted(running)}")
        return missing

    def _is_ours(self, id_: str) -> bool:
        """Whether the executor or task is of an instance of the service, and does not copy one."""
        return "__move." not in id_ and self.service_of(id_) is self

    def _rests(self, plan: Plan) -> bool:
        """Whether it is a plan of one's own that nobody has started, or that was interrupted.

        A run of a backup that has failed is over, too. `Backups` judges the runs of a schedule.
        """
        failed = has_runs(plan.name) and (
            plan.status is PlanStatus.ERROR or self.backups is not None
        )
        return failed or (plan.name in self.own_plans() and plan.interrupted)

    def _running(self) -> set[str]:
        return {task.id for a in self.agents for task in a.tasks.values() if task.alive}

    def _unacknowledged(self) -> list[str]:
        return [task.id for a in self.agents for task in a.tasks.values() if task.updates]

    def _task(self, task_id: str) -> Task | None:
        return next((a.tasks[task_id] for a in self.agents if task_id in a.tasks), None)


def _is_open(move: Move, pod: Pod | None) -> bool:
    """A move that has failed stays open until it is cancelled, or its instance leaves otherwise."""
    if move.witnesses is not None:
        return True
    if move.phase is MovePhase.FAILED:
        return bool(pod and pod.reservation and pod.reservation.resource_id == move.source)
    return move.phase not in (MovePhase.DONE, MovePhase.CANCELLED)


def _made_up_run(pod: PodSpec, number: int, **said: str) -> list[Backup]:
    backup = next(task.backup for task in pod.tasks if task.backup)
    said |= {"name": backup.name, "count": pod.count, "for_all": bool(backup.member)}
    said["method"] = COMMAND if backup.snapshot is SnapshotMode.COMMAND else FILES
    return [saved(f"{number:07x}{n}"[-8:], f"{pod.type}-{n}", **said) for n in range(pod.count)]


def _replaced_by(orders: tuple[str, ...]) -> list[str]:
    """The pod instances that an order to recover replaces."""
    return [o.removeprefix(f"{REPLACE_POD} ") for o in orders if o.startswith(REPLACE_POD)]


@contextmanager
def quiet() -> Iterator[None]:
    """Without the engine's log lines: there would be millions."""
    before = structlog.get_config()
    critical = structlog.make_filtering_bound_logger(logging.CRITICAL)
    structlog.configure(wrapper_class=critical)
    try:
        yield
    finally:
        structlog.configure(**before)
