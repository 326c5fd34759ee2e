"""`holdfast maintenance`: what it prints, its exit codes, and orders that insist."""

from dataclasses import replace

import pytest

from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.maintenance import Cordon, InverseOfferAnswer, MaintenanceWindow
from holdfast.core.roles.status import RoleStatus
from holdfast.core.view import MaintenanceState
from holdfast.service.disruption_model import DisruptionCheck
from tests.commands import command_for
from tests.unit.api.pictures import NOW, SERVICE, Source, drained, well
from tests.unit.cli.conftest import Run

DRAINS = "Draining an agent in Mesos stops its tasks immediately"


def closed(source: Source, *down: str) -> None:
    window = MaintenanceWindow("agent-2", NOW, None)
    answers = {"agent-2": InverseOfferAnswer(window, "host-2", "too many")}
    cordons = {"host-1": Cordon("host-1", NOW)}
    source.view = replace(
        well(), maintenance=MaintenanceState(cordons, answers, dict.fromkeys(down, False))
    )


def test_hosts_in_maintenance_are_shown(run: Run, source: Source) -> None:
    assert run("maintenance", "show").stdout == "No host is in maintenance.\n"
    closed(source)
    shown = run("maintenance", "show").stdout
    lines = [line.split() for line in shown.splitlines()]
    assert ["host-1", "still", "running:", "etcd-0", "etcd-0"] in lines
    assert ["host-2", "no", "too", "many"] in lines
    assert "DRAINED" not in shown


def test_hosts_that_mesos_drained_are_shown_with_who_waits_there(run: Run, source: Source) -> None:
    source.view = drained("etcd-0")
    lines = run("maintenance", "show").stdout.splitlines()
    assert lines[0].split("  ")[0] == "HOST THAT MESOS DRAINED"
    assert lines[1].split() == ["host-1", "etcd-0"]


def test_the_check_tells_scripts_by_its_exit_code(run: Run, source: Source) -> None:
    safe = run("maintenance", "check", "host-1", "elsewhere")
    assert (safe.exit_code, safe.stderr) == (0, "")
    assert "Nothing of this service is on elsewhere. `holdfast agents`" in safe.stdout
    assert "Would go down: etcd-0\nSafe: you can take down host-1 now." in safe.stdout
    assert DRAINS in safe.stdout
    both = run("maintenance", "check", "host-1", "host-2")
    assert both.exit_code == 1
    assert DRAINS in both.stdout
    assert "Not safe: at most 1 of etcd may be down" in both.stdout
    assert "holdfast maintenance plan host-1 host-2" in both.stdout
    closed(source, "etcd-2")
    late = run("maintenance", "check", "host-1")
    assert late.exit_code == 1
    assert "Already down: etcd-2" in late.stdout
    assert run("maintenance", "check", "host-1", "--json").exit_code == 1


def test_the_check_says_when_the_service_would_be_down(run, source):
    assert run("maintenance", "check", "host-1", "--no-downtime").exit_code == 0
    source.view = replace(well(), endpoint_roles={"primary": RoleStatus("etcd-0")})
    assert "Note: etcd-0 leads primary" in run("maintenance", "check", "host-1").stdout
    source.view = replace(
        well(), service=replace(SERVICE, pods=(replace(SERVICE.pods[0], count=1),))
    )
    alone = run("maintenance", "check", "host-1")
    assert "The service would be DOWN: etcd-0 is the only instance of etcd.\n" in alone.stdout
    assert (alone.exit_code, "Safe" in alone.stdout) == (0, False)
    assert run("maintenance", "check", "host-1", "--no-downtime").exit_code == 1


def test_where_nothing_is_there_is_nothing_to_be_safe(run: Run) -> None:
    for more in ((), ("--json",)):
        result = run("maintenance", "check", "nosuchhost", *more)
        assert result.exit_code == 4
        assert "Safe" not in result.stdout


def test_nothing_is_safe_beside_a_misspelt_host(run, monkeypatch):
    async def misspelt(_context, _hosts):
        return {"host-22": "There is no host 'host-22'."}

    monkeypatch.setattr("holdfast.api.routes.maintenance.misspelt", misspelt)
    result = run("maintenance", "check", "host-1", "host-22")
    assert (result.exit_code, "Safe" in result.stdout) == (4, False)
    assert result.stdout.startswith("There is no host 'host-22'.")
    assert "host-22 is in no batch" in run("maintenance", "plan", "host-1", "host-22").stdout


def test_a_disruption_check_that_was_not_asked_is_told(run: Run, source: Source) -> None:
    pods = [replace(p, disruption_check=DisruptionCheck(command="ok")) for p in SERVICE.pods]
    source.view = replace(well(), service=replace(SERVICE, pods=tuple(pods)))
    result = run("maintenance", "check", "host-1")
    assert result.exit_code == 0
    assert "Not run: the disruption check of etcd-0\n" in result.stdout
    assert "Safe" not in result.stdout
    assert "Type `holdfast maintenance start HOST`, which asks it" in result.stdout
    assert "Not run" not in run("maintenance", "check", "nosuchhost").stdout


def test_nothing_is_called_safe_while_no_instance_is_ready(run, source):
    source.view = replace(
        well(), maintenance=MaintenanceState(unready={"etcd-0", "etcd-1", "etcd-2"})
    )
    told = run("maintenance", "check", "host-1").stdout
    assert "No longer ready: etcd-1, etcd-2." in told
    assert "Safe" not in told


def test_the_plan_names_batches(run: Run, source: Source) -> None:
    closed(source, "etcd-2")
    lines = run("maintenance", "plan", "host-1", "host-2").stdout.splitlines()
    assert lines[0].startswith("Begin when etcd-2 is up and has stayed ready for min-ready-secs.")
    assert [line.split() for line in lines[2:4]] == [
        ["1", "host-1", "etcd-0"],
        ["2", "host-2", "etcd-1"],
    ]


@pytest.mark.parametrize(
    ("word", "verb"),
    [("start", CommandVerb.MAINTENANCE_START), ("end", CommandVerb.MAINTENANCE_END)],
)
def test_a_host_is_closed_and_opened(
    run: Run, source: Source, word: str, verb: CommandVerb
) -> None:
    assert run("maintenance", word, "host-1").exit_code == 0
    assert source.commands == [command_for(verb, "host-1")]


@pytest.mark.parametrize(
    ("arguments", "verb"),
    [(("restart",), CommandVerb.POD_RESTART), (("replace", "--yes"), CommandVerb.POD_REPLACE)],
)
def test_force_insists(
    run: Run, source: Source, arguments: tuple[str, ...], verb: CommandVerb
) -> None:
    assert run("pod", *arguments, "etcd-0", "--force").exit_code == 0
    assert source.commands == [command_for(verb, "etcd-0", force=True)]
