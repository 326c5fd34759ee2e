"""The scheduler is broken on purpose, in one way at a time, and the judges must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.adoption import commands, labels, runner
from holdfast.core.disruption.gate import Gate
from holdfast.core.plans.coordinator import PlanCoordinator
from holdfast.core.records import first_time_work
from holdfast.core.records.encode import pod_path
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import AdoptionStage, Pod
from holdfast.mesos import operations
from tests.simulation.parts.adoption.judge import stage_of
from tests.simulation.parts.adoption.old_schedulers import FRAMEWORK_ID
from tests.simulation.parts.adoption.stories import ADOPT, story
from tests.simulation.parts.moves.stories import assert_is_found, one_in


def _with_other_marks(patch, changed):
    """`changed` gets the last reservation of a volume before and after the call."""
    relabel = operations.relabel

    def wrongly(*arguments):
        call = relabel(*arguments)
        (old,), (new,) = (call["reserve_resources"][key] for key in ("source", "resources"))
        if "disk" in old:
            new["reservations"] = [changed(old["reservations"][-1], new["reservations"][-1])]
        return call

    patch.setattr(operations, "relabel", wrongly)


def changes_the_role(patch):
    _with_other_marks(patch, lambda old, new: new | {"role": "sim-role"})


def keeps_the_old_labels(patch):
    def both(old, new):
        return new | {"labels": {"labels": old["labels"]["labels"] + new["labels"]["labels"]}}

    _with_other_marks(patch, both)


def uses_the_old_label_key(patch, **more):
    usual = commands._reservation

    def reservation(*arguments):
        held = usual(*arguments)
        volumes = tuple(replace(each, new_key=False) for each in held.volumes)
        return replace(held, volumes=volumes, new_key=False, **more)

    patch.setattr(commands, "_reservation", reservation)


def uses_the_old_framework_id(patch):
    uses_the_old_label_key(patch, framework_id=FRAMEWORK_ID)


def trusts_the_master(patch):
    def holding_of(pod, agent):
        return labels.holding_of(pod, replace(agent, resources=agent.at_master))

    patch.setattr(runner, "holding_of", holding_of)


def relabels_the_volume_last(patch):
    usual = labels._volumes_first
    patch.setattr(labels, "_volumes_first", lambda resources: usual(resources)[::-1])


def gives_back_without_proof(patch):
    for module in (commands, runner):
        patch.setattr(module, "why_old_scheduler_would_destroy", lambda *arguments: "")


def acts_before_it_stores(patch):
    usual = Ledger.put_pod

    def put_pod(ledger, pod, *arguments, **more):
        usual(ledger, pod, *arguments, **more)
        if stage_of(pod) is AdoptionStage.BETWEEN:
            del ledger._writes[pod_path(pod.name)]

    patch.setattr(Ledger, "put_pod", put_pod)


def runs_its_once_task(patch):
    patch.setattr(first_time_work, "_first_time_tasks", lambda ledger, pod: {})


def runs_its_create_hook(patch):
    usual = runner.for_start_on_data
    patch.setattr(
        runner,
        "for_start_on_data",
        lambda *arguments: replace(usual(*arguments), pending_hook="create"),
    )
    patch.setattr(
        first_time_work,
        "_with_done",
        lambda pod, done: replace(pod, tasks_counted_as_done=dict(done)),
    )


def places_what_is_not_adopted(patch):
    usual = PlanCoordinator._decide

    def decide(coordinator, *arguments):
        with pytest.MonkeyPatch.context() as meanwhile:
            meanwhile.setattr(coordinator._ledger, "adoption", None)
            return usual(coordinator, *arguments)

    patch.setattr(PlanCoordinator, "_decide", decide)


def stops_the_next_while_one_is_down(patch):
    patch.setattr(Gate, "_why_budget_exceeded", lambda *arguments: "")


def hides_old_instances_from_clients(patch):
    patch.setattr(Pod, "server", Pod.task)


def leaves_the_app_scaled_down(patch):
    usual = runner.with_observed_tasks
    patch.setattr(
        runner, "with_observed_tasks", lambda *arguments: replace(usual(*arguments), owed=False)
    )


def overlooks_twins(patch):
    patch.setattr(runner, "find_twins", lambda *arguments: [])


def finishes_beside_a_twin(patch):
    usual = runner.AdoptionRunner._process_survey

    def take(self, record, asked, event, now):
        if record.finishing:
            self._update_twins, self.twins = lambda *arguments: None, ()
        return usual(self, record, asked, event, now)

    patch.setattr(runner.AdoptionRunner, "_process_survey", take)
    patch.setattr(commands, "why_twins_prevent_finish", lambda *arguments: None)


PLANTED = [
    (changes_the_role, "ROLE", ADOPT),
    (keeps_the_old_labels, "HARMED", ADOPT),
    (uses_the_old_label_key, "HARMED", ADOPT, "early-commons"),
    (uses_the_old_framework_id, "HARMED", ADOPT, "commons"),
    (trusts_the_master, "CONFIRMED", f"{ADOPT},10:relabelling/agent_freezes:900"),
    (
        *(relabels_the_volume_last, "HARMED"),
        f"{ADOPT},10:relabelled/kill:0,10:relabelled/old_removed:0",
    ),
    (gives_back_without_proof, "PROOF", f"{ADOPT},110:old_removed:0,150:undo:0"),
    (acts_before_it_stores, "STORED", ADOPT),
    (runs_its_once_task, "FIRST", ADOPT),
    (runs_its_create_hook, "FIRST", ADOPT),
    (places_what_is_not_adopted, "EMPTY", ADOPT),
    (stops_the_next_while_one_is_down, "TURN", "10:adopt_first:0,70:cut_long:2,80:adopt:0"),
    (hides_old_instances_from_clients, "COUNTED", "10:adopt_first:0,100:adopt:0"),
    (leaves_the_app_scaled_down, "UNDONE", "10:adopt_first:0,50:undo:0"),
    (overlooks_twins, "TWIN", "10:adopt_first:0,60:old_replaces:0,200:adopt:0", "commons"),
    (finishes_beside_a_twin, "TWIN", f"{ADOPT},120:old_replaces:0,160:finish:0"),
]
"""Each with the rule that it breaks, and the faults and the old scheduler that show that."""


@pytest.mark.parametrize("row", one_in(14, PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    assert_is_found(monkeypatch, story, *row)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
