"""The rules on leaders are broken on purpose, in one way at a time, and the judge must find it."""

from pathlib import Path

import pytest

from holdfast.core.disruption import gate
from holdfast.core.disruption.leaders.rules import LeaderRules
from holdfast.core.disruption.leaders.successors import Successors
from holdfast.core.disruption.leaders.switchovers import Switchovers
from holdfast.core.plans import coordinator
from holdfast.core.records.leading import SwitchoverState
from tests.sampling import sample
from tests.simulation.faults import parsed
from tests.simulation.parts.leaders.stories import story
from tests.simulation.run import report, run

UPDATE = "60:new_version:0"


def keeps_the_order_of_svc_yml(patch):
    patch.setattr(coordinator, "leaders_last", lambda *arguments: ())


def lets_the_leader_go_first(patch):
    patch.setattr(LeaderRules, "why_leader_stops_last", lambda *arguments: None)


def does_not_wait_for_the_roles(patch):
    patch.setattr(LeaderRules, "wait_for_known_leader", lambda *arguments: None)


def never_hands_over(patch):
    patch.setattr(LeaderRules, "hand_over_before_stop", lambda *arguments: None)


def stops_during_a_switchover(patch):
    patch.setattr(gate, "why_blocked", lambda *arguments, **options: "")


def trusts_the_exit_code(patch):
    def ended(self, event, now):
        each = self._ledger.switchovers[-1]
        self._end(each, each.candidates[0], "the lead has moved", now, SwitchoverState.DONE)

    patch.setattr(Switchovers, "on_command_ended", ended)


def overlooks_maintenance(patch):
    patch.setattr(Successors, "_why_stopping", lambda *arguments: "")


PLANTED = [
    (keeps_the_order_of_svc_yml, "LAST", UPDATE, "serial"),
    (lets_the_leader_go_first, "LAST", UPDATE, "parallel"),
    (does_not_wait_for_the_roles, "ASKED", "59:roles_silent:25,60:new_version:1", "serial"),
    (never_hands_over, "HANDED", "60:close_host_of:0", "serial"),
    (stops_during_a_switchover, "STILL", "60:switchover:0,60.5:close_host_of:2", "serial"),
    (trusts_the_exit_code, "PROVEN", "59:command_of_switchover_lies:0,60:switchover:0", "serial"),
    (
        overlooks_maintenance,
        "FIT",
        "55:close_host_of:1,56:close_host_of:2,60:switchover:0",
        "serial",
    ),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""


@pytest.mark.parametrize("row", sample(PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    plant, rule, faults, service = row
    assert not story(faults, service, 45.0).judge.violations
    plant(monkeypatch)
    broken = story(faults, service, 45.0)
    found = broken.judge.violations
    assert any(text.startswith(f"{rule}:") for text in found), "\n".join(broken.trace)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page


@pytest.mark.slow
def test_the_leader_waits_for_followers_whose_backup_tasks_are_being_stopped():
    faults = (
        "70.00:back-up/accept:7267,70.00:check-restore/new_version:2636,83.84:backup_now:4866,"
        "88.01:weaker_class:3523,92.66:host_closed:2721,142.47:swap_for_other:3774,"
        "178.86:stop_all:8926,219.14:accept:5755,230.93:new_version:600,244.71:stop_all:9190,"
        "307.29:backup_now:5947,325.12:backup_restore:4221"
    )
    outcome = run(2550, parsed(faults), service="mixed")
    assert not outcome.violations, report(outcome, 40)
