"""A small simulated cluster with one service, whose instances are moved."""

import re
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from typing import Any

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.errors import Outcome
from holdfast.core.records.causes import CauseCode, has_code
from holdfast.core.records.moves import BEFORE_SWITCH, ENDED, MovePhase
from holdfast.core.records.pods import Retired
from holdfast.core.tasks.readiness import PAUSE_SECONDS
from holdfast.service.model import ServiceSpec, VolumeKind
from holdfast.state.store import Writes
from tests.simulation.machine import Executor
from tests.simulation.moves.agent import MoveAgent
from tests.simulation.moves.data import Content
from tests.simulation.moves.judge import MoveJudge
from tests.simulation.moves.pause_judge import PauseJudge
from tests.simulation.moves.transfer import End, Moment, Network
from tests.simulation.scheduler import LazyScheduler
from tests.simulation.world import World

MACHINES = 5

CALM_SECONDS = 240.0
"""So long a move may take if nothing goes wrong."""

EMPTYING_SECONDS = 120.0
"""So long after the last fault the operator waits for a host to become empty."""

OLD_SECONDS = 420.0
"""For so long a scheduler runs on old records: longer than a move waits for an offer."""

OF_THE_WORLD = ("WRITES", "TWO", "HALF", "KEPT", "LIVES", "I1", "I2", "REFUSED", "EXCEPTION")
"""The rules that are judged after old records were restored. Other judges follow the records."""

KEPT = re.compile(
    r"volume ([0-9, ]+) (?:on|in storage) \S+ was made for a move of .* so it is kept"
)

Action = Callable[[str], None]


class MoveScheduler(LazyScheduler):
    """Looks more often while a task must stay ready, or a new master waits for agents."""

    def _tick_seconds(self) -> float:
        pods = (
            pod for each in self.framework._services.values() for pod in each.ledger.pods.values()
        )
        proves = any(task.running and task.proving for pod in pods for task in pod.tasks)
        if proves or self._master.recovered:
            return PAUSE_SECONDS * 0.6
        return 10.0 if self._clock.now - self._last_event < 30.0 else 20.0


class AgentWithDisks(MoveAgent):
    disks = 12


