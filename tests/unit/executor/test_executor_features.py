"""Real executors, of this release and of earlier ones, never skip a part of what they are sent."""

import base64
import json
import subprocess

import pytest

from holdfast_executor.contract import features, framework_message, report, volume_use
from holdfast_executor.contract.confidential import Certificate, Secret
from holdfast_executor.contract.encryption import VolumeKey
from holdfast_executor.contract.entry import Entry
from holdfast_executor.contract.launch import ConfigTemplate, Hook, RLimit, TaskLaunch, Volume
from holdfast_executor.contract.mounts import Mount
from holdfast_executor.contract.port_check import PortCheck
from holdfast_executor.contract.pull import Pull
from holdfast_executor.contract.session_order import SessionOrder
from holdfast_executor.contract.stamp import Expected, StampCheck
from holdfast_executor.contract.transfer import Transfer
from tests.releases.install import installed
from tests.releases.table import BY_VERSION
from tests.unit.executor.fake_agent import RunningExecutor, eventually

PLAIN = TaskLaunch("touch ran", {})
USES = {
    features.KILL_SIGNAL: PLAIN._replace(kill_signal="SIGINT"),
    features.UNRENDERED: PLAIN._replace(templates=(ConfigTemplate("a", "{{A}}", "a", False),)),
    features.REPORTS: PLAIN._replace(reports=True),
    features.BESIDE: PLAIN._replace(beside=True),
    features.TRANSFER: PLAIN._replace(transfer=Transfer("s", True, "10.0.0.5", 3000, ("data",))),
    features.ENCRYPTION: PLAIN._replace(encryption=(VolumeKey("data", "v-1", "ab" * 16),)),
    features.ENTRY: PLAIN._replace(entry=Entry(user="app")),
    features.HOSTNAME: PLAIN._replace(hostname="db-0"),
    features.STAMPS: PLAIN._replace(stamps=StampCheck(1, (Expected("data", "v-1"),))),
    features.PULL: PLAIN._replace(pull=Pull("/store")),
    features.PORT_CHECKS: PLAIN._replace(port_checks=(PortCheck("health", "tcp", 80),)),
    features.MOUNTS: PLAIN._replace(container={"type": "MESOS"}, mounts=(Mount("data", "/data"),)),
}
ORDER = SessionOrder("t1", "127.0.0.1", 1, False, "token")


def changed(data, **changes):
    document = {**json.loads(base64.b64decode(data)), **changes}
    return base64.b64encode(json.dumps(document).encode()).decode()


def test_each_field_of_a_launch_is_one_of_0_1_0_or_has_a_feature():
    kinds = (TaskLaunch, ConfigTemplate, Hook, RLimit, Secret, Certificate, Volume)
    assert {kind.__name__: " ".join(kind._fields) for kind in kinds} == {
        "TaskLaunch": "command environment templates hook rlimits output secrets certificates"
        " container kill_signal repository reports beside entry for_0_2_0 volumes transfer"
        " pull encryption port_checks mounts hostname stamps",
        "ConfigTemplate": "name content destination render",
        "Hook": "name command timeout_seconds",
        "Volume": "path settings",
        "RLimit": "name soft hard",
        "Secret": "path variable file content",
        "Certificate": "name form common_name names expires",
    }, "name the feature of a new field in TaskLaunch.requires, required_by and USES; add it here"
    assert PLAIN.requires == frozenset()
    for name, launch in USES.items():
        assert json.loads(base64.b64decode(launch.encode()))["requires"] == [name]
        for sent in (launch, launch._replace(for_0_2_0=name in features.OF_0_2_0)):
            assert TaskLaunch.decode(sent.encode()) == sent


@pytest.mark.parametrize("changes", [{"requires": ["teleport"]}, {"teleport": True}])
def test_a_launch_with_something_unknown_runs_nothing(agent, executor, changes):
    executor.launch(PLAIN, data=changed(PLAIN.encode(), **changes))
    assert "teleport, which this release" in agent.status("TASK_ERROR")["message"]
    assert executor.wait() == 0
    assert not (executor.sandbox / "ran").exists()


@pytest.mark.parametrize("changes", [{"requires": ["teleport"]}, {"teleport": True}])
def test_a_message_with_something_unknown_is_refused(changes):
    with pytest.raises(ValueError, match="teleport"):
        SessionOrder.decode(changed(ORDER.encode(), **changes))
    with pytest.raises(ValueError, match="teleport"):
        report.decode(changed(report.encode(report.Report()), **changes))
    with pytest.raises(ValueError, match=r"session\.teleport"):
        SessionOrder.decode(changed(ORDER.encode(), session={**ORDER._asdict(), "teleport": 1}))


def test_messages_of_0_2_0_are_read():
    data = base64.b64encode(b'{"volume_use": {"id": [1, 2, 3]}}').decode()
    assert report.decode(data).use == {"id": volume_use.VolumeUse(1, 2, 3)}


@pytest.fixture
def released(agent, tmp_path):
    """Starts the executor of a release, with a task that keeps it alive."""
    started = []

    def start(version):
        build = "import sys, pathlib, holdfast_executor.archive as a; a.build(pathlib.Path('.'))"
        python = installed(BY_VERSION[version]).bin / "python"
        subprocess.run([python, "-c", build], cwd=tmp_path, check=True)
        (tmp_path / "sandbox").mkdir()
        (archive,) = tmp_path.glob("*.pyz")
        started.append(RunningExecutor(agent, archive, tmp_path / "sandbox"))
        started[0].launch("sleep 600", "server")
        agent.status("TASK_RUNNING", "server")
        return started[0]

    yield start
    for executor in started:
        executor.close()


@pytest.mark.slow
@pytest.mark.parametrize("version", ["0.1.0", "0.2.0"])
def test_a_released_executor_refuses_what_is_not_meant_for_it(agent, released, version):
    executor = released(version)
    for name, launch in USES.items():
        executor.launch(launch, name)
        assert "version 3" in agent.status("TASK_ERROR", name)["message"]
    assert not (executor.sandbox / "ran").exists()
    executor.launch(PLAIN)
    agent.status("TASK_FINISHED")
    assert agent.states("server") == ["TASK_RUNNING"]


@pytest.mark.slow
def test_the_executor_of_0_2_0_does_all_that_it_is_sent(agent, released):
    executor = released("0.2.0")
    command = "trap 'echo INT > signal; exit' INT; echo > ready; while :; do sleep 0.1; done"
    copies = USES[features.UNRENDERED]
    executor.launch(copies._replace(command=command, kill_signal="SIGINT", for_0_2_0=True))
    eventually(lambda: executor.read("ready"), "the task's trap")
    agent.kill("t1")
    agent.status("TASK_KILLED")
    assert (executor.read("a"), executor.read("signal")) == ("{{A}}", "INT\n")
    executor.launch(TaskLaunch("echo done", {}, reports=True, for_0_2_0=True), "t2")
    assert agent.status("TASK_FINISHED", "t2")["message"].endswith(": done")

    later = framework_message.encode("session", ORDER._asdict(), ["teleport"])
    agent.send({"type": "MESSAGE", "message": {"data": later}})
    eventually(lambda: "ignored a message" in executor.read("stderr"), "a refusal")
    to_agent = ORDER._replace(port=agent.port)  # which answers, but opens no WebSocket
    agent.send({"type": "MESSAGE", "message": {"data": to_agent.encode()}})
    eventually(lambda: "operator's command has ended" in executor.read("stderr"), "a call back")
