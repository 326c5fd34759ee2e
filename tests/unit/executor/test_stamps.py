"""A real executor checks the stamps of its volumes before each task, and writes them."""

import errno
import json
import os
import shutil
import subprocess
from types import SimpleNamespace

import pytest

from holdfast.agent.backup import files, half_restored
from holdfast.mesos.status_signs import Sign, signs_of
from holdfast_executor.contract import stamp
from holdfast_executor.contract.launch import ContractError, Hook, TaskLaunch
from holdfast_executor.contract.restore_mark import ENV_RESTORES, RESTORED, read_mark
from holdfast_executor.contract.stamp import Expected, Generation, Stamp, StampCheck
from holdfast_executor.contract.volume_use import ENV_VANISHED
from holdfast_executor.linux.stamp_attribute import read_stamp
from holdfast_executor.reactor import Reactor
from holdfast_executor.stamps import keeper, rules
from holdfast_executor.stamps.step import Stamps
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_volume_locks import RESOURCES

ID = "v-1"
REPORTED = Generation(20, 7, 1000)
BACKUP = '{"backup": "nightly", "id": "1a2b3c4d"}'


def check(launch=30, launches=(20,), reported=REPORTED):
    return StampCheck(launch, (Expected("data", ID, launches, reported),))


NEW = check(launches=(), reported=None)


def put(folder, found):
    os.setxattr(folder, stamp.ATTRIBUTE, found.encode().encode())


def signs(status):
    labels = status.get("labels", {}).get("labels", ())
    return signs_of("", [(each["key"], each["value"]) for each in labels])


@pytest.fixture
def executor(agent, start_executor):
    agent.resources = RESOURCES
    return start_executor(lambda sandbox: (sandbox / "data").mkdir())


@pytest.fixture
def data(executor):
    return executor.sandbox / "data"


@pytest.mark.parametrize(
    ("found", "expected", "verdict"),
    [
        (Stamp(ID, REPORTED), check(), stamp.RIGHT),
        (Stamp(ID, Generation(20, 9, 5)), check(), stamp.RIGHT),  # whatever the clock did
        (Stamp(ID, Generation(25, 8, 1001)), check(launches=(20, 25)), stamp.RIGHT),
        (Stamp(ID, Generation(30, 8, 1001)), check(), stamp.RIGHT),  # by a task of this launch
        (Stamp(ID, REPORTED, stamp.LEFT), check(), stamp.RIGHT),  # the move was cancelled
        (None, NEW, stamp.RIGHT),
        (Stamp("destroyed", Generation(99, 1, 1), stamp.LEFT), NEW, stamp.RIGHT),
        (Stamp(ID, Generation(99, 1, 1), stamp.LEFT), NEW, stamp.RIGHT),  # after a rebuild
        (Stamp(ID, Generation(9, 1, 1), stamp.LEFT), check(reported=None), stamp.RIGHT),
        (None, check(), stamp.NO_STAMP),
        (Stamp("v-2", REPORTED), check(), stamp.OTHER_VOLUME),
        (Stamp(ID, Generation(20, 6, 2000)), check(), stamp.OLDER),
        (Stamp(ID, Generation(19, 99, 2000)), check(), stamp.OLDER),
        (Stamp(ID, Generation(25, 8, 1001)), check(), stamp.UNKNOWN_LAUNCH),
        (Stamp(ID, Generation(25, 8, 1001)), check(reported=None), stamp.UNKNOWN_LAUNCH),
        (Stamp(ID, Generation(25, 8, 1001), stamp.LEFT), check(), stamp.MOVED_AWAY),
    ],
)
def test_each_stamp_gets_its_verdict(found, expected, verdict):
    assert stamp.judge(expected.volumes[0], found, expected.launch) == verdict


