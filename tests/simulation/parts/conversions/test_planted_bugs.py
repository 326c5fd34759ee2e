"""The scheduler is broken on purpose, in one way at a time, and the judges must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.core.records import kept_volume_kind
from holdfast.core.replicated import changes, runner
from holdfast.core.volumes import give_back
from tests.simulation.parts.conversions.stories import CONVERT, story
from tests.simulation.parts.moves.stories import assert_is_found, one_in
from tests.simulation.parts.moves.test_planted_bugs import switches_without_equal_digests
from tests.simulation.stamps import Stamps


def takes_the_kind_of_svc_yml(patch):
    patch.setattr(kept_volume_kind, "with_present_volume_kind", lambda spec, pod, known: spec)


def leaves_the_half_copy(patch):
    patch.setattr(changes, "marked_if_abandoned", lambda ledger, volume: volume)


def destroys_the_source(patch):
    def brought_up_to_date(ledger, volume, now):
        volume = changes.refreshed_record(ledger, volume, now)
        return replace(volume, destroy=True) if volume.left and volume.used else volume

    patch.setattr(runner, "refreshed_record", brought_up_to_date)


def starts_on_the_half_copy(patch):
    patch.setattr(give_back, "_require_usable", lambda ledger, former: None)


def ignores_a_later_image(patch):
    patch.setattr(runner, "why_newest_data_may_be_elsewhere", lambda ledger, name, spec: None)


PLANTED = [
    (takes_the_kind_of_svc_yml, "KIND", "35:other_storage:0,45:task_crash:0", "single"),
    (switches_without_equal_digests, "WRITES", f"20:corrupted:0,{CONVERT}", "single"),
    (leaves_the_half_copy, "LEFT", f"20:copying/pod_move_cancel:0,{CONVERT}", "single"),
    (destroys_the_source, "KEPT", CONVERT, "replicated"),
    (starts_on_the_half_copy, "HALF", f"20:copying/restore_half_image:0,{CONVERT}", "single"),
    (ignores_a_later_image, "WRITES", f"{CONVERT},37:old_records:3", "single"),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""


@pytest.mark.parametrize("row", one_in(6, PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    monkeypatch.setattr(Stamps, "has_attributes", False)  # stamps are a second guard
    assert_is_found(monkeypatch, story, *row)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
