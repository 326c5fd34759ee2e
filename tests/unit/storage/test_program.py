"""The storage program without Ceph: its options, its messages, and what a scheduler is answered."""

import ast
import json
import os
import queue
import subprocess
import sys
import threading
import time
from dataclasses import replace

import pytest

from holdfast import programs
from holdfast.agent.ceph import (
    dvdcli,
    kernel_client,
    mounts,
    options,
    replay,
    replay_keeper,
    wire,
)
from holdfast.agent.ceph.host import Folder
from holdfast.agent.ceph.limited import within
from holdfast.agent.ceph.processes import last_words
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.claim import Claim, Owner
from holdfast.agent.ceph.rules.faults import Fault, StorageError, error_in
from holdfast.agent.ceph.rules.state import ImageState, PoolState, Snapshot, StorageState
from holdfast.agent.ceph.user_client import UserClient
from holdfast.core.effects import AskStorage
from holdfast.core.tasks.cause import MAX_MESSAGE_LENGTH
from holdfast.engine import storage_asker
from holdfast.storage.catalog import Catalog

OWNER = Owner("db", "framework", "db-0", "data")
WANTED = Attachment(
    *("a1", 7, "holdfast.db.a1", "db-0__1", "fast", "6dde3c26-7326-4444-b503-544d7540c7f1"),
    "[v2:10.0.0.1:3300,v1:10.0.0.1:6789] [v2:[fd00::1]:3300]",
    *("holdfast", "holdfast", "host-1", "a", "nobody"),
)
OF_MESOS = "Failed to launch container: Unexpected termination of the subprocess: "


def test_the_options_of_a_scheduler_are_accepted():
    assert options.checked(WANTED.name, WANTED.options()) == WANTED


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("storage", "../fast"),
        ("image", "holdfast.db.other"),
        ("image", "a,conf=b.a1"),
        ("pool", "--help"),
        ("user", "a]\n[global"),
        ("monitors", "10.0.0.1:6789\nkeyring = other"),
        ("monitors", ""),
        ("zone", "a,rw"),
        ("patience", "600"),
    ],
)
def test_an_option_that_could_change_a_path_or_a_command_is_refused(key, value):
    with pytest.raises(StorageError, match=f"the option {key} of a1.7 is invalid"):
        options.checked(WANTED.name, {**WANTED.options(), key: value})


def test_the_kernel_gets_a_client_of_its_own_and_the_options_that_it_knows():
    assert kernel_client.map_options(WANTED, (6, 1)).startswith(
        "noshare,read_from_replica=localize,crush_location=host:host-1|zone:a|"
    )
    assert "localize" not in kernel_client.map_options(WANTED, (5, 4))
    only_v2 = replace(WANTED, monitors="[v2:10.0.0.1:3300]")
    assert "ms_mode=prefer-crc" in kernel_client.map_options(only_v2, (6, 1))


def test_the_program_is_python_3_8():
    assert all(
        ast.parse(each, feature_version=(3, 8)) for each in programs.storage_sources().values()
    )


def test_the_program_refuses_in_one_line_and_unmounts_what_it_does_not_know(tmp_path):
    def call(*words):
        command = [
            sys.executable,
            "-I",
            "-S",
            programs.storage().write(tmp_path / "dvdcli"),
            *words,
        ]
        folders = {f"HOLDFAST_STORAGE_{each}": str(tmp_path / each) for each in ("RUN", "KEYS")}
        variables = {"PATH": str(tmp_path), **folders}
        return subprocess.run(command, env=variables, capture_output=True, text=True)

    ours = "--volumedriver=holdfast-rbd", "--volumename=a1.7"
    done = call("mount", *ours, *(f"--volumeopts={k}={v}" for k, v in WANTED.options().items()))
    error = error_in((OF_MESOS + done.stderr)[:MAX_MESSAGE_LENGTH])
    assert (done.returncode, done.stdout, error.fault) == (1, "", Fault.AGENT)
    assert error.text.endswith("Type `holdfast storage install` there")
    (tmp_path / "KEYS").mkdir()
    (tmp_path / "KEYS/fast.keyring").write_text("[client.holdfast]\nkey = AQAAAA==\n")
    without_ceph = error_in((OF_MESOS + call(*done.args[4:]).stderr)[:MAX_MESSAGE_LENGTH])
    assert without_ceph.fault is Fault.AGENT
    assert without_ceph.text.endswith("Install the package ceph-common there")
    assert call("unmount", *ours).returncode == 0
    assert os.listdir(tmp_path / "RUN") == ["driver.log"]
    assert "not the name" in call("unmount", ours[0], "--volumename=../a.1").stderr
    assert "but there is none" in call("mount", "--volumedriver=rexray").stderr