@pytest.mark.parametrize(
    "text",
    [
        b"",
        b"\xff\xfe",
        b"[]",
        b"null",
        b"[" * 4000,
        b'{"volume": 1, "generation": [1, 2, 3]}',
        b'{"volume": "\\ud800", "generation": [1, 2, 3]}',
        b'{"volume": "v", "generation": [1, 2]}',
        b'{"volume": "v", "generation": [1, 2, NaN]}',
        b'{"volume": "v", "generation": [-1, 2, 3]}',
        b'{"volume": "v", "generation": [1000000000000000000000, 2, 3]}',
        b'{"volume": "' + b"v" * 5000 + b'", "generation": [1, 2, 3]}',
    ],
    ids=range(12),
)
def test_what_a_task_forges_is_no_stamp(text):
    assert stamp.decode_stamp(text) is None


def test_a_launch_carries_its_check_and_requires_the_feature():
    launch = TaskLaunch("true", {}, stamps=check())
    assert TaskLaunch.decode(launch.encode()) == launch
    assert launch.requires == {"stamps"}
    outside = StampCheck(1, (Expected("..", ID),))
    with pytest.raises(ContractError, match="stamps"):
        TaskLaunch.decode(launch._replace(stamps=outside).encode())


def test_a_new_volume_is_stamped_at_the_start_and_at_the_stop(agent, executor, data):
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW))
    (started,) = signs(agent.status("TASK_RUNNING")).stamps
    assert started == read_stamp(str(data))
    assert (started.volume, started.generation.launch) == (ID, 30)
    assert not os.listdir(data)
    agent.kill("t1")
    (stopped,) = signs(agent.status("TASK_KILLED")).stamps
    assert started.generation < stopped.generation == read_stamp(str(data)).generation


@pytest.mark.parametrize(
    "found",
    [
        None,
        Stamp("v-2", REPORTED),
        Stamp(ID, Generation(20, 6, 940)),
        Stamp(ID, Generation(25, 8, 1)),
    ],
)
def test_nothing_runs_on_a_folder_with_another_stamp(agent, executor, data, found):
    (data / "rows").touch()
    if found:
        put(data, found)
    executor.launch(
        TaskLaunch("touch ran", {}, hook=Hook("create", "touch ran", 9), stamps=check())
    )
    refused = signs(agent.status("TASK_FAILED"))
    assert refused.mismatches == (stamp.Mismatch(ID, found, has_files=True),)
    assert not refused.stamps
    assert not (executor.sandbox / "ran").exists()
    assert read_stamp(str(data)) == found


def test_the_stamp_proves_that_a_vanished_volume_without_files_is_back(agent, executor, data):
    put(data, Stamp(ID, REPORTED))
    executor.launch(TaskLaunch("true", {ENV_VANISHED: '["data"]'}, stamps=check()))
    assert agent.status("TASK_FINISHED")


def test_a_stamp_that_a_task_has_overwritten_is_written_again(agent, executor, data, tmp_path):
    put(tmp_path, Stamp("v-2", REPORTED))
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW), "server")
    agent.status("TASK_RUNNING", "server")
    shutil.copystat(tmp_path, data)  # as `cp -a` does
    executor.launch(TaskLaunch("true", {}, stamps=check(31, (30,), Generation(30, 1, 0))))
    agent.status("TASK_FINISHED")
    assert read_stamp(str(data)).volume == ID


@pytest.mark.parametrize("next_task", ["joins", "gets a new executor"])
def test_a_return_inside_the_folder_is_not_stamped_over(agent, executor, data, next_task):
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW), "server")
    (snapshot,) = signs(agent.status("TASK_RUNNING", "server")).stamps
    executor.launch(TaskLaunch("true", {}, stamps=check(31, (30,), snapshot.generation)), "job")
    (later,) = signs(agent.status("TASK_FINISHED", "job")).stamps
    put(data, snapshot)  # as `zfs rollback` and `rsync -aX` do
    if next_task == "joins":
        executor.launch(TaskLaunch("true", {}, stamps=check(32, (31,), later.generation)))
        assert signs(agent.status("TASK_FAILED")).mismatches[0].found == snapshot
    agent.kill("server")
    assert signs(agent.status("TASK_KILLED", "server")).stamps == (snapshot,)
    assert read_stamp(str(data)) == snapshot


