"""Schedulers have a policy, and the cluster has machines that it forbids.

These are empty and come first by their names, so every placement would like them.
"""

from dataclasses import replace
from pathlib import Path

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.records.load import read_record
from holdfast.core.records.policy import POLICY_PATH, POLICY_TEXT_CODEC
from holdfast.daemon.policy_file import PolicyFile
from holdfast.state.store import decode
from tests.simulation.judge import Judge
from tests.simulation.part import Part
from tests.simulation.parts.guardrails.evidence_judge import EvidenceJudge
from tests.simulation.parts.guardrails.faults import OWN
from tests.simulation.parts.guardrails.judge import RegionJudge
from tests.simulation.parts.guardrails.policies import BROKEN, OUTSIDE, POLICIES
from tests.simulation.scheduler import Scheduler, TracedFramework


class GuardedFramework(TracedFramework):
    """`rules` are those of its last step. The engine stores all earlier steps before one with
    another policy, so these are also the rules of whatever is being stored."""

    rules = next_rules = None

    def step(self, events, now):
        self.rules = self.next_rules
        return super().step(events, now)


class GuardedScheduler(Scheduler):
    def _core_options(self, stored):
        part = self.world.guardrails
        self.policy = PolicyFile(Path("/policy"), lambda path: part.text)
        kept = read_record(stored, POLICY_PATH, POLICY_TEXT_CODEC.from_json)
        if kept is None:  # else it would refuse to start, until the file is mended
            part.text = part.rules.text
        return super()._core_options(stored) | {"policy": self.policy.begin(kept, self._time())}

    def _batch(self):
        """The next step gets the policy, even if other events have to wait."""
        self.framework.next_rules = self.world.guardrails.rules
        batch = super()._batch() + [e for e in self._inbox if isinstance(e, ev.PolicyRead)]
        self._inbox = [e for e in self._inbox if not isinstance(e, ev.PolicyRead)]
        return batch

    def _ask(self, question):
        if isinstance(question, ef.AskStorage):
            self.world.guardrails.regions.asked(question, self.framework.rules)
        super()._ask(question)


class GuardedJudge(Judge):
    def launched(self, info, agent):
        self.world.guardrails.regions.launched(info, agent)
        super().launched(info, agent)


class Guardrails(Part):
    """`text` is that of the file, and `rules` are those of the last valid one."""

    name = "guardrails"
    faults = OWN
    judge_layer, scheduler_layer, framework_layer = GuardedJudge, GuardedScheduler, GuardedFramework

    def __init__(self, policy, wants_backups=True):
        self._policies = {n: replace(p, wants_backups=wants_backups) for n, p in POLICIES.items()}
        self.text, self.rules = self._policies[policy].text, self._policies[policy]

    def begin(self):
        for number, region in OUTSIDE.items():
            self.world.add_machine(number, f"zone-{number % 3}", region)
        self.regions = RegionJudge(self.judge.violate, self.seen.add)
        self.evidence = EvidenceJudge(self.world)
        self.world.faultless = False  # the policy asks for a recent backup from the start
        if self.world.storage:
            self.judge.failovers.allows = self._is_allowed

    @property
    def _decided_under(self):
        return self.world.newest.framework.rules or self.rules

    def _is_allowed(self, agent):
        return self._decided_under.has(agent.region)

    def _is_stored(self):
        """Whether both the records and the newest scheduler have the present text."""
        raw = self.world.records.raw.get(POLICY_PATH)
        if raw is None:
            return False
        stored = POLICY_TEXT_CODEC.from_json(decode(POLICY_PATH, raw))
        return stored.text == self.text == self.world.newest.view.policy_in_force.file.text

    def write_policy(self, name):
        """The operator saves a valid file, or with None a broken one."""
        if name is None and not self._is_stored():
            return  # the next scheduler could not know the last valid file
        self.log(f"operator: the policy is {name or 'broken'}")
        self.text = self._policies[name].text if name else BROKEN
        if name:
            self.rules = self._policies[name]
        for scheduler in (each for each in self.world.schedulers if each.alive):
            first, second = (scheduler.policy.look(scheduler._time()) for _ in range(2))
            if first or second:
                scheduler.post(ev.PolicyRead(scheduler.policy.in_force))

    def storing(self, writes):
        self.regions.stored(writes, self._decided_under)
        self.evidence.stored(writes, self._decided_under)

    def heal(self):
        """Whatever the policy has held back must go on."""
        self.evidence.audit()
        self.write_policy("free")
