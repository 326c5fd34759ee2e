"""The command line where no cluster runs."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from holdfast import ready_made
from holdfast.core.placement.evaluate import required_amounts
from holdfast.core.placement.owner import DEFAULT_EXECUTOR_SHARE
from holdfast.service.load import load
from holdfast_playground.cluster import Cluster
from holdfast_playground.commands import _print_table, default_directory, playground
from holdfast_playground.spec import DEFAULT_RESOURCES
from tests.sampling import sample
from tests.unit.containing import containing


@pytest.mark.parametrize(
    "arguments",
    [
        ["status"],
        ["agent", "kill", "1"],
        ["agent", "start", "1"],
        ["agent", "cut", "1"],
        ["master", "kill"],
        ["master", "start"],
        ["zookeeper", "pause"],
    ],
)
def test_without_a_cluster_it_says_how_to_start_one(tmp_path: Path, arguments: list[str]) -> None:
    result = CliRunner().invoke(playground, ["--directory", str(tmp_path), *arguments])
    assert result.exit_code == 1
    assert f"No playground was started in {tmp_path}" in result.output
    assert "holdfast playground" in result.output


def test_down_may_be_repeated(tmp_path: Path) -> None:
    result = CliRunner().invoke(playground, ["--directory", str(tmp_path / "x"), "down"])
    assert (result.exit_code, result.output) == (0, containing("playground"))


def test_impossible_settings_are_refused_before_anything_starts(tmp_path: Path) -> None:
    arguments = ["--directory", str(tmp_path), "up", "--zones", "a,,b"]
    result = CliRunner().invoke(playground, arguments)
    assert result.exit_code == 1
    assert "zones" in result.output
    assert list(tmp_path.iterdir()) == []


def test_a_directory_with_other_files_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "logs").mkdir()
    mine = [tmp_path / "images", tmp_path / "logs" / "app.log"]
    for path in mine:
        path.write_text("mine")
    cli = CliRunner()

    down = cli.invoke(playground, ["--directory", str(tmp_path), "down"])
    up = cli.invoke(playground, ["--directory", str(tmp_path), "up"])

    assert (down.exit_code, up.exit_code) == (0, 1)
    assert "new directory" in up.output
    assert all(path.read_text() == "mine" for path in mine)
    assert not Cluster.create(tmp_path).layout.state_file.exists()


def test_root_s_playground_is_open_to_tasks_of_other_users(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    monkeypatch.setenv("HOME", "/home/ann")
    monkeypatch.setattr("os.geteuid", lambda: 0)
    assert default_directory() == Path("/var/lib/holdfast/playground")
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    assert default_directory() == Path("/home/ann/.local/state/holdfast/playground")


def test_status_is_whole_in_a_pipe(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    address, id_ = "127.131.11.11:5051", "8ddca547-12e5-4c39-9ed8-d717d5f5f128-S0"
    agent = {"name": "agent-1", "address": address, "zone": "a-rather-long-zone", "pid": 4194303}
    _print_table(
        {
            **{"master_url": "http://127.131.11.1:5050", "launcher": "posix", "masters": []},
            "mesos_version": "1.11.0",
            "zookeeper": {"address": "127.131.11.1:2181", "state": "running"},
            "agents": [{**agent, "state": "running", "id": id_}],
        }
    )
    (line,) = (line for line in capsys.readouterr().out.splitlines() if "agent-1" in line)
    assert address in line
    assert id_ in line


@pytest.mark.parametrize("name", sample(ready_made.names()))
def test_each_ready_made_service_fits_on_agents_with_the_default_resources(name: str) -> None:
    pairs = (each.strip().split(":") for each in DEFAULT_RESOURCES.split(";"))
    offered = {resource: value for resource, value in pairs if resource != "ports"}
    spec = load(ready_made.SERVICES / name / "svc.yml", {"FRAMEWORK_ZOOKEEPER": "zk1:2181"})
    for pod in spec.pods:
        cpus, memory_mb, _ = required_amounts(pod, DEFAULT_EXECUTOR_SHARE)
        needed = {
            "cpus": cpus,
            "mem": memory_mb,
            "disk": sum(volume.size_mb for volume in pod.volumes),
        }
        assert all(needed[resource] <= float(offered[resource]) for resource in needed), needed
