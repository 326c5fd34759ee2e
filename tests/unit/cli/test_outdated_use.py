"""The use of a volume is shown with its age once it is outdated."""

from dataclasses import replace

import pytest
from click.testing import CliRunner
from immutables import Map

from holdfast.core.evidence.service_evidence import Evidence
from holdfast.core.evidence.volumes import VolumeMeasurement
from holdfast.mesos.messages import TaskState
from holdfast_cli.client import clock
from holdfast_cli.main import main
from tests.unit.api.agents import ListedAgents, listed
from tests.unit.api.pictures import Source, all_well, pod, task
from tests.unit.api.serving import serving, single_app


@pytest.mark.parametrize(
    ("seconds", "state", "age"),
    [
        (90, TaskState.RUNNING, None),
        (600, TaskState.RUNNING, "(10 min ago)"),
        (40, TaskState.UNREACHABLE, "(40 s ago)"),
    ],
)
def test_each_command_shows_the_age(monkeypatch, seconds, state, age):
    view = all_well()
    evidence = Evidence(
        volumes=Map({"volume-0": VolumeMeasurement(counted_at=view.taken_at - seconds)})
    )
    view = replace(view, evidence=evidence, pods={**view.pods, "etcd-0": pod(0, task(state))})
    monkeypatch.setattr(clock, "now", lambda: view.taken_at)
    uses = {
        "status": "39% of 512 MB",
        "top": "200 of 512 MB",
        "volumes list": "200 MB (39%)",
        "agents host-1": "200 MB of 512 MB used",
    }
    with serving(single_app(Source(view), agents=ListedAgents(listed(1)))) as url:
        for command, use in uses.items():
            shown = CliRunner().invoke(main, ["--url", url, *command.split()]).stdout
            (line,) = (each for each in shown.splitlines() if use in each)
            if command == "status":  # its table has no space for the age
                assert (f"{use}*" in line) == bool(age)
                assert not age or f"* last measured up to {age.strip('()')}" in shown
            else:
                assert age in line if age else " ago)" not in line, command
