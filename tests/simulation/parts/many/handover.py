"""One service of a framework hands its external volumes, which are not fenced, to another.

The operator never lets both definitions name the volumes, repeats a command that is refused, and
says that a task has stopped only if that is true. So every second writer is the scheduler's fault.
"""

import random
import re
from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from functools import partial

from holdfast.core import operator_commands as od
from holdfast.service.encode import config_id
from holdfast.service.hosted import Hosted
from tests.simulation.agent import Agent
from tests.simulation.faults import Fault
from tests.simulation.machine import Executor
from tests.simulation.parts.many.part import Many
from tests.simulation.parts.many.tenant import Tenant
from tests.simulation.victims import chosen, seconds_of
from tests.simulation.world import World
from tests.simulation.writer_judge import WriterJudge

HANDOVER = "handover"
GIVER, TAKER = "giver", "taker"
HANDED = "data"
"""The `volume-name` that passes from one service to the other."""

HOSTS = {GIVER: "host-[1-6]", TAKER: "host-[3-6]"}
"""The taker keeps off the machines that are offered first, so that the volumes mostly move."""

REPEAT_SECONDS = 5.0
CONFIRMATION = re.compile(r"`holdfast (\w+) (replace|restart|forget|force-complete) ([^`]+)`")

DEFINITION = """
name: {{NAME}}
pods:
  {{NAME}}:
    count: {{COUNT}}
    allow-decommission: true
    min-serving-copies: 0
    placement: '[["hostname", "LIKE", "{{HOSTS}}"]]'
    external-volumes:
      disk: {type: DOCKER, driver-name: plain, container-path: disk, volume-name: {{VOLUME}}}
    tasks:
      node: {goal: RUNNING, cmd: run, cpus: 0.4, memory: 128, env: {VERSION: '{{VERSION}}'}}
"""


class Way(Enum):
    """How the giver leaves its volumes."""

    RENAMED = 0
    COUNT_LOWERED = 1
    REMOVED = 2


class Party(Tenant):
    """The giver or the taker. With no `volume` the operator does not want it yet."""

    def __init__(self, world: World, name: str, volume: str | None) -> None:
        self.volume = volume
        self.count = 2
        super().__init__(world, name)

    def _version(self, version: int, pick: int) -> Hosted:
        values = {"NAME": self.name, "COUNT": self.count, "VOLUME": self.volume, "VERSION": version}
        values["HOSTS"] = HOSTS[self.name]
        return Hosted(self.name, DEFINITION, {key: str(v) for key, v in values.items()}, {})

    def host(self) -> None:
        if self.volume is not None:
            super().host()

    @property
    def is_as_ordered(self) -> bool:
        """Whether the scheduler shows that it has stored the operator's last order."""
        if not self.newest.alive:
            return self.uninstalling and self._scheduler.alive
        if self.uninstalling:
            return self.newest.view.uninstalling is not None
        return bool(self.newest.view.target_id == config_id(self.target))

    @property
    def last_answer(self) -> str:
        """What the scheduler last said to a definition."""
        answers = (each.result() for each in reversed(self._answered) if each.done())
        return next((str(answer.body["message"]) for answer in answers), "")

    def containers(self, agent: Agent) -> list[Executor]:
        return [e for e in (*agent.executors.values(), *agent.orphans) if self._is_ours(e.id)]

    def help(self) -> None:
        if not self.uninstalling or not self.is_as_ordered:
            super().help()
        elif self.newest.alive and self._is_patience_over():
            for step in self.newest.view.plans[0].steps():
                self.follow(step.message or "")

    def follow(self, advice: str) -> None:
        """Type the command that a message names, unless a container that it is about is left."""
        found = CONFIRMATION.search(advice)
        if found is None or not self.newest.alive:
            return
        noun, verb, (target, *rest) = found[1], found[2], found[3].split()
        named = set(re.findall(r"host-\d+", advice))
        if any(self.containers(agent) for agent in self.agents if agent.hostname in named):
            return
        if noun == "plan":
            self.order(od.CommandVerb.PLAN_FORCE_COMPLETE, target, rest[0])
        elif noun == "volumes":
            self.order(od.CommandVerb.VOLUMES_FORGET, target)
        else:
            order = od.CommandVerb.POD_REPLACE if verb == "replace" else od.CommandVerb.POD_RESTART
            self.order(order, target, stopped=(target,))


