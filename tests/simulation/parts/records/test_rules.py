"""Each way to a volume with data, and the bug that the judge finds if its guard is missing."""

import pytest

from holdfast.core.offers.unexpected_resources import UnexpectedResources
from holdfast.core.plans import job_runner
from holdfast.core.replicated import changes, claim_corrections, supply
from holdfast.core.volumes import from_agent
from holdfast.rebuild import decisions, older_copy
from tests.sampling import sample
from tests.simulation.parts.records.stories import story
from tests.simulation.run import report
from tests.simulation.stamps import Stamps

AS_RECORDED = from_agent, "skip_first_time_work_if_used", lambda ledger, pod: pod
AS_FOUND = supply, "for_start_on_data", lambda ledger, pod: pod
AS_COPIED = older_copy, "checked_copy", lambda copy, cluster: (copy, [])

BACK = "130:rebuild:0,150:go_back:0"
OLDER = "60:copy_records:0,130:end_tasks:0,130:restore_records:0"

WAYS = {
    "the source of a move": ("PREPARED", "local", f"50:pod_move:0,{BACK}", AS_RECORDED),
    "the source of a conversion": ("PREPARED", "local", f"50:convert:0,{BACK}", AS_RECORDED),
    "a replaced volume": ("PREPARED", "local", f"50:start_empty:0,{BACK}", AS_RECORDED),
    "the volume before a restore": (
        *("PREPARED", "backed_up", f"50:restore_backup:0,{BACK}", AS_RECORDED),
    ),
    "the volume of a removed instance": (
        *("PREPARED", "local", "50:scale:0,90:rebuild:0,100:scale:0,150:go_back:0", AS_RECORDED),
    ),
    "a volume in the storage": ("PREPARED", "replicated", "50:end_tasks:0,50:rebuild:0", AS_FOUND),
    "a copy amid a replacement": ("PREPARED", "local", f"53:start_empty:0,{OLDER}", AS_COPIED),
    "a copy amid a restore": ("PREPARED", "backed_up", f"50:restore_backup:0,{OLDER}", AS_COPIED),
    "a restore amid a replacement": (
        *("PREPARED", "backed_up", "50:start_empty:0,61:restore_backup:0"),
        ("holdfast.core.instances.replace.tasks_skipped_by_restore", lambda ledger, pod: {}),
    ),
    "a move that the copy lacks": (
        *(
            "WRITES",
            "local",
            "45:copy_records:0,50:pod_move:0,130:end_tasks:0,130:restore_records:0",
        ),
        (UnexpectedResources, "find_unrecorded_volumes", lambda self, pools: {}),
    ),
    "a scale-in": (
        *("DECIDED", "replicated", "70:scale:0,100:rebuild:0,120:scale:0"),
        (changes, "is_removed_instance", lambda ledger, name: False),
        (claim_corrections, "is_removed_instance", lambda ledger, name: False),
    ),
    "a wrong svc.yml": (
        *("DECIDED", "local", "50:rebuild_wrongly:0"),
        (job_runner, "why_definition_unconfirmed", lambda ledger, pod: None),
    ),
    "a closed host": (
        *("DECIDED", "local", "50:host_closed:9990,57:rebuild:0", (decisions, "LOST", {})),
    ),
}


@pytest.mark.parametrize("way", sample(WAYS, "a copy amid a replacement", "a wrong svc.yml"))
def test_the_rule_holds_and_its_planted_bug_is_found(monkeypatch, way):
    monkeypatch.setattr(Stamps, "has_attributes", False)  # stamps are a second guard
    rule, service, faults, *bugs = WAYS[way]
    outcome = story(faults, service)
    assert not outcome.violations, report(outcome, 40)
    for bug in bugs:
        monkeypatch.setattr(*bug)
    outcome = story(faults, service)
    assert any(text.startswith(rule) for text in outcome.violations), report(outcome, 40)


@pytest.mark.slow
def test_a_claim_shows_that_zookeeper_was_restored(monkeypatch):
    monkeypatch.setattr(*AS_COPIED)
    outcome = story("5:copy_records:0,60:end_tasks:0,60:restore_records:0", "replicated")
    assert not outcome.violations, report(outcome, 40)
    assert any("it may have data by now" in line for line in outcome.trace)
