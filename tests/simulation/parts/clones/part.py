"""Machines are cloned with their disks, so that two hosts offer one reservation."""

from types import MappingProxyType

from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.events import AgentsJoined
from holdfast.engine.agent_watch import EVERY_SECONDS
from tests.simulation.part import Part
from tests.simulation.parts.clones.agent import ClonedAgent, resource_ids
from tests.simulation.parts.clones.faults import IN_STORIES, OF_CLONES
from tests.simulation.parts.clones.judge import CloneJudge
from tests.simulation.parts.records.part import OUTAGE_SECONDS


class Clones(Part):
    name = "clones"
    faults = MappingProxyType(OF_CLONES | IN_STORIES)
    of_hosts = ("clone", "clone_with_its_name", "rename")
    agent_layer, judge_layer = ClonedAgent, CloneJudge

    def announce(self, agent) -> None:
        """The scheduler finds the agent when it next asks the master for its agents."""

        def poll() -> None:
            if agent.id in self.world.master.agents and self.world.newest.alive:
                reserved = dict.fromkeys(sorted(resource_ids(agent.total)), (agent.id,))
                self.world.newest.post(AgentsJoined(reserved))
            elif not agent.removed:
                self.announce(agent)

        self.clock.after(self.clock.between(1.0, EVERY_SECONDS), poll)

    def happens(self, kind: str, pick: int) -> None:
        if kind == "rebuild":
            self.clock.after(OUTAGE_SECONDS, self._excuse_clones_without_original)

    def _excuse_clones_without_original(self) -> None:
        """Without records, nothing tells a clone from its original unless Mesos lists both."""
        listed = {known.agent: known.total for known in self.world.master.agents.values()}
        for agent in self.world.agents:
            has_original = resource_ids(listed.get(agent.original, {}))
            if not agent.unnamed <= has_original and self.world.rebuilds:
                self.world.rebuilds.last_copies.is_excused = True
            agent.unnamed &= has_original

    def ordered(self, verb, target, fields, answer) -> None:
        self.note_order(self.world.newest.view, verb, target, answer)

    def note_order(self, view, verb, target, answer) -> None:
        """An order counts for the machine that the operator was shown with that name."""
        if verb not in (od.CommandVerb.VOLUMES_DESTROY, od.CommandVerb.VOLUMES_RESTORE):
            return
        if (duplicate := view.duplicates.get(target)) is not None:
            agent_id, ids = duplicate.host.agent_id, duplicate.resource_ids
            volumes = set(duplicate.volumes)
        elif (item := view.quarantined.get(target)) is not None:
            agent_id, ids, volumes = item.agent_id, {item.labels.get("resource_id")}, {target}
        else:
            return
        # The id of a simulated agent has the number of its machine.
        number = int(agent_id.removeprefix("agent-").partition(".")[0])
        (agent,) = (each for each in self.world.agents if each.number == number)

        def answered(reply) -> None:
            if reply.result().outcome is CommandOutcome.DONE:
                agent.unnamed -= ids
                self.seen.add("a duplicate is used")
                for id_ in volumes:  # the operator has chosen the volumes of that machine
                    for service in self.world.services:
                        service.judge._data.pop(id_, None)

        if verb is od.CommandVerb.VOLUMES_RESTORE:
            answer.add_done_callback(answered)
            return
        agent.unnamed -= ids  # the order may be stored without an answer
        if duplicate is not None or agent.original is not None:
            self.judge.named_duplicates |= {(number, id_) for id_ in volumes}

    def _duplicates(self):
        """Return the duplicates of all services that take orders, each with its service."""
        services = (s for s in self.world.services if s.newest.alive and not s.uninstalling)
        return [(s, each) for s in services for each in s.newest.view.duplicates.values()]

    def heal(self) -> None:
        """After a lost REVIVE the scheduler would find a clone only with its next sweep."""
        for agent in self.world.agents:
            if agent.original is not None:
                self.announce(agent)

    def missing(self):
        return [f"{each.host_label} has {each.id}" for _, each in self._duplicates()]

    def prove(self) -> None:
        """A brief run, too, leaves the scheduler the time to find the last clone."""
        self.clock.run_until(self.clock.now + EVERY_SECONDS + 10.0)