class Handover(Many):
    """The seed tells how the giver leaves, and whether the taker is added or updated."""

    def __init__(self, seed: int) -> None:
        super().__init__(self._parties)
        self.faults = OF_HANDOVER
        self.way = Way(seed % len(Way))
        self._taker_exists = seed % 2 == 1
        self._begun = self._released = False

    def _decided(self, executor: Executor) -> float:
        return self.world.service_of(executor.id).judge._decided(executor)

    def _parties(self, world: World) -> list[Tenant]:
        self.giver = Party(world, GIVER, HANDED)
        self.taker = Party(world, TAKER, "own" if self._taker_exists else None)
        writers = WriterJudge(self.judge.violate, lambda: self.clock.now, self._decided)
        writers.gone = world.master.gone
        self.giver.judge.writers = self.taker.judge.writers = writers
        return [self.giver, self.taker]

    def hand_over(self) -> None:
        if self._begun:
            return
        self._begun = True
        if self.way is Way.RENAMED:
            self.giver.volume = "other"
        elif self.way is Way.COUNT_LOWERED:
            self.giver.count = 0
        if self.way is not Way.REMOVED:
            self.giver.update(0)
        self._go_on()

    def _go_on(self) -> None:
        """The operator repeats each of the two commands until it has had its effect."""
        giver, taker = self.giver, self.taker
        removes = self.way is Way.REMOVED or giver.uninstalling
        if self._released:
            if taker.is_as_ordered or taker.uninstalling:
                return
            taker.host()
        elif giver.is_as_ordered and removes == giver.uninstalling:
            self._released = True
            taker.volume = HANDED
            taker.update(0)
        elif removes and giver.newest.alive:
            giver.uninstall(by_order=True)
        else:
            giver.host()
        self.clock.after(REPEAT_SECONDS, self._go_on)

    def heal(self) -> None:
        self.hand_over()
        self._confirm()

    def _confirm(self) -> None:
        """From time to time the operator does what the refusal says."""
        if not (self._released and (self.taker.is_as_ordered or self.taker.uninstalling)):
            self.giver.follow(self.taker.last_answer)
            self.clock.after(200.0, self._confirm)

    def missing(self) -> Iterable[str]:
        return super().missing() if self._released else ["the giver has the volumes"]

    def writing_agent(self, pick: int) -> Agent | None:
        """One of the machines on which the giver has a container."""
        return chosen([agent for agent in self.world.agents if self.giver.containers(agent)], pick)


def hand_over(world: World, pick: int) -> None:
    world.many.hand_over()


def cut_writer(world: World, pick: int) -> None:
    """A machine of the giver cannot be reached for a while, and its task writes on."""
    if (agent := world.many.writing_agent(pick)) is not None:
        agent.cut_off()
        world.clock.after(seconds_of(pick, 20.0, 400.0), partial(agent.join, reset=pick % 2 == 0))


def lose_writer(world: World, pick: int) -> None:
    """A machine of the giver is gone for good, and nobody tells Mesos."""
    agent = world.many.writing_agent(pick)
    if agent is not None and not any(other.removed for other in world.agents):
        agent.remove()


def slow_unmount(world: World, pick: int) -> None:
    """A machine of the giver needs minutes to unmount, for the next ten minutes."""
    if (agent := world.many.writing_agent(pick)) is not None:
        agent.unmount_seconds = (200.0, 400.0)
        world.clock.after(600.0, partial(setattr, agent, "unmount_seconds", (1.0, 30.0)))


OF_HANDOVER: dict[str, Callable[[World, int], None]] = {
    action.__name__: action for action in (hand_over, cut_writer, lose_writer, slow_unmount)
}


def with_handover(seed: int, faults: Sequence[Fault]) -> list[Fault]:
    """The faults of a seed, the handover, and what goes wrong around that."""
    chance = random.Random(f"handover {seed}")
    at = chance.uniform(60.0, 120.0)
    timed = [(at, "hand_over")]
    for kind, share, earliest, latest in (
        ("cut_writer", 0.7, -20.0, 2.0),
        ("slow_unmount", 0.3, -20.0, 0.0),
        ("crash", 0.5, -1.0, 10.0),
        ("kill", 0.7, 0.0, 200.0),
        ("lose_writer", 0.15, -20.0, 20.0),
    ):
        if chance.random() < share:
            timed.append((at + chance.uniform(earliest, latest), kind))
    added = [Fault(round(time, 2), kind, chance.randrange(10_000)) for time, kind in timed]
    return sorted((*faults, *added), key=lambda fault: fault.at)
