"""`holdfast orphans`: shows what no record explains, and frees only what is typed twice."""

from collections.abc import Iterator
from dataclasses import replace

import pytest
from click.testing import CliRunner, Result

from holdfast.mesos.inventory import parse_state
from holdfast_cli.main import main
from tests.unit.api.pictures import Source, well
from tests.unit.api.serving import app_of, serving
from tests.unit.api.test_api_orphans import STATE, kept

NAME = "r-old/cpus@agent-7"
FOREIGN = "v-foreign"


@pytest.fixture(scope="module")
def served() -> Iterator[tuple[Source, str]]:
    source = Source(
        replace(
            well(),
            quarantined={
                NAME: kept(NAME, "cpus"),
                FOREIGN: kept(FOREIGN, "volume", "f-other"),
            },
        )
    )
    app = app_of(source, ask_master=lambda roles: parse_state(STATE, frozenset(roles)))
    with serving(app) as url:
        yield source, url


def run(served: tuple[Source, str], *arguments: str, typed: str = "") -> Result:
    served[0].commands.clear()
    return CliRunner().invoke(main, ["--url", served[1], "orphans", *arguments], input=typed)


def test_what_the_records_explain_is_shown_when_asked_for(served: tuple[Source, str]) -> None:
    some, everything = run(served), run(served, "--all")
    assert some.exit_code == everything.exit_code == 0
    assert NAME in some.stdout
    assert "explained" not in some.stdout
    assert "explained" in everything.stdout
    assert "host-8" in some.stderr
    assert not served[0].commands


def test_the_name_is_typed_again(served: tuple[Source, str]) -> None:
    assert run(served, "--apply", NAME, typed=f"{NAME[:-1]}\n").exit_code == 1
    assert not served[0].commands
    assert run(served, "--apply", NAME, typed=f"{NAME}\n").exit_code == 0
    assert [given.target for given in served[0].commands] == [NAME]


@pytest.mark.parametrize("more", [["--yes-destroy", "lost"], ["--json"]])
def test_scripts_name_it_twice(served: tuple[Source, str], more: list[str]) -> None:
    assert run(served, "--apply", NAME, *more).exit_code == 2
    assert not served[0].commands
    assert run(served, "--apply", NAME, "--yes-destroy", NAME, "--json").exit_code == 0
    assert [given.target for given in served[0].commands] == [NAME]


def test_a_dry_run_frees_nothing(served):
    both = "--free", NAME, "--confirm", NAME
    assert ("is freed" in run(served, *both, "--dry-run").stdout, served[0].commands) == (True, [])
    assert (run(served, *both).exit_code, len(served[0].commands)) == (0, 1)


def test_what_is_foreign_is_freed_only_with_its_owner(served: tuple[Source, str]) -> None:
    both = ("--apply", FOREIGN, "--yes-destroy", FOREIGN)
    refused = run(served, *both)
    assert refused.exit_code != 0
    assert "`--owner f-other`" in refused.output
    assert run(served, *both, "--owner", "somebody").exit_code != 0
    assert run(served, "--apply", NAME, "--yes-destroy", NAME, "--owner", "f-other").exit_code != 0
    assert not served[0].commands
    named = ("--apply", FOREIGN, "--owner", "f-other")
    assert run(served, *named, typed=f"{FOREIGN}\n").exit_code == 0
    assert [given.owner for given in served[0].commands] == ["f-other"]
