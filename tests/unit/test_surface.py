"""Programs that were written against a release keep working. tests/surface collects the facts."""

import re

import pytest

from tests import collecting
from tests.releases.install import PRESENT, installed
from tests.releases.table import LATEST, ONE_OF_EACH_FORMAT, RELEASES
from tests.surface.allowed import ALLOWED
from tests.surface.collect import KINDS, ROOT, surface
from tests.surface.facts import broken, frozen


@pytest.mark.timeout(900)
def test_all_that_a_release_offered_is_still_there():
    """One test for all releases: collecting is what takes the time."""
    released, problems = frozen(), []
    of_any = broken(set().union(*released.values()), surface(PRESENT))
    for version, facts in released.items():
        gone = {fact: of_any[fact] for fact in facts if fact in of_any}
        allowed = [each for each in ALLOWED if each.release == version]
        problems += [
            f"{version} had: {fact}" + "".join(f"\n      now: {other}" for other in instead)
            for fact, instead in gone.items()
            if not any(each.covers(fact) for each in allowed)
        ]
        problems += [
            f"remove from tests/surface/allowed.py, as it matches nothing: {pattern}"
            for each in allowed
            for pattern in each.patterns
            if not any(re.match(pattern, fact) for fact in gone)
        ]
    if problems:
        pytest.fail("\n".join(problems), pytrace=False)


def test_each_release_is_frozen_with_every_kind_of_fact():
    released = frozen()
    assert {release.version for release in RELEASES} <= released.keys()
    assert {each.release for each in ALLOWED} <= released.keys()
    for version, facts in released.items():
        assert {fact.split()[0] for fact in facts} == set(KINDS), version


def test_the_manual_names_each_allowed_difference():
    page = (ROOT / "docs" / "install/upgrade-notes.md").read_text()
    section = page.partition("## What to change in your programs")[2]
    rows = "\n".join(collecting.matches(r"(?m)^\|.*", section))
    assert [each.in_docs for each in ALLOWED if each.in_docs not in rows] == []


@pytest.mark.parametrize(
    ("released", "present", "is_broken"),
    [
        ("option a --yes", ["option a --yes", "option a --no"], False),
        ("option a --yes", ["option a --yes VALUE"], True),
        ("default a --port = 1", ["default a --port = 2"], True),
        ("requires a <= --one --two", ["requires a <= --one"], False),
        ("requires a <=", ["requires a <= --one"], True),
        ("route .key <= string", ["route .key <= null string"], True),
        ("answer a: .key null", ["answer a: .key string"], False),
        ("answer a: .key null", ["answer a: .other null"], True),
        ("answer a: .key string", ["answer a: .key null"], True),
        ("answer a: .executors.0.1.0 number", ["answer a: .executors.0.2.0 number"], False),
        ("answer a: .executors.0.1.0 number", [], True),
        ("route .key <= string", ["route .other <= string"], True),
    ],
)
def test_what_counts_as_a_break(released, present, is_broken):
    assert list(broken([released], present)) == [released] * is_broken


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "release",
    [*(pytest.param(each, marks=pytest.mark.long) for each in ONE_OF_EACH_FORMAT[:-1]), LATEST],
    ids=str,
)
def test_command_line_and_scheduler_can_be_upgraded_in_any_order(release):
    """A traceback of the command line fails the collection."""
    old = installed(release)
    needs_both = re.compile(r"holdfast (plan preview|update start|recover --yes|service update)")
    watch = "holdfast pod restart late-0 --watch"  # 0.1.0 waits for a phase to vanish
    for command_line, schedulers in ((old, PRESENT), (PRESENT, old)):
        codes = [fact for fact in frozen()[release.version] if fact.startswith("exit ")]
        if (release.version, command_line) == ("0.1.0", old):
            codes = [fact for fact in codes if watch not in fact]
        changed = broken(codes, surface(command_line, schedulers))
        allowed = [each for each in ALLOWED if each.release == release.version]
        assert [
            (fact, instead)
            for fact, instead in changed.items()
            if not (needs_both.search(fact) or any(each.covers(fact) for each in allowed))
        ] == []
