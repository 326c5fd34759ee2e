"""What Marathon sees of an app. The tests pass with Mesos' command executor and with its stand-in.

They use the real one if HOLDFAST_PLAYGROUND_MESOS_PROGRAMS is set.
"""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from holdfast_playground.cluster import Cluster, ClusterSpec, running
from tests.cluster.running_service import wait_until
from tests.packaging.marathon import TERMINAL, Marathon, Task

pytestmark = pytest.mark.slow

STARTED = [{"state": "TASK_STARTING"}, {"state": "TASK_RUNNING"}]
KILLING = {"state": "TASK_KILLING"}
CHECKED = {"state": "TASK_RUNNING", "reason": "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(tmp_path_factory.mktemp("cluster"), ClusterSpec(agents=1)) as cluster:
        yield cluster


@pytest.fixture
def marathon(cluster: Cluster) -> Iterator[Marathon]:
    with Marathon(cluster) as marathon:
        yield marathon


def launch(marathon: Marathon, cmd: str, **more: Any) -> Task:
    app = {"id": "/app", "cmd": cmd, "cpus": 0.1, "mem": 64, "user": "root", "backoffSeconds": 600}
    app |= {"fetch": [], "env": {}, "labels": {}, "portDefinitions": [{"name": "api"}]}
    marathon.deploy(app | more)
    wait_until("the app is launched", lambda: marathon.task, every=0.01)
    return marathon.task


def statuses_until_end(task: Task) -> list[dict[str, Any]]:
    wait_until("the task ends", lambda: any(each["state"] in TERMINAL for each in task.statuses))
    keys = ("state", "message", "reason", "healthy")
    return [{key: each[key] for key in keys if key in each} for each in task.statuses]


@pytest.mark.parametrize(
    ("cmd", "state", "message"),
    [
        ("true", "TASK_FINISHED", "Command exited with status 0"),
        ("exit 3", "TASK_FAILED", "Command exited with status 3"),
        ("kill -9 $$", "TASK_FAILED", "Command terminated with signal Killed"),
    ],
)
def test_an_app_ends(marathon: Marathon, cmd: str, state: str, message: str) -> None:
    task = launch(marathon, cmd)
    assert statuses_until_end(task) == [*STARTED, {"state": state, "message": message}]


def test_an_app_gets_the_variables_of_its_executor(marathon: Marathon, tmp_path: Path) -> None:
    task = launch(marathon, f"env > {tmp_path}/env", env={"OWN": "1"})
    statuses_until_end(task)
    seen = dict(line.partition("=")[::2] for line in (tmp_path / "env").read_text().splitlines())
    assert {"MESOS_AGENT_ENDPOINT", "MESOS_SLAVE_PID", "MESOS_SANDBOX", "OWN"} <= seen.keys()
    assert seen["MESOS_FRAMEWORK_ID"] == marathon.info["id"]["value"]
    assert (seen["MESOS_EXECUTOR_ID"], seen["MESOS_ALLOCATION_ROLE"]) == (task.id, "slave_public")


@pytest.mark.parametrize(("keys", "seconds"), [({}, 3), ({"taskKillGracePeriodSeconds": 6}, 6)])
def test_a_kill_reaches_other_sessions_and_escalates(
    marathon: Marathon, tmp_path: Path, keys: dict[str, int], seconds: int
) -> None:
    child = f"trap 'touch {tmp_path}/told' TERM; touch {tmp_path}/child; sleep 600 & wait"
    cmd = f"setsid sh -c \"{child}\" & trap '' TERM; touch {tmp_path}/parent; sleep 600"
    task = launch(marathon, cmd, **keys)
    wait_until("both run", lambda: (tmp_path / "child").exists() and (tmp_path / "parent").exists())
    marathon.deploy(None)
    killed = {"state": "TASK_KILLED", "message": "Command terminated with signal Killed"}
    assert statuses_until_end(task) == [*STARTED, KILLING, killed]
    assert (tmp_path / "told").exists()
    assert seconds <= task.statuses[-1]["timestamp"] - task.statuses[-2]["timestamp"] < seconds + 3


def test_failed_health_checks_kill_an_app(marathon: Marathon, tmp_path: Path) -> None:
    (tmp_path / "health").touch()
    check = {"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 0, "intervalSeconds": 0.2}
    server = f"exec {sys.executable} -m http.server -b 127.0.0.1 -d {tmp_path} $PORT0"
    task = launch(marathon, server, healthChecks=[check | {"maxConsecutiveFailures": 2}])
    wait_until("it is healthy", lambda: task.healthy)
    (tmp_path / "health").unlink()
    killed = {"state": "TASK_KILLED", "message": "Command terminated with signal Terminated"}
    assert statuses_until_end(task) == [
        *STARTED,
        *(CHECKED | {"healthy": healthy} for healthy in (True, False, False)),
        KILLING,
        killed | {"healthy": False},
    ]
