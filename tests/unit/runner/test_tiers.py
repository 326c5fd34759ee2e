"""Every test file has a tier, and the table of groups names what exists."""

import os

import pytest

from tests import collecting
from tests.runner import ROOT
from tests.runner.tiers import GROUPS, TABLE, group_of, seconds, tier_of
from tests.runner.turns import BUDGET_SECONDS

FILES = [os.path.relpath(path, ROOT) for path in collecting.files("**/test_*.py", ROOT / "tests")]


@pytest.mark.parametrize(
    ("file", "marks", "tier"),
    [
        ("unit/test_surface.py", [], "quick"),
        ("unit/test_surface.py", ["slow"], "always"),
        ("unit/test_stored_records.py", ["slow"], "always"),
        ("cluster/test_upgrades.py", ["slow"], "always"),
        ("cluster/test_demo.py", ["slow"], "always"),
        ("simulation/test_seeds.py", ["slow"], "always"),
        ("cluster/test_moves.py", ["slow"], "slow"),
        ("services/test_etcd.py", [], "heavy"),
        ("services/test_etcd.py", ["slow", "long"], "long"),
    ],
)
def test_folder_and_marks_decide_the_tier(file, marks, tier):
    assert tier_of(f"tests/{file}::test_it", marks) == tier


def test_every_file_always_runs_or_has_a_group_of_its_tier():
    for file in FILES:
        tier, group = tier_of(file, ["slow"]), group_of(file)
        assert tier == "always" or (group and group.tier == tier), f"add {file} to groups.toml"


def test_every_ready_made_service_has_a_group():
    folders = {path.parent.name for path in collecting.files("services/*/svc.yml", ROOT)}
    assert folders - {group.name for group in GROUPS} == {"hello-world"}


def test_the_table_names_what_exists():
    named = [each for group in GROUPS for each in group.tests]
    for row in (*named, *TABLE["always"], *TABLE["setup-seconds"], *TABLE["test-seconds"]):
        beginning, _, test = f"tests/{row}".partition("::")
        assert any(file.startswith(beginning) for file in FILES), row
        assert not test or f"def {test}" in (ROOT / beginning).read_text(), row
    for covered in {each for group in GROUPS for each in group.covers}:
        assert any(ROOT.glob(f"{covered}*")), covered


def test_every_test_fits_into_the_budget_of_its_tier():
    for test in (*FILES, *(f"tests/{row}" for row in TABLE["test-seconds"])):
        tier = tier_of(test, ["slow"])
        assert tier == "always" or seconds([test]) <= BUDGET_SECONDS[tier], test
