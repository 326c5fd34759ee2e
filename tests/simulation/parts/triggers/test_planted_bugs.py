"""The scheduler is broken on purpose, in one way at a time, and the judges must find it."""

import hashlib
from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.records.triggers import RunState
from holdfast.core.triggers import changes, growth, runner, runs
from holdfast.secrets.marks import Marks
from holdfast.service import changes as of_pods
from tests.sampling import sample
from tests.simulation.parts.triggers.stories import (
    GROW,
    OTHER_BOTH,
    OTHER_FILE,
    SHRINK,
    broken_rules,
)


def _after(patch, owner, name, change):
    """Let `change` get the arguments of a function, after its result."""
    sound = getattr(owner, name)
    patch.setattr(owner, name, lambda *given: change(sound(*given), *given))


def forgets_when_it_ran(patch):
    _after(patch, runs, "record_to_continue_with", lambda record, *_: replace(record, due_from=0.0))


def takes_the_deployment_for_growth(patch):
    sound = growth.with_counts

    def with_counts(record, counts, now):
        return sound(replace(record, counts=record.counts or {"db": 0}), counts, now)

    patch.setattr(growth, "with_counts", with_counts)


def loses_the_second_growth(patch):
    def settled(result, ledger, plan, now):
        counts = growth.deployed_counts(ledger, ledger.trigger_records[plan].counts)
        ledger.put_triggers(replace(ledger.trigger_records[plan], counts=counts, grown_at=0.0))
        return result

    _after(patch, runs, "complete_run", settled)
    patch.setattr(runner._TriggeredPlan, "_may_replace_run", lambda *_: False)


def misses_a_change_in_mid_run(patch):
    def kept(result, record, inputs, now):
        return replace(result[0], run=record.run), result[1]

    _after(patch, changes, "with_fingerprints", kept)


def trusts_the_secret_of_its_predecessor(patch):
    def forgetful(record, *_):
        known = {name: mark for name, mark in record.inputs.items() if "secret" not in name}
        return replace(record, inputs=known)

    sound = changes.with_fingerprints

    def with_inputs(record, inputs, now):
        first = {name: marks[-1] for name, marks in inputs.items() if marks and record.inputs}
        return sound(replace(record, inputs=first | dict(record.inputs)), inputs, now)

    _after(patch, runs, "record_to_continue_with", forgetful)
    patch.setattr(changes, "with_fingerprints", with_inputs)


def overlooks_an_empty_volume(patch):
    patch.setattr(changes, "volumes_fingerprint", lambda ledger: ("the same",))


def overlooks_an_instance_that_stays(patch):
    patch.setattr(changes, "instance_fingerprints", lambda ledger, plan: {})


def waits_for_a_task_that_hangs(patch):
    patch.setattr(runner._TriggeredPlan, "_stop_overdue_tasks", lambda *_: None)


def counts_skipped_steps_as_proof(patch):
    def proven(result, ledger, plan, now):
        if result.state is RunState.FORCED:
            ledger.put_triggers(replace(ledger.trigger_records[plan], proven=result.began))
        return result

    _after(patch, runs, "complete_run", proven)


def goes_on_during_an_update(patch):
    patch.setattr(runner._TriggeredPlan, "_update_hold", lambda *_: None)


def hands_over_during_a_cleanup(patch):
    patch.setattr(runner, "why_leaving_waits_for_cleanup", lambda ledger, pod_type: "")


def cleans_up_by_hand_during_a_hand_over(patch):
    _after(
        patch,
        runner._TriggeredPlan,
        "__init__",
        lambda _, plan, *rest: setattr(plan, "_manual_run_obstacles", None),
    )


def overlooks_the_instance_that_left(patch):
    patch.setattr(runs, "mark_run_not_full", lambda *_: None)


def forgets_the_pause(patch):
    _after(
        patch, runs, "record_to_continue_with", lambda record, *_: replace(record, suspended=None)
    )


def restarts_the_server_for_a_file(patch):
    patch.setattr(of_pods, "_without_work", lambda task: task)


def stores_a_digest_of_the_secret(patch):
    def look(self, paths, now):
        return {path: (hashlib.sha256(self._store.read(path)).hexdigest(),) for path in paths}

    patch.setattr(Marks, "look", look)


PLANTED = [
    (forgets_when_it_ran, "UNASKED", "380:kill:0,450:kill:0"),
    (takes_the_deployment_for_growth, "UNASKED", ""),
    (loses_the_second_growth, "OWED", f"80:{GROW},110:{GROW}"),
    (misses_a_change_in_mid_run, "OWED", "80:secret_changes:0,100:secret_changes:1"),
    (trusts_the_secret_of_its_predecessor, "OWED", "80:kill:0,80.1:secret_changes:0"),
    (overlooks_an_empty_volume, "OWED", "80:insist:1"),
    (overlooks_an_instance_that_stays, "OWED", f"80:secret_changes:0,104:{SHRINK},107:{GROW}"),
    (waits_for_a_task_that_hangs, "LIVENESS", "80:hangs:0,81:secret_changes:0"),
    (counts_skipped_steps_as_proof, "PROVEN", "80:start_by_hand:0,81:skip_steps:0"),
    (goes_on_during_an_update, "CALM", f"80:secret_changes:0,85:{OTHER_BOTH}"),
    (hands_over_during_a_cleanup, "APART", f"80:hangs:0,81:{GROW},115:{SHRINK}"),
    (cleans_up_by_hand_during_a_hand_over, "APART", f"150:{SHRINK},155:start_by_hand:1"),
    (overlooks_the_instance_that_left, "PROVEN", f"80:hangs:0,81:start_by_hand:0,90:{SHRINK}"),
    (forgets_the_pause, "PAUSED", "80:pause_triggers:2,90:kill:0,110:secret_changes:0"),
    (restarts_the_server_for_a_file, "BESIDE", f"80:{OTHER_FILE}"),
    (stores_a_digest_of_the_secret, "SECRET", ""),
]
"""Each with the rule that it breaks, and the faults that show that."""


BUGS = {row[0].__name__: row for row in PLANTED}
QUICK = ("hands_over_during_a_cleanup", "goes_on_during_an_update", "stores_a_digest_of_the_secret")
QUICK += ("counts_skipped_steps_as_proof", "forgets_the_pause", "overlooks_an_empty_volume")
QUICK += ("cleans_up_by_hand_during_a_hand_over",)


@pytest.mark.parametrize("name", sample(BUGS, *QUICK))
def test_a_planted_bug_is_seen(name, monkeypatch):
    plant, rule, faults = BUGS[name]
    plant(monkeypatch)
    assert rule in broken_rules(faults)


@pytest.mark.parametrize("faults", sample(dict.fromkeys(faults for *_, faults in PLANTED)))
def test_the_story_breaks_no_rule_without_the_bug(faults):
    assert not broken_rules(faults)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    assert "\n".join(f"| `{plant.__name__}` | {rule} |" for plant, rule, _ in PLANTED) in page