def test_a_folder_that_is_swapped_under_a_server_never_gets_the_stamp(agent, executor, data):
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW), "server")
    (started,) = signs(agent.status("TASK_RUNNING", "server")).stamps
    data.rename(data.with_name("former"))
    data.mkdir()
    executor.launch(TaskLaunch("true", {}, stamps=check(31, (30,), started.generation)))
    assert signs(agent.status("TASK_FAILED")).mismatches == (stamp.Mismatch(ID, None, False),)
    agent.kill("server")
    agent.status("TASK_KILLED", "server")
    assert read_stamp(str(data)) is None


def test_a_hook_that_has_succeeded_does_not_run_again(agent, executor, data, start_executor):
    hook = Hook("create", "echo ran >>data/hook", 20)
    executor.launch(TaskLaunch("true", {}, hook=hook, stamps=NEW))
    agent.status("TASK_FINISHED")
    assert executor.wait() == 0
    second = start_executor(lambda sandbox: (sandbox / "data").symlink_to(data))
    eventually(lambda: agent.subscribes[1:], "the second executor subscribes")
    second.launch(TaskLaunch("true", {}, hook=hook, stamps=check(31, (30,), None)), "t2")
    agent.status("TASK_FINISHED", "t2")
    assert (data / "hook").read_text() == "ran\n"


def test_no_stamp_changes_the_folder_while_a_job_reads_it(agent, executor, data):
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW._replace(kind=stamp.JOB)), "backup")
    agent.status("TASK_RUNNING", "backup")
    before = data.stat().st_ctime_ns
    executor.launch(TaskLaunch("true", {}, stamps=check(31, (30,), None)))
    agent.status("TASK_FINISHED")
    assert data.stat().st_ctime_ns == before
    agent.kill("backup")
    assert signs(agent.status("TASK_KILLED", "backup")).stamps[0].generation.launch == 31


def test_a_copy_that_is_made_during_a_pause_is_not_older(agent, executor, data):
    """The paused task starts again after each reboot."""
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW), "server")
    agent.status("TASK_RUNNING", "server")
    copied = read_stamp(str(data))
    paused = check(31, (30,), None)._replace(kind=stamp.PAUSED)
    executor.launch(TaskLaunch("sleep 600", {}, stamps=paused), "paused")
    agent.status("TASK_RUNNING", "paused")
    agent.kill("paused")
    assert signs(agent.status("TASK_KILLED", "paused")).stamps == (copied,)
    assert read_stamp(str(data)) == copied


def test_the_counter_rests_unless_a_server_runs():
    server, job, paused = (
        TaskLaunch("", {}, stamps=NEW._replace(kind=kind))
        for kind in (stamp.SERVER, stamp.JOB, stamp.PAUSED)
    )
    assert rules.may_write([server, paused])
    assert not any(map(rules.may_write, ([], [paused], [server, job])))


def test_a_removed_folder_gets_no_newer_stamp_than_its_copy(agent, executor, data):
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW), "server")
    started = signs(agent.status("TASK_RUNNING", "server")).stamps
    data.rmdir()  # as `mv` to another disk does after it has copied the folder
    agent.kill("server")
    assert signs(agent.status("TASK_KILLED", "server")).stamps == started


def restore(command, stamps=NEW):
    return TaskLaunch(command, {ENV_RESTORES: BACKUP}, reports=True, stamps=stamps)


def test_the_stamp_is_the_only_mark_of_a_failed_restore(agent, executor, data):
    executor.launch(TaskLaunch("sleep 600", {}, stamps=NEW), "idle")
    executor.launch(restore("touch data/half; exit 1"), "restore")
    agent.status("TASK_FAILED", "restore")
    executor.launch(TaskLaunch("true", {}, stamps=NEW))
    refused = signs(agent.status("TASK_FAILED"))
    assert Sign.HALF_RESTORED in refused
    assert refused.restore_mark == BACKUP
    assert not half_restored.is_restored([str(data)], BACKUP)
    half_restored.begin([str(data)], BACKUP)  # the next try
    assert not os.listdir(data)
    half_restored.complete([str(data)], BACKUP)
    assert os.listxattr(data) == [stamp.ATTRIBUTE]


