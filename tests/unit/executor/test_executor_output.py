"""Bounded output files, and the agent's own container loggers left in charge."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from holdfast_executor.output import Passthrough, Pump, RotatingFile, sandbox_stream, telling_line
from holdfast_executor.reactor import READ, Reactor


@pytest.fixture
def pipe() -> Iterator[tuple[int, int]]:
    ends = os.pipe()
    yield ends
    for end in ends:
        os.close(end)


def test_a_full_file_moves_aside_and_replaces_the_one_before(tmp_path: Path) -> None:
    path = tmp_path / "stdout"
    file = RotatingFile(str(path), limit=10)
    for number in range(5):
        file.write(b"%d234567890" % number)
    file.write(b"rest")
    file.close()
    assert path.read_bytes() == b"rest"
    assert (tmp_path / "stdout.1").read_bytes() == b"4234567890"
    notes = [".stdout.1.times", ".stdout.count", ".stdout.times"]
    assert sorted(entry.name for entry in tmp_path.iterdir()) == [*notes, "stdout", "stdout.1"]


def test_it_is_noted_when_what_was_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.time", lambda: 100.0)
    file = RotatingFile(str(tmp_path / "stdout"), limit=15)
    for at in (100, 105, 112, 130, 131):
        monkeypatch.setattr("time.time", lambda at=at: float(at))
        file.write(b"12345")
    file.close()
    assert (tmp_path / ".stdout.1.times").read_text() == "100 0\n112 10\n"
    assert (tmp_path / ".stdout.times").read_text() == "130 0\n"


def test_what_was_there_counts(tmp_path: Path) -> None:
    path = tmp_path / "stdout"
    path.write_bytes(b"12345678")
    file = RotatingFile(str(path), limit=10)
    file.write(b"90")
    file.close()
    assert (tmp_path / "stdout.1").read_bytes() == b"1234567890"


def test_lost_output_is_told_once_there_is_room_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = RotatingFile(str(tmp_path / "stdout"))

    def no_room(fd: int, data: bytes) -> int:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as full:
        full.setattr(os, "write", no_room)
        file.write(b"lost")
        file.write(b"lost too")
    file.write(b"kept")
    file.close()
    text = (tmp_path / "stdout").read_text()
    assert text == "\n[12 bytes of output lost: the disk was full]\nkept"


def test_the_file_the_agent_opened_is_taken_over(tmp_path: Path) -> None:
    standard = os.open(tmp_path / "stdout", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    stream = sandbox_stream(str(tmp_path), "stdout", standard)
    assert isinstance(stream, RotatingFile)
    stream.write(b"through the file\n")
    os.write(standard, b"through the descriptor\n")
    stream.close()
    os.close(standard)
    expected = b"through the file\nthrough the descriptor\n"
    assert (tmp_path / "stdout").read_bytes() == expected


@pytest.mark.parametrize("present", [True, False])
def test_the_pipe_of_a_container_logger_is_used_as_it_is(
    tmp_path: Path, pipe: tuple[int, int], present: bool
) -> None:
    if present:
        (tmp_path / "stdout").write_bytes(b"written by the logger")
    stream = sandbox_stream(str(tmp_path), "stdout", pipe[1])
    assert isinstance(stream, Passthrough)
    stream.write(b"line\n")
    assert os.read(pipe[0], 100) == b"line\n"


def test_a_dead_container_logger_does_not_end_the_task() -> None:
    reading, writing = os.pipe()
    os.close(reading)
    Passthrough(writing).write(b"nobody reads this\n")
    os.close(writing)


def test_the_last_line_with_text_tells_of_a_failure() -> None:
    kept: list[bytes] = []
    pump = Pump(Reactor(), kept.append)
    os.write(pump.write_end, b"first\n" + b"x" * 3000 + b"\n  the reason  \n\n \n")
    pump.started()
    pump.finish()
    assert pump.telling_line() == "the reason"
    assert b"".join(kept).startswith(b"first\n")


@pytest.mark.parametrize(
    ("output", "told"),
    [
        (
            "/var/lib/mesos/slaves/1-S0/frameworks/1-0000/executors/db__node-0__1/runs/"
            "070079c8-cd5e-43be-bf6a-51b2f255909b/save.sh: line 14: aws: command not found",
            "save.sh: line 14: aws: command not found",
        ),
        (
            "LOG: starting\nFATAL:  could not create lock file\nLOG: database system is shut down",
            "FATAL:  could not create lock file / LOG: database system is shut down",
        ),
        (
            "*** FATAL CONFIG FILE ERROR (Redis 7) ***\nReading line 2\n>>> 'x'\nBad directive",
            "*** FATAL CONFIG FILE ERROR (Redis 7) *** / Reading line 2 / >>> 'x' / Bad directive",
        ),
        (
            'Traceback (most recent call last):\n  File "a.py", line 1\nValueError: no port',
            "ValueError: no port",
        ),
        (
            "Exception in main\n\tat a.B(B.java:1)\nCaused by: java.net.BindException: in use\n"
            "\tat a.C(C.java:2)\n\t... 12 more",
            "Caused by: java.net.BindException: in use",
        ),
        ("panic: no leader\n\ngoroutine 1 [running]:", "panic: no leader"),
        ("an old ERROR\n" + "fine\n" * 20, "fine"),
        ("x" * 500 + " ERROR: disk full " + "y" * 100, None),
    ],
)
def test_the_line_that_is_marked_as_an_error_is_told(output: str, told: str | None) -> None:
    line = telling_line(output.encode())
    assert len(line) <= 500
    assert "ERROR: disk full" in line if told is None else line == told


GO_FRAMES = (
    "panic({0xe1c0a0, 0xc0001})\n\truntime/panic.go:890 +0x262\n"
    "go.uber.org/zap.(*Logger).Panic(0xc0?, {0x10, 0x2a})\n\tzap/logger.go:258 +0x59\n"
    "main.f(...)\n\tmain.go:9\ncreated by main.main in goroutine 1\n\tmain.go:28 +0x17\n"
)
GO_LOG = (
    '{"level":"panic","ts":"12:46","msg":"failed to recover","error":"no snapshot file",'
    '"stacktrace":"' + "etcd/server.(*S).New\\n\\tetcd/server.go:473\\n" * 300 + '"}\n'
)
JAVA_FRAMES = "\tat java.base/a.Error.run(Error.java:1) ~[a.jar:1]\n" * 300
CRASHES = {
    "go panic": (
        f"panic: no leader\n\ngoroutine 1 [running]:\n{GO_FRAMES * 9}",
        "panic: no leader",
    ),
    "go fatal error": (
        "fatal error: concurrent map writes\n"
        + f"\ngoroutine 7 [select]:\n{GO_FRAMES}" * 500
        + "rax    0x0\nrflags 0x286\n",
        "fatal error: concurrent map writes",
    ),
    "go log": (GO_LOG, "panic: failed to recover: no snapshot file"),
    "go log and panic": (
        f"{GO_LOG}panic: failed to recover\n\ngoroutine 1 [running]:\n{GO_FRAMES}",
        "panic: failed to recover: no snapshot file",
    ),
    "java": (
        f"a.StartException: no start\n{JAVA_FRAMES}Caused by: a.BindException: in use\n"
        f"{JAVA_FRAMES}\tSuppressed: a.IOException: closed\n\t... 3 common frames omitted\n",
        "Caused by: a.BindException: in use",
    ),
    "java log": (
        '{"message":"no start","level":"ERROR","stack_trace":"a.BindException: in use\\n'
        '\\tat a.B(B.java:1)"}',
        "ERROR: no start: a.BindException: in use",
    ),
    "python": (
        'Traceback (most recent call last):\n  File "a.py", line 1, in f\n'
        "    log.fatal(port())\n              ^^^^^^\nKeyError: 'PORT'\n",
        "KeyError: 'PORT'",
    ),
    "rust": (
        "thread 'main' panicked at src/main.rs:2:5:\nno config\nstack backtrace:\n"
        + "   0: core::panic::run\n             at /rustc/library/panic.rs:142:14\n" * 30
        + "note: Some details are omitted, run with `RUST_BACKTRACE=full` for more.\n",
        "thread 'main' panicked at src/main.rs:2:5: / no config",
    ),
    "only frames": ("\tat a.B(B.java:1)\n", "at a.B(B.java:1)"),
    "broken json": ('{"stack": [', '{"stack": ['),
    "json without a trace": ('{"msg":"stack"}', '{"msg":"stack"}'),
}


@pytest.mark.parametrize("kind", CRASHES)
def test_the_cause_of_a_crash_is_told_and_not_its_stack_trace(kind: str) -> None:
    output, cause = CRASHES[kind]
    pump = Pump(Reactor(), None)
    for line in output.splitlines(keepends=True):
        os.write(pump.write_end, line.encode())
        pump._take()
    pump.started()
    pump.finish()
    assert pump.telling_line() == cause


def test_without_output_nothing_is_told() -> None:
    pump = Pump(Reactor(), None)
    pump.started()
    pump.finish()
    assert pump.telling_line() == ""


def test_a_file_that_somebody_removes_or_moves_is_begun_anew(tmp_path: Path) -> None:
    path = tmp_path / "stdout"
    file = RotatingFile(str(path), limit=10)
    file.write(b"one")
    path.unlink()
    file.write(b"two")
    assert path.read_bytes() == b"two"
    path.rename(tmp_path / "kept")
    file.write(b"0123456789")
    file.write(b"three")
    file.close()
    assert path.read_bytes() == b"three"
    assert (tmp_path / "kept").read_bytes() == b"two0123456789"


def test_a_closed_pump_takes_nothing_from_the_pipe_that_has_got_its_number():
    """A child ends and another starts in the turn of the loop that finds the first pipe ready."""
    reactor, first, second = Reactor(), [], []
    woken, wake = os.pipe()

    def exchange():
        reactor.unwatch(woken)
        former.finish()
        pump = Pump(reactor, second.append)
        os.write(pump.write_end, b"second")
        pump.started()
        reactor.call_later(0, pump.finish)
        reactor.call_later(0, reactor.stop)

    os.write(wake, b"!")
    reactor.watch(woken, READ, exchange)
    former = Pump(reactor, first.append)
    os.write(former.write_end, b"first")
    former.started()
    reactor.run()
    os.close(woken)
    os.close(wake)
    assert (first, second) == ([b"first"], [b"second"])
