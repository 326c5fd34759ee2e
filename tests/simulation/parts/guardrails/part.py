"""Schedulers have a policy, and the cluster has machines that it forbids.

These are empty and come first by their names, so every placement would like them.
"""

from dataclasses import replace
from pathlib import Path

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.records.load import read_record
from holdfast.core.records.policy import POLICY_PATH, POLICY_TEXT
from holdfast.daemon.policy_file import PolicyFile
from tests.simulation.judge import Judge
from tests.simulation.part import Part
from tests.simulation.parts.guardrails.evidence_judge import EvidenceJudge
from tests.simulation.parts.guardrails.faults import OWN
from tests.simulation.parts.guardrails.judge import RegionJudge
from tests.simulation.parts.guardrails.policies import BROKEN, OUTSIDE, POLICIES
from tests.simulation.scheduler import Scheduler


class GuardedScheduler(Scheduler):
    def _core_options(self, stored):
        part = self.world.guardrails
        self.policy = PolicyFile(Path("/policy"), lambda path: part.text)
        kept = read_record(stored, POLICY_PATH, POLICY_TEXT.from_json)
        if kept is None:  # else it would refuse to start, until the file is mended
            part.text = part.rules.text
        return super()._core_options(stored) | {"policy": self.policy.begin(kept, self._time())}

    def _ask(self, question):
        if isinstance(question, ef.AskStorage):
            part = self.world.guardrails
            part.regions.asked(question, part.rules_at(self.decided_at))
        super()._ask(question)


class GuardedJudge(Judge):
    def launched(self, info, agent):
        self.world.guardrails.regions.launched(info, agent)
        super().launched(info, agent)


class Guardrails(Part):
    """`text` is that of the file, and `history` has each valid one with its time."""

    name = "guardrails"
    faults = OWN
    judge_layer, scheduler_layer = GuardedJudge, GuardedScheduler

    def __init__(self, policy, wants_backups=True):
        self._policies = {n: replace(p, wants_backups=wants_backups) for n, p in POLICIES.items()}
        self.text, self.history = self._policies[policy].text, [(-1.0, self._policies[policy])]

    def begin(self):
        for number, region in OUTSIDE.items():
            self.world.add_machine(number, f"zone-{number % 3}", region)
        self.regions = RegionJudge(self.judge.violate, self.seen.add)
        self.evidence = EvidenceJudge(self.world)
        self.world.faultless = False  # the policy asks for a recent backup from the start
        if self.world.storage:
            self.judge.failovers.allows = self._is_allowed

    @property
    def rules(self):
        return self.history[-1][1]

    def rules_at(self, time):
        return next(rules for since, rules in reversed(self.history) if since <= time)

    def _is_allowed(self, agent):
        return self.rules_at(self.world.newest.decided_at).has(agent.region)

    def write_policy(self, name):
        """The operator saves a valid file, or with None a broken one."""
        kept = self.world.records.raw.get(POLICY_PATH)
        if name is None and not (
            kept and self.world.newest.view.policy_in_force.file.text == self.text
        ):
            return  # no scheduler has stored the last one yet
        self.log(f"operator: the policy is {name or 'broken'}")
        self.text = self._policies[name].text if name else BROKEN
        if name:
            self.history.append((self.clock.now, self._policies[name]))
        for scheduler in (each for each in self.world.schedulers if each.alive):
            first, second = (scheduler.policy.look(scheduler._time()) for _ in range(2))
            if first or second:
                scheduler.post(ev.PolicyRead(scheduler.policy.in_force))

    def storing(self, writes):
        rules = self.rules_at(self.world.newest.decided_at)
        self.regions.stored(writes, rules)
        self.evidence.stored(writes, rules)

    def heal(self):
        """Whatever the policy has held back must go on."""
        self.evidence.audit()
        self.write_policy("free")