def test_a_finished_restore_is_not_repeated(agent, executor, data):
    executor.launch(restore("touch data/rows"))
    agent.status("TASK_FINISHED")
    done = read_stamp(str(data))
    assert (done.state, read_mark(str(data))) == (stamp.IN_USE, None)
    assert half_restored.is_restored([str(data)], BACKUP)
    assert rules.at_start(restore(""), NEW.volumes[0], rules.Folder(done)).state == stamp.IN_USE


def test_a_restore_leaves_the_files_that_were_there_before_it(agent, executor, data):
    (data / "theirs").touch()
    executor.launch(restore("exit 1"))
    agent.status("TASK_FAILED")
    half_restored.begin([str(data)], BACKUP)
    assert os.listdir(data) == ["theirs"]


def test_a_restore_that_0_17_0_has_finished_counts(agent, executor, data):
    put(data, Stamp(ID, REPORTED, stamp.HALF_RESTORED, backup=BACKUP))
    (data / "rows").touch()
    os.setxattr(data, RESTORED, BACKUP.encode())
    executor.launch(TaskLaunch("true", {}, stamps=NEW))
    assert signs(agent.status("TASK_FINISHED")).stamps[0].state == stamp.IN_USE


def test_a_backup_does_not_carry_the_stamp(tmp_path):
    for name in ("source/data", "target/data"):
        (tmp_path / name).mkdir(parents=True)
    put(tmp_path / "source/data", Stamp(ID, REPORTED))
    os.setxattr(tmp_path / "source/data", "user.kept", b"1")
    packed = subprocess.check_output(files.pack(["data"]), shell=True, cwd=tmp_path / "source")
    assert b"user.kept" in packed
    assert stamp.ATTRIBUTE.encode() not in packed


def written(tmp_path):
    """Return the step after it has stamped a new volume for a server, and for a report."""
    reactor, logged = Reactor(), []
    step = Stamps(reactor, keeper.StampKeeper(reactor, {}, logged.append), logged.append)
    (tmp_path / "data").mkdir()
    launch = TaskLaunch("", {}, stamps=NEW)
    plan = SimpleNamespace(task_id="t1", launch=launch, sandbox=str(tmp_path), persistent=())

    def proceed():
        step.before_report(reactor.stop)

    def reap():
        reactor.reap()
        reactor.call_later(0.01, reap)

    reap()
    reactor.call_later(0.0, lambda: step.prepare(SimpleNamespace(plan=plan, proceed=proceed)))
    reactor.run()
    return step


def test_each_report_raises_the_counter(tmp_path):
    (durable,) = written(tmp_path).durable()
    assert durable.generation.counter == 2
    assert json.loads(os.getxattr(tmp_path / "data", stamp.ATTRIBUTE))["generation"][1] == 2


@pytest.mark.parametrize(
    ("call", "code", "reason"),
    [
        ("setxattr", errno.ENOSPC, "No space left on device"),
        ("setxattr", errno.ENOTSUP, stamp.NO_ATTRIBUTES),
        ("fsync", errno.EIO, "Input/output error"),
    ],
)
def test_a_failed_write_stops_no_task_and_is_not_reported(
    tmp_path, monkeypatch, call, code, reason
):
    def fail(*arguments):
        raise OSError(code, os.strerror(code))

    monkeypatch.setattr(os, call, fail)
    step = written(tmp_path)
    assert (step.durable(), step.errors()) == ([], {ID: reason})


def test_a_stamp_is_reported_late_where_fsync_may_not_cover_it(tmp_path, monkeypatch):
    monkeypatch.setattr(keeper.file_systems, "logs_attributes", lambda folder: False)
    assert written(tmp_path).durable() == []
    monkeypatch.setattr(keeper, "SETTLE_SECONDS", 0.0)
    (tmp_path / "later").mkdir()
    assert written(tmp_path / "later").durable()
