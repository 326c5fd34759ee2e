"""What pod instances use, as the API and `holdfast top` tell it."""

import re
from collections.abc import Collection
from dataclasses import replace

from click.testing import CliRunner

from holdfast.mesos.agents import Usage
from holdfast_cli.main import main
from tests.unit.api.agents import ToldAgents, Used
from tests.unit.api.pictures import Source, pod, task, well
from tests.unit.api.serving import serving, single_app


def usage(agents: Collection[str], framework_id: str) -> Used:
    """One agent measures, the other one is silent."""
    assert (set(agents), framework_id) == ({"agent-1", "agent-2"}, "framework-1")
    used = {"executor-0": Usage(0.25, 100.4, {"volume-0": 500.0})}
    return used, {"agent-2": "agent http://agent-2 does not answer: no route"}


def test_each_instance_is_told_against_what_it_reserves() -> None:
    launched = {"executor_id": {"value": "executor-0"}}
    instances = {"etcd-0": replace(pod(0, task()), executor=launched), "etcd-1": pod(1)}
    app = single_app(Source(replace(well(), pods=instances)), agents=ToldAgents(usage=usage))
    with serving(app) as url:
        shown = CliRunner().invoke(main, ["--url", url, "top"])
    assert shown.exit_code == 0, shown.output
    _heading, first, second = shown.output.splitlines()
    measured = ["etcd-0", "0.25 of 0.5", "100 of 128 MB", "data 500 of 512 MB"]
    assert re.split("  +", first.strip()) == measured
    assert second.startswith("etcd-1  ? of 0.5")
    assert "data ? of 512 MB" in second
    assert "agent http://agent-2 does not answer: no route" in second


def test_where_agents_do_not_measure_volumes_their_executor_does() -> None:
    app = single_app(Source(well()), agents=ToldAgents())
    with serving(app) as url:
        shown = CliRunner().invoke(main, ["--url", url, "top"])
    assert "data 200 of 512 MB" in shown.output
