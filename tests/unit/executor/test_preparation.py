"""A new setting of a volume, from the model to a new step of a real executor."""

import base64
import json
from dataclasses import dataclass, field, fields, replace

import pytest

from holdfast.core.launch.executor_release import features_required_by
from holdfast.programs import executor_sources, pack
from holdfast.service.changes import executor_changed, pod_changed, refusals
from holdfast.service.model import (
    BY_MOVE,
    FOR_EXECUTOR,
    FREE,
    ON_CHANGE,
    REFUSED,
    RESTARTS,
    Goal,
    PodSpec,
    TaskSpec,
    VolumeSpec,
)
from holdfast_executor.contract import ARCHIVE_NAME
from holdfast_executor.contract.causes import CAUSES_LABEL
from holdfast_executor.contract.features import VOLUME_SETTINGS
from holdfast_executor.contract.launch import TaskLaunch, Volume
from tests.unit.core.launch import test_task_info
from tests.unit.core.made_up_offers import service
from tests.unit.executor.fake_agent import RunningExecutor
from tests.unit.executor.test_executor_features import changed
from tests.unit.executor.test_volume_locks import RESOURCES, is_free


@dataclass(frozen=True, slots=True)
class LaterVolume(VolumeSpec):
    guard: str = field(default="", metadata=RESTARTS | FOR_EXECUTOR)
    note: str = field(default="", metadata=FREE)
    cipher: str = field(default="", metadata=REFUSED)


STEP = """

class Guard(Step):
    waits_for = "its guard"

    def prepare(self, task):
        (volume,) = task.plan.persistent
        said = f"{task.plan.task_id} has {volume.path} with {volume.settings}"
        if volume.settings.get("guard") == "fail":
            from holdfast_executor.contract.causes import Causes

            task.fail(said, Causes(("guarded",)))
        elif volume.settings.get("guard") == "wait":
            self.waiting.append(task)
            task.report(said)
        else:
            for each in (*self.take_waiting(), task):
                each.proceed()

    def release(self, task, failure):
        with open("released", "a") as file:
            print(task.plan.task_id, failure and failure.causes.codes, file=file)
"""
"""It never forgets a waiting task, so it also lets one proceed that was killed."""
LATER = {
    "contract/features.py": [("type] = {", 'type] = {"guard": str, ')],
    "steps.py": [
        ("        FetchedFiles(", "        Guard(),\n        FetchedFiles("),
        ("\n\nclass TaskFiles", f"{STEP}\n\nclass TaskFiles"),
    ],
}


@pytest.fixture
def later_executor(agent, tmp_path):
    """The executor with the setting in its contract, and a step for it after the lock."""
    files = executor_sources()
    for short, changes in LATER.items():
        name = f"holdfast_executor/{short}"
        for old, new in changes:
            assert files[name].count(old.encode()) == 1
            files[name] = files[name].replace(old.encode(), new.encode())
    later = pack(files).write(tmp_path / ARCHIVE_NAME)
    agent.resources = RESOURCES
    (tmp_path / "sandbox/data").mkdir(parents=True)
    executor = RunningExecutor(agent, later, tmp_path / "sandbox")
    yield executor
    executor.close()


def pod_with(command="touch ran", **settings):
    volume = LaterVolume("data", 16, **settings)
    return PodSpec("db", 1, (TaskSpec("node", Goal.RUNNING, command, 0.1, 32, volumes=(volume,)),))


def launch(executor, task_id, **settings):
    (info,) = test_task_info.infos(pod_with(f"touch {task_id}; exec sleep 100", **settings))
    executor.launch("", task_id, data=info["data"])


def test_each_field_of_a_volume_says_what_its_change_does():
    marks = {mark[ON_CHANGE] for mark in (FREE, RESTARTS, BY_MOVE, REFUSED)}
    silent = [each.name for each in fields(VolumeSpec) if each.metadata.get(ON_CHANGE) not in marks]
    assert not silent, "give them the metadata FREE, RESTARTS, BY_MOVE or REFUSED"


def test_the_executor_knows_each_setting_that_it_is_sent():
    sent = {each.name for each in fields(VolumeSpec) if FOR_EXECUTOR.keys() <= each.metadata.keys()}
    assert sent <= set(VOLUME_SETTINGS), (
        "add them to VOLUME_SETTINGS, with a step that acts on them"
    )


@pytest.mark.parametrize(
    ("key", "restarts", "refused"),
    [("note", False, False), ("guard", True, False), ("cipher", True, True)],
)
def test_an_update_does_what_the_field_says(key, restarts, refused):
    old, new = pod_with(), pod_with(**{key: "changed"})
    for before, after in ((old, new), (new, old)):
        assert pod_changed(before, after) == executor_changed(before, after) == restarts
        assert bool(refusals(service(pods=(before,)), service(pods=(after,)))) == refused


def test_without_a_setting_a_launch_is_as_earlier_executors_know_it():
    pod = pod_with(note="for the scheduler")
    task = replace(pod.tasks[0], volumes=())
    (info,), (without,) = map(test_task_info.infos, (pod, replace(pod, tasks=(task,))))
    assert info["data"] == without["data"]


def test_a_setting_is_a_feature_that_a_running_executor_may_lack():
    pod = pod_with(guard="on")
    assert features_required_by(pod, pod.tasks[0]) == {"volume.guard"}


def test_a_step_gets_the_setting_and_can_fail_the_task_with_a_cause(agent, later_executor):
    launch(later_executor, "t1", guard="fail")
    status = agent.status("TASK_FAILED")
    assert status["message"] == "t1 has data with {'guard': 'fail'}"
    assert {"key": CAUSES_LABEL, "value": "guarded"} in status["labels"]["labels"]
    assert later_executor.wait() == 0
    assert later_executor.read("released") == "t1 ('guarded',)\n"
    assert not (later_executor.sandbox / "t1").exists()


def test_a_step_can_wait_and_cannot_start_a_task_that_was_killed(agent, later_executor):
    for task_id in ("t1", "t2"):
        launch(later_executor, task_id, guard="wait")
        assert agent.status("TASK_STARTING", task_id)["message"].startswith(f"{task_id} has data")
    assert not is_free(later_executor.sandbox / "data")
    agent.kill("t1")
    assert agent.status("TASK_KILLED")["message"] == "killed while waiting for its guard"
    launch(later_executor, "t3")
    agent.status("TASK_RUNNING", "t2")
    agent.status("TASK_RUNNING", "t3")
    assert agent.states("t1")[-1] == "TASK_KILLED"
    assert later_executor.read("released") == "t1 None\n"
    assert not (later_executor.sandbox / "t1").exists()


def test_a_setting_of_another_type_is_refused(agent, later_executor):
    later_executor.launch(TaskLaunch("true", {}, volumes=(Volume("data", {"guard": 1}),)))
    assert "volumes[0].guard: expected str, found int" in agent.status("TASK_ERROR")["message"]


@pytest.mark.parametrize("named", ["volume.guard", "volumes[0].settings.guard"])
def test_an_executor_refuses_a_setting_that_it_does_not_know(agent, executor, named):
    (info,) = test_task_info.infos(pod_with(guard="on"))
    document = json.loads(base64.b64decode(info["data"]))
    assert (document["version"], document["requires"]) == (3, ["volume.guard"])
    requires = [name for name in document["requires"] if name == named]
    executor.launch("", data=changed(info["data"], requires=requires))
    assert f"{named}, which this release" in agent.status("TASK_ERROR")["message"]
    assert executor.wait() == 0
    assert not (executor.sandbox / "ran").exists()
