"""A reader keeps its place in what the executor's real writer writes, or learns what is missing."""

import os
import random
import shutil
from contextlib import closing
from dataclasses import replace

import pytest

from holdfast.mesos import sandbox
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.sandbox import read_output
from holdfast_executor import output
from holdfast_executor.contract import output_count
from tests.sampling import sample
from tests.unit.mesos.sandboxes import WANTED, FolderAgent, Reader


@pytest.fixture
def agent(tmp_path):
    return FolderAgent(tmp_path / "agent")


@pytest.fixture(params=[True, False], ids=["counting", "older executor"])
def counts(request, monkeypatch):
    if not request.param:
        monkeypatch.setattr(output.Counter, "_store", lambda self: None)
    return request.param


def writer(file, limit):
    return closing(output.RotatingFile(str(file), limit))


@pytest.mark.parametrize("seed", sample(range(4)))
def test_files_are_rotated_between_any_two_calls(agent, counts, seed):
    """https://github.com/kubernetes/kubernetes/issues/126564"""
    whole = "".join(f"{n} \N{SNOWMAN}\n" for n in range(2000))
    unwritten, chance, reader = bytearray(whole.encode()), random.Random(seed), Reader(agent)
    with writer(agent.launch("a"), 1500) as file:

        def write():
            size = chance.randrange(40)
            file.write(bytes(unwritten[:size]))
            del unwritten[:size]

        agent.before = write
        while unwritten:
            reader.read(offset=0)
        assert (reader.catch_up(), reader.gaps) == (whole, [])


def test_a_reader_learns_of_output_that_was_deleted_before_it_came(agent, counts):
    reader = Reader(agent)
    with writer(agent.launch("a"), 10) as file:
        file.write(b"aaaa")
        reader.read()
        for data in (b"b" * 6, b"c" * 10, b"d" * 10, b"e" * 5):
            file.write(data)
    assert reader.catch_up(limit=4) == "aaaa" + "d" * 10 + "e" * 5
    (gap,) = reader.gaps
    assert gap.startswith("16 bytes are skipped" if counts else "an unknown amount")
    for start in ({"lines": 5}, {"since": 1}):
        late = Reader(agent)
        assert late.catch_up(**start) == "d" * 10 + "e" * 5
        assert late.gaps[0].startswith("earlier output")


def test_each_byte_of_a_flood_is_either_read_or_counted(agent):
    reader, numbers = Reader(agent), iter(range(10_000))
    with writer(agent.launch("a"), 10) as file:
        reader.read()
        agent.before = lambda: file.write(b"%04d\n" % next(numbers))
        for _ in range(3):
            reader.read()
        agent.before = lambda: None
    lines = reader.catch_up().split()
    assert lines == sorted(set(lines))
    assert len(reader.text) + sum(int(gap.split()[0]) for gap in reader.gaps) == 5 * next(numbers)


def test_files_with_equal_content_are_told_apart(agent):
    reader = Reader(agent)
    with writer(agent.launch("a"), 8) as file:
        for _ in range(20):
            file.write(b"y\ny\n")
            reader.read()
            file.write(b"y\ny\n")
    assert (reader.catch_up(), reader.gaps) == ("y\n" * 80, [])


def test_a_read_in_the_middle_of_a_rotation_repeats_nothing(agent, counts, monkeypatch):
    reader, add = Reader(agent), output.Counter.add
    monkeypatch.setattr(sandbox, "ROTATION_SECONDS", 0)
    monkeypatch.setattr(output.Counter, "add", lambda *a: (reader.read(), add(*a), reader.read()))
    with writer(agent.launch("a"), 2) as file:
        for letter in "abcdefg":
            file.write(letter.encode())
            reader.read()
    assert (reader.text, reader.gaps) == ("abcdefg", [])


@pytest.mark.parametrize("clear", [lambda path: path.unlink(), lambda path: path.write_text("")])
def test_it_goes_on_after_somebody_has_cleared_the_file(agent, clear):
    """https://github.com/kubernetes/kubernetes/issues/28369"""
    reader, path = Reader(agent), agent.launch("a")
    with writer(path, 1000) as file:
        file.write(b"one\n")
        reader.read()
        file.write(b"two\n")
        clear(path)
        reader.read()
        file.write(b"three and more\n")
    assert reader.catch_up() == "one\nthree and more\n"
    assert [gap[:7] for gap in reader.gaps] == ["4 bytes"]


