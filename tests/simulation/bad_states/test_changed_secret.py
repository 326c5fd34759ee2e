"""An instance that fails after it started with another value of a secret than its peers."""

import pytest

from holdfast.core.conditions.codes import ConditionCode

DIFFERS = "db-0 started with another value of secret password than the running tasks of db-1, db-2"


@pytest.fixture
def secret(stage):
    file = stage.folder / "password"
    file.write_text("the first password")
    stage.install(pod={"secrets": {"p": {"secret": "password", "env-key": "PASSWORD"}}})
    return file


def crashing(stage):
    """Let db-0 fail after each start, and return the text of its condition."""
    if not stage.world.worn:
        stage.world.worn["db-0", "db-0-server"] = ""
        stage.agent().end_task(stage.task(), "TASK_FAILED")
    stage.until(lambda: ConditionCode.INSTANCE_CRASHING in stage.codes())
    return next(
        each.text for each in stage.conditions() if each.code is ConditionCode.INSTANCE_CRASHING
    )


def test_the_condition_names_the_secret_and_the_way_back(stage, secret):
    secret.write_text("the second password")
    text = crashing(stage)
    assert DIFFERS in text
    assert "put the old value back, and type `holdfast pod restart db-0`" in text
    assert "second" not in text

    secret.write_text("the first password\n")
    stage.until(lambda: "has their value now" in crashing(stage) or "secret" not in crashing(stage))
    stage.type("holdfast pod restart db-0")
    stage.until(lambda: "secret" not in crashing(stage))


def test_a_file_that_is_written_again_is_no_change(stage, secret):
    secret.write_text("the first password\n")
    assert "secret" not in crashing(stage)


def test_a_change_is_no_cause_once_all_have_it(stage, secret):
    secret.write_text("the second password")
    for name in ("db-0", "db-1", "db-2"):
        stage.type(f"holdfast pod restart {name}")
        assert not any("secret" in each.text for each in stage.conditions())
        stage.until(lambda: not stage.codes())
    assert "secret" not in crashing(stage)


def test_nothing_is_said_of_values_that_this_scheduler_has_not_seen(stage, secret):
    """Here the peers have the value that is put back."""
    secret.write_text("the second password")
    stage.restart()
    secret.write_text("the first password")
    assert "secret" not in crashing(stage)
