"""The rule on duplicates is broken on purpose, in one way at a time, and the judge must find it."""

from pathlib import Path

import pytest

from holdfast.core.offers import duplicates
from tests.sampling import sample
from tests.simulation.parts.clones.stories import story


def takes_any_host_for_the_recorded_one(patch):
    patch.setattr(duplicates, "is_same_host", lambda recorded, other: True)


def compares_only_host_names(patch):
    patch.setattr(duplicates, "is_same_host", lambda one, other: one.hostname == other.hostname)


def overlooks_retired_volumes(patch):
    record_of = duplicates.DuplicateTracker._original_of

    def unless_retired(self, resource):
        is_retired = resource.labels.get("resource_id") in self._ledger.index.retired_by_resource
        return None if is_retired else record_of(self, resource)

    patch.setattr(duplicates.DuplicateTracker, "_original_of", unless_retired)


def replaces_despite_a_duplicate(patch):
    patch.setattr(duplicates.DuplicateTracker, "advice_by_instance", lambda self: {})


PLANTED = [
    (takes_any_host_for_the_recorded_one, "CLONE", "70:clone:0,80:original_off:901"),
    (compares_only_host_names, "CLONE", "70:clone_with_its_name:0,80:original_off:901"),
    (overlooks_retired_volumes, "CLONE", "70:clone:0,80:pod_replace:0,120:destroy:1"),
    (replaces_despite_a_duplicate, "DUPLICATE", "70:clone:0,150:gone_while_cut:0"),
]
"""Each with the rule that it breaks, and the faults that show that."""


@pytest.mark.parametrize("row", sample(PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    plant, rule, faults = row
    assert not story(faults, 200.0).judge.violations
    plant(monkeypatch)
    broken = story(faults, 200.0)
    found = broken.judge.violations
    assert any(text.startswith(f"{rule}:") for text in found), "\n".join(broken.trace)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, _ in PLANTED]
    assert "\n".join(rows) in page
