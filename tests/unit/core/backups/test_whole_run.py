"""Instances that are restored together keep the last run in which all of them got a backup."""

import pytest

from holdfast.core.records.backup_runs import (
    BackupResult,
    BackupRun,
    BackupRunLog,
    InstanceResults,
    ResultCode,
    runs_to_keep,
)

CODES = {"+": ResultCode.MADE, "-": ResultCode.FAILED, "?": ResultCode.RUNNING}
FIRST = 21


def results(name, codes, good=None):
    each = tuple(BackupResult(FIRST + number, CODES[code]) for number, code in enumerate(codes))
    return InstanceResults("nightly", name, each, good=good and BackupResult(good, ResultCode.MADE))


@pytest.mark.parametrize(
    ("own", "other", "good", "whole"),
    [
        ("++?", "+++", 23, [23, 22]),
        ("++?", "++", 22, [23, 22]),
        ("++?", "+?", 21, [23, 22, 21]),
        ("++-?", "+-+-", 23, [21]),
        ("++?", "---", 7, [7]),
        ("++?", "---", None, []),
    ],
)
def test_the_last_whole_run(own, other, good, whole):
    runs = tuple(BackupRun(FIRST + number, "", True, 0.0, 2) for number in range(len(own)))
    log = BackupRunLog("nightly", 0.0, runs)
    assert runs_to_keep(log, results("db-0", own), [results("db-1", other, good)]) == whole


def test_an_instance_that_has_long_been_failing_keeps_the_run_that_the_others_have_kept_for_it():
    log = BackupRunLog("nightly", 0.0, (BackupRun(FIRST, "", True, 0.0, 2),))
    assert runs_to_keep(log, results("db-0", "?", 7), [results("db-1", "-", 8)]) == [7]
