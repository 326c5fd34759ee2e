"""Tasks write to their volumes, and instances move with their data."""

import re
from collections.abc import Callable, Iterator, Mapping

from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.moves import ENDED_MOVE_PHASES, Move, MovePhase
from holdfast.service.model import VolumeKind
from holdfast.state.store import Writes
from tests.simulation.machine import Executor, is_transfer
from tests.simulation.part import Part
from tests.simulation.parts.moves.agent import MoveAgent
from tests.simulation.parts.moves.data import Content
from tests.simulation.parts.moves.faults import HARMLESS, OF_HOSTS, OF_MOVES
from tests.simulation.parts.moves.judge import MoveJudge
from tests.simulation.parts.moves.lasting_causes import OF_BACKUPS
from tests.simulation.parts.moves.pause_judge import PauseJudge
from tests.simulation.parts.moves.transfer import End, Moment, Network
from tests.simulation.victims import seconds_of
from tests.simulation.world import Reached

CALM_SECONDS = 240.0
"""So long a move may take if nothing goes wrong."""


OLD_SECONDS = 420.0
"""For so long a scheduler runs on old records: longer than a move waits for an offer."""

OF_THE_WORLD = ("WRITES", "TWO", "HALF", "KEPT", "LIVES", "I1", "I2", "REFUSED", "EXCEPTION")
"""The rules that are judged after old records were restored. Other judges follow the records."""

KEPT = re.compile(
    r"volume ([0-9, ]+) (?:on|in storage) \S+ was made for a move of .* so it is kept"
)


class AgentWithDisks(MoveAgent):
    disks = 12


