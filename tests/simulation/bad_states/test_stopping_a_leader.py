"""A command that stops a leader without a switchover says so first."""

import pytest

from holdfast_cli.display import output
from tests.simulation.bad_states.of_instances import WITH_ROLE

WARNING = "db-0 leads primary. If its server stops without a switchover"


def printed(result):
    return " ".join(result.output.split())


@pytest.mark.parametrize("verb", ["restart", "pause", "replace"])
def test_a_person_is_asked_and_a_script_is_warned(stage, operator, verb):
    stage.install(**WITH_ROLE)
    server, command = stage.task(), f"holdfast pod {verb} db-0"
    assert WARNING in printed(operator.run(f"{command} --dry-run"))
    assert "switchover" not in printed(operator.run(f"holdfast pod {verb} db-1 --dry-run"))
    stage.patch.setattr(output, "is_at_terminal", lambda: True)
    assert WARNING in printed(operator.run(command, "n"))
    stage.wait(20.0)
    assert server.alive
    assert WARNING in printed(operator.run(f"{command} --confirm db-0", "n"))
    stage.until(lambda: not server.alive)


@pytest.mark.parametrize("verb", ["restart", "pause"])
def test_a_script_is_not_asked(stage, operator, verb):
    stage.install(**WITH_ROLE)
    server = stage.task()
    operator.type(f"holdfast pod {verb} db-0", "n")
    stage.until(lambda: not server.alive)


def test_a_single_instance_has_nobody_to_hand_over_to(stage, operator):
    stage.install(pod={"count": 1}, **WITH_ROLE)
    assert "switchover" not in printed(operator.run("holdfast pod restart db-0"))
