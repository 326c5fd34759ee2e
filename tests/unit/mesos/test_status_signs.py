"""The causes in a task status become codes when the status is parsed."""

import pytest

from holdfast.agent.backup.rules.backing_up import made_line
from holdfast.core.tasks.cause import failure_kind_of
from holdfast.mesos.parse import parse_task_status
from holdfast.mesos.status_signs import NO_SIGNS, Sign
from holdfast_executor.contract.causes import DISK_FULL, NO_CAUSES, PORT_IN_USE, Causes
from holdfast_executor.status import Reported, task_status


def parsed(message, causes=None, state="TASK_FAILED"):
    reported = Reported("task", "executor", has_check=False)
    return parse_task_status(task_status(reported, state, "uuid", 1.0, message, None, causes))


def test_the_codes_of_the_executor_count_whatever_its_words_are():
    status = parsed("any words", Causes((PORT_IN_USE, DISK_FULL), ("data", "log")))
    assert (failure_kind_of(status), status.signs.full_volumes) == ("disk_full", ("data", "log"))


def test_the_words_of_a_released_executor_are_parsed():
    status = parsed("exit code 1: volume data is full: 0 of 9 MB are free")
    assert (failure_kind_of(status), status.signs.full_volumes) == ("disk_full", ("data",))


@pytest.mark.parametrize(
    ("rest", "limit"),
    [
        ("Requested: 288MB Maximum Used: 288MB", 288),
        ("Requested: 2GB Maximum Used: 2GB", 2048),
        ("Requested: 1TB Maximum Used: 1TB", 1 << 20),
        ("Requested: 295424KB Maximum Used: 1MB", 288),
        ("Requested: 302100480B Maximum Used: 1MB", 288),
        ("\nMEMORY STATISTICS post-OOM: \nanon: 288MB", None),  # with cgroups v2
    ],
)
def test_a_memory_limit_is_recognized_in_each_form_that_mesos_has(rest, limit):
    signs = parsed(f"Memory limit exceeded: {rest}").signs
    assert (signs.codes, signs.memory_limit_mb) == ({Sign.OUT_OF_MEMORY}, limit)


def test_the_output_of_a_server_names_no_full_volume():
    assert parsed("exit code 1: volume data is full", NO_CAUSES).signs.full_volumes == ()
    assert failure_kind_of(parsed("exit code 1: No space left on device", NO_CAUSES)) == "disk_full"


def test_a_code_of_a_later_executor_is_left_out():
    status = parsed("exit code 1", Causes(("later",)))
    assert (status.signs, failure_kind_of(status)) == (NO_SIGNS, "crashed")


def test_the_last_line_of_a_backup_is_recognized():
    line = made_line("0123abcd4567", "db-0", "9 bytes")
    assert Sign.BACKUP_MADE in parsed(f"exit code 0: {line}", NO_CAUSES, "TASK_FINISHED").signs
