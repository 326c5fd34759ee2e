"""The only copy of some data, on an agent that is out of reach for a moment: given up by name,
and had back."""

import subprocess
import sys
from collections.abc import Iterator

import pytest
import requests

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.data_service import (
    Place,
    assert_nothing_is_lost,
    definition,
    place,
    volume_states,
    wait_started,
)
from tests.cluster.running_service import Scheduler, wait_until


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scheduler]:
    folder = tmp_path_factory.mktemp("only-copy")
    svc_yml = folder / "svc.yml"
    svc_yml.write_text(definition(count=1))
    with (
        running(folder / "cluster", ClusterSpec(agents=2)) as cluster,
        Scheduler(cluster, svc_yml, folder).start() as scheduler,
    ):
        scheduler.wait_well()
        yield scheduler


def holdfast(service: Scheduler, *arguments: str, typed: str = "") -> tuple[int, str]:
    """The exit code of the command line, and all it said."""
    command = [sys.executable, "-m", "holdfast_cli.main", "--url", service.url, *arguments]
    done = subprocess.run(
        command, input=typed, capture_output=True, text=True, check=False, timeout=90
    )
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def out_of_reach(service: Scheduler, name: str) -> Place:
    """Its agent hangs, until Mesos says so; the task runs on."""
    where = place(service, name)
    service.cluster.agent_stop(where.agent)
    wait_until(
        "Mesos gives the agent up",
        lambda: service.instances()[name]["state"] == "unreachable",
        seconds=120,
    )
    return where


@pytest.mark.slow
def test_one_letter_gives_nothing_up_and_a_name_can_be_undone(service: Scheduler) -> None:
    where = out_of_reach(service, "node-0")
    code, said = holdfast(service, "recover", typed="y\ny\n")
    assert (code, "node-0 starts with an EMPTY volume" in said) == (1, True), said
    assert "is unreachable" in said
    assert holdfast(service, "recover", "--yes")[0] == 5
    for path, status in (
        ("recover", 409),
        ("pod/node-0/replace?message=true", 200),
    ):  # both of other clients
        url, body = f"{service.url}/v1/{path}", ["pod replace node-0"]
        answer = requests.post(url, json=body, timeout=30)
        assert (answer.status_code, "empty=node-0" in answer.json()["message"]) == (status, True)
    assert "if its agent is not back by then" in answer.json()["message"]
    assert place(service, "node-0") == where

    code, said = holdfast(service, "recover", typed="node-0\n")
    assert (code, f"`holdfast volumes restore {where.volume}`" in said) == (0, True), said
    wait_until(
        "it has started with an EMPTY volume",
        lambda: service.is_well() and place(service, "node-0").starts,
        seconds=90,
    )
    newer = place(service, "node-0")
    code, said = holdfast(service, "volumes", "restore", where.volume, "--yes")
    assert (code, "Nothing was changed" in said) == (5, True), said
    assert place(service, "node-0") == newer

    service.cluster.agent_continue(where.agent)
    service.cluster.wait_for_agents([where.agent])

    def restored() -> bool:  # once its former task has ended
        return holdfast(service, "volumes", "restore", where.volume, "--yes")[0] == 0

    wait_until("it is given back", restored, seconds=90)
    service.end()  # whatever becomes of the scheduler
    service.start()
    now = wait_started(service, "node-0", where)
    assert now.agent == where.agent
    assert volume_states(service)[newer.volume]["state"] == "retired"
    assert_nothing_is_lost(service, where, newer)


@pytest.mark.slow
def test_a_replacement_is_undone_while_the_agent_is_still_away(service: Scheduler) -> None:
    where = out_of_reach(service, "node-0")
    other = next(a.number for a in service.cluster.agents if a.number != where.agent)
    service.cluster.agent_kill(other)  # so that there is no place for another instance
    assert holdfast(service, "pod", "replace", "node-0", "--yes-empty", "node-0")[0] == 0
    assert holdfast(service, "volumes", "restore", where.volume, "--yes")[0] == 0
    service.cluster.agent_continue(where.agent)
    service.cluster.wait_for_agents([where.agent])
    service.wait_well(90)
    service.cluster.agent_start(other)
    service.cluster.wait_for_agents([other])
    assert place(service, "node-0").volume == where.volume