class MoveWorld(World):
    """`seen` are the situations that have occurred, so that tests know what the seeds cover."""

    scheduler_type = MoveScheduler
    agent_type = MoveAgent
    judge_type = MoveJudge
    judge: MoveJudge
    agents: list[MoveAgent]

    def __init__(self, seed: int, spec: ServiceSpec) -> None:
        if any(each.kind is VolumeKind.MOUNT for pod in spec.pods for each in pod.volumes):
            self.agent_type = AgentWithDisks
        self.seen: set[str] = set()
        self.backups_ordered: dict[str, float] = {}
        """By plan, when it was first started."""
        self.old_records: Mapping[str, bytes] = {}
        """A copy that the operator restores at the end."""
        self.before_old_records: Callable[[], None] = lambda: None
        self._waiting: dict[Moment, list[Action]] = {moment: [] for moment in Moment}
        self._healed_at: float | None = None
        self._seed = seed
        super().__init__(seed, spec, MACHINES)
        self.data = self.judge.data
        self.network = Network(self.clock, self.data, self._reached)
        self.pauses = PauseJudge(self)
        for agent in self.agents:
            agent.host = self

    def when(self, moment: Moment, action: Action) -> None:
        """Do it when the next move reaches that moment. It gets the name of the instance."""
        self._waiting[moment].append(action)

    def _reached(self, moment: Moment, name: str) -> None:
        actions, self._waiting[moment] = self._waiting[moment], []
        for action in actions:
            action(name)

    @property
    def is_healed(self) -> bool:
        return self._healed_at is not None

    # -- what the judges are told -----------------------------------------------------------------

    def starts(self, agent: MoveAgent, executor: Executor) -> None:
        self.judge.starts(agent, executor)
        self.judge.written(executor)
        self.pauses.starts(executor.pod)

    def written(self, executor: Executor) -> None:
        self.judge.written(executor)

    def overwrites(self, end: End, content: Content) -> None:
        self.judge.overwrites(end.task.id, content)

    def _stored(self, writes: Writes) -> None:
        before = dict(self.judge.moves)
        super()._stored(writes)
        for name, move in self.judge.moves.items():
            if name in before and (before[name].id, before[name].phase) == (move.id, move.phase):
                continue
            self.seen.add(f"{move.phase}{' offline' if move.offline else ''}")
            if move.phase is MovePhase.COPYING:
                self._reached(Moment.RESERVED, name)
            elif move.phase is MovePhase.SWITCHED:
                self._reached(Moment.SWITCHED, name)
            elif move.phase is MovePhase.STOPPED and not move.offline:
                self.pauses.stopped(name)

    def order(
        self, verb: ev.Verb, target: str, *parts: str | None, **fields: Any
    ) -> "Future[ef.Reply] | None":
        named = self._returning(target) if verb is ev.Verb.VOLUMES_RESTORE else []
        if named:  # both volumes are in older records, and nothing in Mesos shows this order
            self.old_records = {}
        answer = super().order(verb, target, *parts, **fields)
        if answer is not None and named:
            for content in named:
                content.named = True
            answer.add_done_callback(lambda told: self._answered(named, told.result()))
        return answer

    def _returning(self, volume: str) -> list[Content]:
        """Return the data that `volumes restore` names, and that was not named before."""
        held = (
            {v.id for v in left.reservation.volumes} for left in self.newest.view.retired.values()
        )
        contents = (self.data.on(id_) for ids in held if volume in ids for id_ in sorted(ids))
        return [content for content in contents if not content.named]

    def _answered(self, named: list[Content], reply: ef.Reply) -> None:
        if reply.outcome is not Outcome.DONE:
            for content in named:
                content.named = False
        elif "This gives up" in str(reply.body["message"]):
            self.seen.add("a return to the source")

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        super().heal()
        self._healed_at = self.clock.now
        self.network.defects.clear()
        self.network.foreign_files = False
        for agent in self.agents:
            agent.lacks_rsync = False

    def _is_ours(self, id_: str) -> bool:
        """The other judges see the instances alone, not the tasks that copy them."""
        return "__move." not in id_

    def _let_go(self) -> None:
        """The operator takes note of failed moves, and stops emptying hosts in the end."""
        super()._let_go()
        view = self.newest.view
        for name, move in view.moves.items():
            if move.phase is MovePhase.FAILED:
                self.order(ev.Verb.POD_MOVE_CANCEL, name)
        self._end_doubts()
        moving = {move.source_host for move in view.moves.values() if move.phase in BEFORE_SWITCH}
        for host in view.evacuations:
            if host not in moving or self.clock.now > self._healed_at + EMPTYING_SECONDS:
                self.order(ev.Verb.MAINTENANCE_END, host)

    def _end_doubts(self) -> None:
        """The operator has not restored any records, and types what the scheduler has asked for."""
        if self.clock.now < self._healed_at + EMPTYING_SECONDS:
            return
        for name, move in self.newest.view.moves.items():
            if move.witnesses is not None and not move.copies and move.target.volumes:
                command = f"type `holdfast volumes destroy {move.target.volumes[0].id}`"
                if any(f"{name} does not start" in line and command in line for line in self.trace):
                    self.seen.add("a doubted half copy")
                    self.judge.counts["doubted"] += 1
                    self.judge.ordered.update(volume.id for volume in move.target.volumes)
                    self.order(ev.Verb.VOLUMES_DESTROY, move.target.volumes[0].id)

    def _missing(self) -> list[str]:
        view = self.newest.view
        return [
            *super()._missing(),
            *(f"{host} is being emptied" for host in view.evacuations),
            *(
                f"the move of {name} is {move.phase}: {view.move_waits.get(name)}"
                for name, move in view.moves.items()
                if move.phase not in (MovePhase.DONE, MovePhase.CANCELLED)
                or move.witnesses is not None
            ),
        ]

    def _become_whole(self) -> None:
        super()._become_whole()
        if not self.judge.violations and self._seed % 4 == 0:
            self._move_in_calm()

    def _move_in_calm(self) -> None:
        """CALM: without a fault a move succeeds, if there is an agent that the rules allow."""
        self.clock.run_until(self.clock.now + CALM_SECONDS, done=self.pauses.is_calm)
        pods = self.newest.view.pods
        names = [n for n in self.pod_names() if self._has_target(n) and not pods[n].replaced]
        if not names or not self.pauses.is_calm() or self._missing():
            return
        name = names[self._seed // 4 % len(names)]
        self.log("-- a move without faults --")
        scheduler, answer = self.newest, self.order(ev.Verb.POD_MOVE, name)

        def ended() -> bool:
            move = self.judge.moves.get(name)
            return not scheduler.alive or (answer.done() and (not move or move.phase in ENDED))

        self.clock.run_until(self.clock.now + CALM_SECONDS, done=ended)
        move = self.judge.moves.get(name)
        if not scheduler.alive:  # a fault of its store has waited for the next write
            super()._become_whole()
            return
        if (
            not ended()
            or answer.result().outcome is not Outcome.DONE
            or move.phase is not MovePhase.DONE
        ):
            told = move and f"{move.phase} {move.message} {self.newest.view.move_waits.get(name)}"
            self.judge.violate("CALM", f"nothing fails, and {name} does not move: {told}")
            return
        self.seen.add("a move without faults")
        super()._become_whole()

    def _has_target(self, name: str) -> bool:
        pod_type = name.rpartition("-")[0]
        by_zone = any(rule.field == "@zone" for rule in self.target.pod(pod_type).placement)
        pods = [pod for pod in self.newest.view.pods.values() if pod.type == pod_type]
        hosts = {pod.reservation.hostname for pod in pods}
        zones = {pod.reservation.zone for pod in pods if pod.name != name and by_zone}
        others = (a for a in self.agents if a.hostname not in hosts and a.zone not in zones)
        return any(agent.reachable for agent in others)

    def _judge_the_end(self) -> None:
        super()._judge_the_end()
        if not self.judge.violations:
            for text in self._left_behind():
                self.judge.violate("LEFT", text)

    def _can_come_back(self, left: Retired) -> bool:
        return not has_code(left.reason, CauseCode.HALF_COPY) and super()._can_come_back(left)

    def _is_reported(self, volume: str) -> bool:
        """Return whether a scheduler keeps the volume for a reason, and has said so.

        It did not make the volume itself, or that copy has files without the mark of a half copy.
        Or it is a whole disk, and no stored record has said that it had taken data.
        """
        made = self.judge.targets[volume]
        restarted = any(each.runs_since > made for each in self.schedulers[:-1])
        for line in self.trace:
            if found := KEPT.search(line):
                ids = found[1].split(", ")
                if volume in ids and (
                    restarted
                    or (self.agents[0].disks and volume not in self.judge.took_data)
                    or any(each.writes and not each.marked for each in map(self.data.on, ids))
                ):
                    return True
        return False

    def _left_behind(self) -> Iterator[str]:
        """LEFT: yield what is left of moves that have ended."""
        for agent, volume in self.judge.half_copies():
            if agent.reachable and not self._is_reported(volume):
                yield f"the half copy {volume} is still on {agent.hostname}"
        for agent in self.agents:
            for task in agent.tasks.values():
                if task.alive and not self._is_ours(task.id):
                    yield f"{task.id} still runs on {agent.hostname}"
        for name, move in self.newest.view.moves.items():
            if move.target is not None or move.session is not None:
                yield f"the move of {name} still has a target or tasks"

    def run_on_old_records(self) -> None:
        """The operator restores the copy of the records, long after it was made.

        Later the scheduler restarts once more, on what it has made of them.
        """
        self.judge.only = OF_THE_WORLD
        self.before_old_records()
        self.log("-- old records are restored --")
        self.newest.die()
        self.records.watch = self.judge.stored_moves
        self.records.raw.clear()
        self.records.raw.update(self.old_records)
        self.clock.after(self.clock.between(15.0, 120.0), lambda: self.newest.die())
        self.clock.run_until(self.clock.now + OLD_SECONDS)
        self.seen.add("old records")
