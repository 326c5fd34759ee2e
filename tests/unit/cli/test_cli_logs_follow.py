"""`holdfast logs -f` with a scheduler that gives prepared answers."""

import subprocess
import sys
import threading

import pytest

from holdfast.mesos.sandbox import Cursor, Output
from holdfast_cli.client.connection import reply_of
from holdfast_cli.errors import NotFound, Trouble, Unknown, Unreachable
from holdfast_cli.observe import log_follower
from holdfast_cli.observe.log_printer import Printer
from holdfast_cli.observe.log_stream import Part, Stream
from tests.unit.api.agents import ToldAgents
from tests.unit.api.pictures import Source
from tests.unit.api.serving import serving, single_app


class Answers:
    """Gives each task its answers in turn, and then hangs until it is `over`."""

    url = "http://scheduler"

    def __init__(self, **answers):
        self.answers, self.asked, self.over = answers, [], threading.Event()

    def get(self, *path, query):
        left = self.answers[query["task"]]
        if not left:
            self.over.wait()
            raise Unreachable("over")
        self.asked.append(query)
        if isinstance(answer := left.pop(0), Exception):
            raise answer
        return reply_of(answer)


def said(text, launch="1", **more):
    return {"text": text, "launch": launch, "next": 1, "cursor": f"after {text}", **more}


def stream(task="a"):
    return Stream("db-0", task, "stdout", {"lines": 20})


@pytest.fixture
def follow(monkeypatch, capsys):
    """Follow until `end` is printed; return stdout and stderr."""
    for name in ("BUSY_SECONDS", "IDLE_SECONDS", "LIST_SECONDS", "HELD_SECONDS"):
        monkeypatch.setattr(log_follower, name, 0.001 * (name != "HELD_SECONDS"))
    seen = ["", ""]

    def has_left():
        seen[:] = map(str.__add__, seen, capsys.readouterr(), strict=True)
        return "end" in seen[0]

    def run(api):
        monkeypatch.setattr(log_follower, "_reader_has_left", has_left)
        with pytest.raises(BrokenPipeError):
            log_follower.Follower(api, [stream()], lambda: list(map(stream, api.answers))).run()
        api.over.set()
        return seen

    return run


def test_it_outlives_each_error_and_keeps_its_place(follow):
    errors = [Unreachable("away"), Unreachable("away"), Unknown("401"), Trouble("503"), [], {}]
    errors += [NotFound("404"), RecursionError(), said("x", gaps=1)]
    api = Answers(a=[said("one\nt"), *errors, said("wo\nend\n")])
    out, err = follow(api)
    assert out == "one\ntwo\nend\n"
    assert {each["cursor"] for each in api.asked[1:]} == {"after one\nt"}
    assert (err.count("away"), err.count("can be read again")) == (1, 1)


def test_no_line_spans_a_gap_or_a_restart_and_the_last_needs_no_newline(follow):
    parts = [
        said("cut"),
        said("dies", gaps=["9 bytes are skipped"]),
        said("end", "2"),
        said("", "2"),
    ]
    assert follow(Answers(a=parts)) == ["cut\ndies\nend", "a, stdout: 9 bytes are skipped.\n"]


def test_a_new_task_is_followed_while_another_does_not_answer(follow):
    assert follow(Answers(a=[], b=[said("end\n")])) == ["b  end\n", ""]


def test_a_task_that_had_no_output_yet_is_read_from_its_beginning(follow):
    api = Answers(a=[NotFound("no launch"), said("end\n")])
    follow(api)
    assert api.asked[-1]["offset"] == "0"


def test_an_older_scheduler_is_followed_by_offsets_with_a_warning(follow):
    texts = [("one\n", "1"), ("d\n", "2"), ("end\n", "2")]
    api = Answers(a=[{"text": text, "launch": launch, "next": 2} for text, launch in texts])
    out, err = follow(api)
    assert (out, err.count("older than 0.9.0")) == ("one\nend\n", 1)
    assert [each.get("offset") for each in api.asked] == [None, "2", "0"]


def test_without_follow_it_ends_although_the_task_writes_on():
    api = Answers(a=[said("abcd", next=4 * n, left=8) for n in range(1, 9)])
    assert [part.text for part in stream().until_now(api)] == ["abcd"] * 3


def test_an_unfinished_line_is_continued_and_never_joined_with_another(capsys):
    a, b = stream("a"), stream("b")
    printer = Printer([a, b])
    for each, text in ((a, "loads"), (a, "..."), (b, "other\n\n"), (a, "\ndone\n")):
        printer.show(each, Part(text, "1", 0, ()))
        printer.flush(each)
    assert capsys.readouterr().out == "a  loads...\nb  other\nb  \na  done\n"


def test_it_ends_silently_when_nobody_reads_a_quiet_task():
    def output(wanted):
        cursor = Cursor("agent", f"{wanted.executors}1", 0, "stdout", 4, 0)
        return Output(cursor.executor, "" if wanted.cursor else "one\n", 4, cursor)

    with serving(single_app(Source(), agents=ToldAgents(output))) as url:
        command = [sys.executable, "-m", "holdfast_cli.main", "--url", url, "logs", "etcd-0", "-f"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen([*command, "--stdout"], **pipes) as process:
            try:
                assert process.stdout.readline() == b"one\n"
                process.stdout.close()
                assert (process.wait(30), process.stderr.read()) == (1, b"")
            finally:
                process.kill()


def test_a_line_that_keeps_growing_is_shown(follow):
    assert follow(Answers(a=[said("\r1%"), said("\rend")]))[0] == "\r1%\rend"


def test_it_says_that_the_last_lines_of_a_removed_instance_may_be_missing(follow):
    gone = NotFound("There is no pod instance 'db-0'. Did you mean 'db-1'?")
    _, err = follow(Answers(a=[said("one\n"), gone, said("end\n")]))
    assert "'db-0'. Its last lines may be missing" in err
