"""A real executor starts nothing but the restore on a volume that is half restored."""

import json

import pytest

from holdfast.agent.backup import half_restored
from holdfast.mesos.status_signs import Sign, signs_of
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.restore_mark import ENV_MADE_FOR, ENV_RESTORES, FILE
from tests.unit.executor.test_volume_locks import RESOURCES

BACKUP = {"backup": "nightly", "id": "1a2b3c4d"}
NAMED = json.dumps(BACKUP)


@pytest.fixture
def executor(agent, start_executor):
    agent.resources = RESOURCES
    started = start_executor()
    (started.sandbox / "data").mkdir()
    return started


def refusal(agent, executor, **environment):
    """The mark that the scheduler reads in the status of a task that was refused."""
    executor.launch(TaskLaunch("touch ran", environment))
    labels = agent.status("TASK_FAILED")["labels"]["labels"]
    signs = signs_of("", [(each["key"], each["value"]) for each in labels])
    assert Sign.HALF_RESTORED in signs
    assert not (executor.sandbox / "ran").exists()
    return signs.restore_mark


def test_the_mark_names_the_backup_of_the_last_try(agent, executor):
    data = executor.sandbox / "data"
    half_restored.begin([str(data)], '{"id": "earlier"}')
    (data / "half").touch()
    half_restored.begin([str(data)], NAMED)
    assert not (data / "half").exists()
    assert json.loads(refusal(agent, executor)).items() >= BACKUP.items()


def test_the_empty_mark_of_0_3_0_counts(agent, executor):
    (executor.sandbox / "data" / FILE).touch()
    assert refusal(agent, executor) == ""


def test_a_volume_that_was_made_for_a_restore_and_is_empty_counts(agent, executor):
    (executor.sandbox / "data/lost+found").mkdir()
    assert refusal(agent, executor, **{ENV_MADE_FOR: NAMED}) == NAMED


@pytest.mark.parametrize(("file", "variable"), [(FILE, ENV_RESTORES), ("rows", ENV_MADE_FOR)])
def test_the_restore_runs_and_so_does_a_server_on_its_data(agent, executor, file, variable):
    (executor.sandbox / "data" / file).touch()
    executor.launch(TaskLaunch("touch ran", {variable: NAMED}))
    agent.status("TASK_FINISHED")
    assert (executor.sandbox / "ran").exists()