class Moves(Part):
    name = "moves"
    faults, of_hosts, moments = OF_MOVES, OF_HOSTS, tuple(Moment)
    agent_layer, judge_layer = MoveAgent, MoveJudge
    causes = OF_BACKUPS

    def join(self, world) -> None:
        super().join(world)
        if any(each.kind is VolumeKind.MOUNT for pod in world.spec.pods for each in pod.volumes):
            self.agent_layer = AgentWithDisks

    def begin(self) -> None:
        self.backups_ordered: dict[str, float] = {}
        """By plan, when it was first started."""
        self.old_records: Mapping[str, bytes] = {}
        """A copy that the operator restores at the end."""
        self.before_old_records: Callable[[], None] = lambda: None
        self.data = self.judge.data
        self.network = Network(self.clock, self.data, self._reached)
        self.pauses = PauseJudge(self.world)
        self._before: dict[str, Move] = {}

    def _reached(self, moment: Moment, name: str) -> None:
        move = self.judge.moves.get(name)
        hosts = (move.source_host, move.target_host) if move else ("", "")
        self.world.reached(moment, Reached(name, *hosts, _delay))

    # -- what the judges are told -----------------------------------------------------------------

    def happens(self, kind: str, pick: int) -> None:
        if kind not in HARMLESS:
            self.pauses.disturbed = self.clock.now
            self.judge.hears_all = False

    def starts(self, agent: MoveAgent, executor: Executor) -> None:
        self.judge.starts(agent, executor)
        self.written(agent, executor)
        self.pauses.starts(executor.pod)

    def written(self, agent: MoveAgent, executor: Executor) -> None:
        if agent.can_write(executor):
            self.judge.written(executor)

    def overwrites(self, end: End, content: Content) -> None:
        self.judge.overwrites(end.task.id, content)

    def stored(self, writes: Writes, pods) -> None:
        before, self._before = self._before, dict(self.judge.moves)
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

    def ordered(self, verb, target, fields, answer) -> None:
        if verb is od.CommandVerb.VOLUMES_RESTORE and (named := self._returning(target)):
            self.old_records = {}  # they have both volumes, and nothing in Mesos shows this order
            for content in named:
                content.named = True
            answer.add_done_callback(lambda told: self._answered(named, told.result()))

    def _returning(self, volume: str) -> list[Content]:
        """Return the data that `volumes restore` names, and that was not named before."""
        view = self.world.newest.view
        held = [{v.id for v in left.reservation.volumes} for left in view.retired.values()]
        if (known := view.replicas.volumes.get(volume)) and known.left:
            held.append({volume, *known.left.together})
        contents = (self.data.on(id_) for ids in held if volume in ids for id_ in sorted(ids))
        return [content for content in contents if not content.named]

    def _answered(self, named: list[Content], reply: ef.Reply) -> None:
        if reply.outcome is not CommandOutcome.DONE:
            for content in named:
                content.named = False
        elif "This gives up" in str(reply.body["message"]):
            self.seen.add("a return to the source")

    # -- the end of a run -------------------------------------------------------------------------

    def heal(self) -> None:
        self.network.defects.clear()
        self.network.foreign_files = False
        for agent in self.world.agents:
            agent.lacks_rsync = False

    def prove(self) -> None:
        """CALM: without a fault a move succeeds, if there is an agent that the rules allow."""
        if self.world.seed % 4 or (self.world.keys and self.world.keys.was_refused):
            return  # agents that could not encrypt are left out for a while
        self.clock.run_until(self.clock.now + CALM_SECONDS, done=self.pauses.is_calm)
        pods = self.world.newest.view.pods
        names = [
            n for n in self.world.pod_names() if self.has_target(n) and not pods[n].predecessor
        ]
        if not names or not self.pauses.is_calm() or self.world._missing():
            return
        name = names[self.world.seed // 4 % len(names)]
        self.log("-- a move without faults --")
        scheduler, answer = self.world.newest, self.world.order(od.CommandVerb.POD_MOVE, name)

        def ended() -> bool:
            move = self.judge.moves.get(name)
            return not scheduler.alive or (
                answer.done() and (not move or move.phase in ENDED_MOVE_PHASES)
            )

        self.clock.run_until(self.clock.now + CALM_SECONDS, done=ended)
        move = self.judge.moves.get(name)
        if not scheduler.alive:  # a fault of its store has waited for the next write
            return
        if (
            not ended()
            or answer.result().outcome is not CommandOutcome.DONE
            or move.phase is not MovePhase.DONE
        ):
            told = (
                move
                and f"{move.phase} {move.message} {self.world.newest.view.move_waits.get(name)}"
            )
            self.judge.violate("CALM", f"nothing fails, and {name} does not move: {told}")
            return
        self.seen.add("a move without faults")

    def has_target(self, name: str) -> bool:
        pod_type = name.rpartition("-")[0]
        by_zone = any(rule.field == "@zone" for rule in self.world.target.pod(pod_type).placement)
        pods = [pod for pod in self.world.newest.view.pods.values() if pod.type == pod_type]
        hosts = {pod.reservation.hostname for pod in pods}
        zones = {pod.reservation.zone for pod in pods if pod.name != name and by_zone}
        others = (a for a in self.world.agents if a.hostname not in hosts and a.zone not in zones)
        return any(agent.reachable for agent in others)

    def is_reported(self, volume: str) -> bool:
        """Return whether a scheduler keeps the volume for a reason, and has said so.

        It did not make the volume itself, or that copy has files without the mark of a half copy.
        Or it is a whole disk, and no stored record has said that it had taken data. Or Mesos had
        lost an agent, which may have been the source in its last pass.
        """
        made = self.judge.targets[volume]
        restarted = any(each.runs_since > made for each in self.world.schedulers[:-1])
        former_ids = any("." in agent.id for agent in self.world.agents)  # as in agent-2.1
        has_lost_an_agent = former_ids or bool(self.world.master.gone)
        for line in self.world.trace:
            has_lost_an_agent |= bool(re.search(r"master: .* unreachable", line))
            if found := KEPT.search(line):
                ids = found[1].split(", ")
                if volume in ids and (
                    restarted
                    or has_lost_an_agent
                    or (self.world.agents[0].disks and volume not in self.judge.took_data)
                    or any(each.writes and not each.marked for each in map(self.data.on, ids))
                    or (self.world.stamps and self.world.stamps.has_swapped)
                ):
                    return True
        return False

    def close_the_books(self) -> None:
        for text in () if self.world.uninstalling else self._left_behind():
            self.judge.violate("LEFT", text)

    def _left_behind(self) -> Iterator[str]:
        """LEFT: yield what is left of moves that have ended."""
        for agent, volume in self.judge.half_copies():
            if agent.reachable and not self.is_reported(volume):
                yield f"the half copy {volume} is still on {agent.hostname}"
        for agent in self.world.agents:
            for task in agent.tasks.values():
                if task.alive and is_transfer(task.info):
                    yield f"{task.id} still runs on {agent.hostname}"
        for name, move in self.world.newest.view.moves.items():
            if move.target is not None or move.session is not None:
                yield f"the move of {name} still has a target or tasks"

    def epilogue(self) -> None:
        """The operator restores the copy of the records, long after it was made.

        Later the scheduler restarts once more, on what it has made of them.
        """
        if not self.old_records:
            return
        self.judge.only = OF_THE_WORLD
        self.before_old_records()
        self.log("-- old records are restored --")
        self.world.newest.die()
        self.world.records.watch = self.judge.stored_moves
        self.judge.stamps.has_other_records = True
        self.world.records.raw.clear()
        self.world.records.raw.update(self.old_records)
        self.clock.after(self.clock.between(15.0, 120.0), lambda: self.world.newest.die())
        self.clock.run_until(self.clock.now + OLD_SECONDS)
        self.seen.add("old records")


def _delay(pick: int) -> float:
    return seconds_of(pick * 31, 0.0, 1.5) ** 2
