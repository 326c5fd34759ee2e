"""The runner goes through all stages of a small project, and closes with the totals."""

import pytest

from tests.runner import ROOT, changes, stages
from tests.runner.__main__ import main

UNITS = """
import pytest

@pytest.fixture
def leaking():
    yield
    raise OSError

def test_good(): pass
def test_teardown(leaking): pass
def test_skipped(): pytest.skip()
@pytest.mark.slow
def test_slow(): pass
@pytest.mark.long
def test_long(): pass
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    for name, text in {
        "pytest.ini": "[pytest]\nmarkers =\n slow\n long",
        "conftest.py": "def pytest_addoption(parser): parser.addoption('--hypothesis-profile')",
        "tests/unit/test_units.py": UNITS,
        "tests/services/test_kafka.py": "def test_no_loss(): pass\ndef test_no_gap(): pass",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_ADDOPTS", "-p timeout")
    monkeypatch.setattr(changes, "seed", lambda _: "seed")
    monkeypatch.setattr(stages, "SIDE_BY_SIDE", ())
    monkeypatch.setattr(stages, "SLOW_CHECKS", {})
    return tmp_path


@pytest.mark.slow
def test_a_failed_stage_hides_no_other(project, monkeypatch, capfd):
    (project / "tests/unit/test_broken.py").write_text("import no_such_module")
    monkeypatch.setattr(stages, "CHECKS", {"bad": "echo why; false", "good": "echo noise"})
    assert main(["--all"]) == 1
    output = capfd.readouterr().out
    assert "FAILED\nwhy\n" in output
    assert "no_such_module" in output
    assert "noise" not in output
    assert "Left out, heavy (run `./test --long NAME`): kafka 1.\n" in output
    assert output.splitlines()[-1].startswith("3 passed, 3 failed, 1 skipped, 2 left out in ")


@pytest.mark.slow
def test_a_plain_run_takes_the_quick_tests_and_the_options_of_the_user(project, monkeypatch, capfd):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k 'not teardown'")
    monkeypatch.setattr(stages, "CHECKS", {})
    assert main([]) == 0
    assert "\n1 passed, 0 failed, 1 skipped, 4 left out in " in capfd.readouterr().out


def test_a_chosen_test_that_does_not_run_has_failed(project):
    tests = [f"tests/unit/test_units.py::test_{name}" for name in ("good", "gone")]
    assert stages.run(tests, ()) == {"passed": 1, "failed": 1}


def test_clusters_are_spread_among_the_others_and_short_files_come_last():
    files = ("cluster/a", "unit/a", "unit/b", "cluster/b", "unit/z/c", "unit/core/a")
    tests = [f"tests/{file}::{name}" for file in files for name in "ab"]
    assert stages.mixed(sorted(tests)) == tests