def test_all_files_of_a_container_logger_are_read(agent):
    reader, path = Reader(agent), agent.launch("a", b"one\n")
    reader.read()
    for name, text in {"stderr.2": "one\ntwo\n", "stderr.1": "three\n", "stderr": "four"}.items():
        path.with_name(name).write_text(text)
    assert (reader.catch_up(), reader.gaps) == ("one\ntwo\nthree\nfour", [])


def test_the_own_file_of_a_task_is_read_from_its_beginning_when_it_appears(agent):
    reader, path = Reader(agent), agent.launch("a", b"fetched\n")
    reader.read()
    path.with_name("server.stderr").write_text("the server starts\n")
    assert (reader.catch_up(), reader.gaps) == ("fetched\nthe server starts\n", [])


def test_last_words_and_each_launch_in_between_are_read(agent):
    """https://github.com/wercker/stern/issues/70"""
    reader, path = Reader(agent), agent.launch("z", b"one\n")
    reader.read("z")
    path.write_bytes(b"one\nlast\xc3")
    os.utime(path, (101, 101))
    assert reader.catch_up("a") == "one\nlast\ufffd", "the next launch is not there yet"
    for at, (name, data) in enumerate({"c": b"two\n", "b": b"", "a": b"three\n"}.items()):
        agent.launch(name, data, 200 + at)
    agent.away = True
    with pytest.raises(NoAnswer):
        reader.read()
    agent.away = False
    assert (reader.catch_up(), reader.gaps) == ("one\nlast\ufffdtwo\nthree\n", [])


@pytest.mark.parametrize("former", ["ended", "runs", "away", "removed"])
def test_an_instance_is_followed_to_another_agent(agent, tmp_path, former):
    other = FolderAgent(tmp_path / "other")
    reader, path = Reader(agent, other=other), agent.launch("a", b"one\n")
    reader.read()
    path.write_bytes(b"one\nlast\n")
    os.utime(path, (101, 101))
    for name, at in {"long ago": 50, "two": 200, "three": 300}.items():
        other.launch(name, f"{name}\n".encode(), at)
    agent.away, agent.running = former == "away", {path.parent.name} if former == "runs" else ()
    if former == "removed":
        shutil.rmtree(path.parent)
    last = "last\n" if former in ("ended", "runs") else ""
    assert reader.catch_up("three", agent_id="other") == f"one\n{last}two\nthree\n"
    assert len(reader.gaps) == (former != "ended")


def test_the_order_of_launches_is_not_that_of_a_restarted_agent(agent):
    """It recovers them from a hash map: `Slave::recoverFramework` in src/slave/slave.cpp."""
    for opened, (name, at) in enumerate({"c": 1, "e": 2, "b": 2, "d": 3, "a": 3}.items()):
        count = agent.launch(name, name.encode(), at).with_name(output_count.file_of("stderr"))
        count.write_bytes(output_count.encode(output_count.Count(opened)))
    readers = [Reader(agent) for _ in range(5)]
    for previous, reader in enumerate(readers):
        reader.read(previous=previous)
    assert [reader.text for reader in readers] == list("adbec")


@pytest.mark.parametrize(
    ("running", "last"),
    [("ac", "c"), ("c", "b")],
    ids=["an executor outlasts the next one", "a launch follows during the request"],
)
def test_no_launch_is_skipped_after_two_quick_restarts(agent, running, last):
    reader = Reader(agent)
    agent.launch("a", b"a\n", 1)
    reader.catch_up()
    agent.launch("b", b"b\n", 2)
    agent.launch("c", b"c\n", 3)
    agent.running = {WANTED.executors + name for name in running}
    reader.read(last)
    assert reader.catch_up("c") == "a\nb\nc\n"


def test_a_job_is_shown_from_the_launch_that_ran_it(agent):
    agent.launch("a", b"").with_name("init.stderr").write_text("done\n")
    agent.launch("b", b"of the server\n")
    wanted = replace(WANTED, task="init", own_file=True, last=f"{WANTED.executors}b")
    assert read_output(lambda _: agent, wanted).text == "done\n"
    assert read_output(lambda _: agent, replace(wanted, task="other")).gaps
