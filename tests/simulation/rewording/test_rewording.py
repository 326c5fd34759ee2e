"""With every message reworded, stored records lead to the same decisions."""

import ast
import functools
import json
import subprocess
import sys
from pathlib import Path

import pytest

import holdfast
from holdfast.core.records import causes
from holdfast.core.records.pods import Pod
from holdfast.upgrade import format2
from tests.collecting import files, some
from tests.old_labels import old_labels
from tests.releases.captured import captures
from tests.simulation.rewording.format2_writer import as_format_2, without_later_keys
from tests.simulation.rewording.frozen import decide
from tests.simulation.rewording.simulated import DRAINED, simulate
from tests.simulation.rewording.words import PACKAGES, reword_records, sentences

SCENARIOS = (DRAINED, "3", "4", "5", "40", "3 cassandra", "2 backed up", "3 backed up")
CAPTURES = [str(capture) for capture in captures()]


@functools.cache
def plain(name):
    outcome = simulate(name, dict)
    assert not outcome["violations"]
    return outcome


def reworded(how, names):
    command = [sys.executable, "-m", "tests.simulation.rewording", how, *names]
    root = Path(__file__).parents[3]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout)
    assert causes.DRAINED.text in found["reworded"]
    assert len(found["reworded"]) > 500
    return found["outcomes"]


def by_way_of_format_2(records):
    return format2.to_format_3(as_format_2(records))


@pytest.mark.slow
def test_a_reworded_scheduler_makes_the_same_calls_in_the_simulation():
    for name, outcome in reworded("simulate", SCENARIOS).items():
        assert outcome["calls"] == plain(name)["calls"], name
    met = {code for name in SCENARIOS for code in plain(name)["codes"]}
    assert met >= {"drained", "from_backup", "volume_grows", "operator_replace"}


@pytest.mark.slow
def test_a_reworded_scheduler_decides_the_same_on_what_releases_stored():
    for name, outcome in reworded("decide", CAPTURES).items():
        assert outcome == decide(name, dict), name
        assert len(outcome["drained"]) == 1, f"{name}: the policy waits for the drained agent"


@pytest.mark.parametrize(
    "name", [DRAINED, *(pytest.param(name, marks=pytest.mark.slow) for name in SCENARIOS[1:])]
)
@pytest.mark.slow
def test_records_that_are_converted_from_format_2_at_each_restart(name):
    with old_labels():
        outcome = simulate(name, by_way_of_format_2)
        expected = simulate(name, without_later_keys)
    assert (outcome["violations"], outcome["calls"]) == ([], expected["calls"])


def volumes_made(outcome):
    return sum('"CREATE"' in call for call in outcome["calls"])


@pytest.mark.slow
def test_a_drained_instance_keeps_its_volume_with_reworded_records():
    assert simulate(DRAINED, reword_records)["calls"] == plain(DRAINED)["calls"]
    assert "drained" in plain(DRAINED)["codes"]


# -- planted bugs ---------------------------------------------------------------------------------


def drained_by_its_words(pod):
    return any(task.message.text == causes.DRAINED.text for task in pod.tasks)


@pytest.mark.slow
def test_a_decision_by_the_words_of_a_message_is_found(monkeypatch):
    right, capture = plain(DRAINED), CAPTURES[0]
    monkeypatch.setattr(Pod, "drained", property(drained_by_its_words))
    assert simulate(DRAINED, dict)["calls"] == right["calls"], "only rewording shows it"
    assert volumes_made(simulate(DRAINED, reword_records)) > volumes_made(right)
    assert decide(capture, dict)["drained"]
    assert not decide(capture, reword_records)["drained"]


@pytest.mark.slow
def test_a_conversion_that_does_not_know_a_sentence_is_found(monkeypatch):
    right = plain(DRAINED)
    monkeypatch.setattr(format2, "_MESSAGES", ())
    assert volumes_made(simulate(DRAINED, by_way_of_format_2)) > volumes_made(right)


# -- the source, also where no scenario gets ------------------------------------------------------

SEARCHES = {"startswith", "endswith", "search", "match", "fullmatch", "findall", "find", "index"}
SEARCHES |= {"count", "split", "partition", "rpartition"}


def constants(tree):
    """Return the names of a module's constants that have a sentence, or a Cause."""
    assignments = (node for node in tree.body if isinstance(node, ast.Assign))
    return {ast.unparse(node.targets[0]) for node in assignments if any(sentences(node))}


def comparisons(tree, constants_of):
    """Yield where a module compares or searches with a sentence. `constants_of` is by module."""
    names = constants(tree) | {
        alias.asname or alias.name
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.name in constants_of.get(node.module, ())
    }
    for node in ast.walk(tree):
        if isinstance(node, ast.Compare) and not isinstance(node.ops[0], ast.Is | ast.IsNot):
            parts = [node.left, *node.comparators]
        elif isinstance(node, ast.Call) and getattr(node.func, "attr", "") in SEARCHES:
            parts = [node.func.value, *node.args]
        else:
            continue
        used = {literal.value for part in parts for literal in sentences(part)}
        used |= names & {getattr(each, "id", "") for part in parts for each in ast.walk(part)}
        if used:
            yield f"line {node.lineno}: {ast.unparse(node)}"


@pytest.mark.slow
def test_no_module_compares_with_a_sentence():
    root = Path(holdfast.__file__).parent
    trees = {
        ".".join(path.relative_to(root.parent).with_suffix("").parts): ast.parse(path.read_text())
        for path in files("**/*.py", *(root / package for package in (*PACKAGES, "api")))
    }
    constants_of = {module: constants(tree) for module, tree in trees.items()}
    some((names for names in constants_of.values() if names), "constants with sentences")
    found = [
        f"{module}, {where}"
        for module, tree in trees.items()
        for where in comparisons(tree, constants_of)
    ]
    assert not found, "compare a code of causes.py, or add what is no message to NOT_MESSAGES"


@pytest.mark.parametrize(
    "source",
    [
        "from causes import DRAINED\nfound = task.message == DRAINED",
        "GROWS = 'its volume'\nfound = pod.restart.startswith(GROWS)",
        "found = f'volume {path} is full' in failed.text",
    ],
)
def test_a_comparison_with_a_sentence_is_found(source):
    assert list(comparisons(ast.parse(source), {"causes": {"DRAINED"}}))