def test_steps_end_with_their_time_and_a_bug_is_the_fault_of_the_agent(tmp_path, monkeypatch):
    monkeypatch.setenv("HOLDFAST_STORAGE_RUN", str(tmp_path))
    with pytest.raises(StorageError, match="Ceph does not answer"):
        within(0.05, "mount", lambda: time.sleep(600))
    with pytest.raises(StorageError, match="cannot mount: XFS replays"):
        within(0.05, "mount", lambda: time.sleep(600), lambda: "XFS replays its log")
    with pytest.raises(StorageError, match="ZeroDivisionError") as raised:
        within(60, "mount", lambda: 1 / 0)
    assert raised.value.fault is Fault.AGENT
    assert "Traceback" in (tmp_path / "driver.log").read_text()


@pytest.fixture
def replaying(tmp_path, monkeypatch):
    """The folder of a replay whose process has died."""
    monkeypatch.setenv("HOLDFAST_STORAGE_RUN", str(tmp_path))
    folder = Folder(WANTED.name)
    folder.path.mkdir()
    folder.write("options.json", json.dumps(WANTED.options()))
    folder.write("replay.pid", str(os.getpid()))
    return folder


def test_a_replay_that_was_given_up_fails_one_launch(replaying, tmp_path, monkeypatch):
    devices = iter([str(tmp_path / "hanging")])
    monkeypatch.setattr(UserClient, "device", lambda _: next(devices, None))
    monkeypatch.setattr(mounts, "is_free", lambda _: False)
    monkeypatch.setattr(replay, "STALLED_SECONDS", 0.0)
    assert replay_keeper.run([str(replaying.replay.pid_file)]) == 0
    with pytest.raises(StorageError, match="was given up") as raised:
        replay.await_earlier(WANTED.volume_id, dvdcli.unmount)
    assert raised.value.fault is Fault.UNREACHABLE
    assert os.listdir(tmp_path) == ["driver.log"]


def test_a_launch_clears_away_a_replay_that_has_died_and_an_old_failure(replaying, tmp_path):
    replay.leave_failure(WANTED.volume_id, StorageError(Fault.DAMAGED, "long ago"))
    os.utime(next(tmp_path.glob("*.replay-failed")), (0, 0))
    replay.await_earlier(WANTED.volume_id, dvdcli.unmount)
    assert os.listdir(tmp_path) == ["driver.log"]


@pytest.mark.parametrize("between", ["\n", " "])
def test_of_several_volumes_damage_counts_most_and_then_a_replay(between):
    faults = (Fault.UNREACHABLE, Fault.AGENT, Fault.REPLAYING, Fault.DAMAGED)
    lines = [StorageError(each, f"text of {each.value}").line() for each in faults]
    found = [error_in(between.join(lines[:count])).line() for count in (2, 3, 4)]
    assert found == [lines[0], lines[2], lines[3]]


def test_the_output_of_a_tool_is_one_line_of_whole_words():
    assert last_words("mount: /run/a/mount: bad\n  superblock\n", 24) == "... bad superblock"
    assert last_words("bad\nsuperblock\n") == "bad superblock"


def test_requests_and_states_cross_the_wire():
    image = ImageState(Claim(OWNER, 3, clients=("a",)), 512, (Snapshot("s", 1.5, 512),))
    pool = PoolState("id", "pool", "user", ("m",), 3, 2, "zone", zones={"class": 1.0})
    request = ask.Create("a1", OWNER, 512, 0, ask.Source("other"))
    message = {"request": request, "state": StorageState(pool, {"a1": image})}
    assert wire.decode(wire.encode(message)) == message


@pytest.fixture
def askers(tmp_path):
    (tmp_path / "storage.yml").write_text("storage: {fast: {engine: ceph-rbd, conf: c, pool: p}}")
    answers = queue.Queue()
    made = storage_asker.StorageAskers(answers.put, Catalog(tmp_path / "storage.yml", many=False))
    yield made, answers
    made.stop()


@pytest.mark.parametrize(
    ("storage", "request_", "said"),
    [
        ("slow", ask.Inspect(), "there is no storage class slow"),
        ("fast", ask.Inspect(), "/c does not exist"),
        ("fast", ask.Create("a1", OWNER, 512, 0, ask.Source("other")), "may not be cloned"),
    ],
)
def test_a_class_that_cannot_be_used_is_refused(askers, storage, request_, said):
    made, answers = askers
    made.ask(AskStorage("1", "db", storage, request_))
    answer = answers.get(timeout=60)
    assert (answer.id, answer.state, answer.fault) == ("1", None, Fault.REFUSED)
    assert said in answer.text


def test_inspections_and_growth_do_not_wait_for_copies(askers, monkeypatch):
    def carry_out(_storage, _service, request, stopped: threading.Event):
        if isinstance(request, ask.Flatten):
            stopped.wait()
        return ImageState(None, None)

    monkeypatch.setattr(storage_asker, "carry_out", carry_out)
    made, answers = askers
    for number in range(20):
        made.ask(AskStorage(str(number), "db", "fast", ask.Flatten("a1")))
    made.ask(AskStorage("look", "db", "fast", ask.Inspect()))
    made.ask(AskStorage("grow", "db", "fast", ask.Grow("a1", 1024)))
    assert {answers.get(timeout=60).id for _ in range(2)} == {"look", "grow"}
