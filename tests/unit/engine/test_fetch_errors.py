"""Why files could not be fetched, of what the agent's fetcher wrote."""

import pytest

from holdfast.core.effects import ReadFetchError
from holdfast.core.events import FetchErrorRead
from holdfast.engine.fetch_errors import FetchErrorReader, fetch_error, start_error
from holdfast.mesos.agent_api import NoAnswer
from holdfast.mesos.sandbox import Output, OutputWanted

WROTE = """\
I1222 03:46:58.123 7 fetcher.cpp:577] Fetching URI 'http://me:pw@files/db.tgz'
E1222 03:46:58.223 7 fetcher.cpp:615] EXIT with status 1: Failed to fetch \
'http://me:pw@files/db.tgz': Error downloading resource, received HTTP return code 404
"""
TOLD = (
    "cannot fetch http://(not shown)@files/db.tgz: Error downloading resource,"
    " received HTTP return code 404"
)


def test_the_reason_is_told_without_passwords() -> None:
    assert fetch_error(WROTE) == TOLD
    assert fetch_error("Fetched everything\n") == ""


def test_the_reason_for_a_file_of_the_agent_is_that_of_cp() -> None:
    wrote = (
        "cp: cannot open '/opt/db.tgz' for reading: Permission denied\n"
        "E1222 03:46:58.223 7 fetcher.cpp:615] EXIT with status 1: Failed to fetch '/opt/db.tgz':"
        " cp failed with status: 256\n"
    )
    assert fetch_error(wrote) == (
        "cannot fetch /opt/db.tgz: cannot open '/opt/db.tgz' for reading: Permission denied"
    )


@pytest.mark.parametrize("date", ["1222", "20261222"])
def test_a_note_of_the_fetcher_is_not_why_an_executor_ended(date: str) -> None:
    note = f"I{date} 03:46:58.223 7 fetcher.cpp:623] Successfully fetched all URIs into '/a'\n"
    assert start_error(note) == ""
    assert start_error(f"{note}sh: 1: python3: not found\n") == "sh: 1: python3: not found"


def test_the_failed_launch_is_read_although_another_has_begun() -> None:
    outputs = {"db__db-0__1": WROTE, "db__db-0__2": ""}

    def read(wanted: OutputWanted) -> Output:
        executor = wanted.last or max(outputs)
        return Output(executor, outputs[executor], 0)

    question = ReadFetchError("db-0", "task", "agent", "framework", "db__db-0__", "db__db-0__1")
    assert FetchErrorReader(read, [].append).answer(question).text == TOLD


def test_an_agent_that_does_not_tell_is_no_fault() -> None:
    question = ReadFetchError("db-0", "task", "agent", "framework", "db__db-0__")

    def read(wanted: OutputWanted) -> Output:
        assert (wanted.agent_id, wanted.executors, wanted.stream) == (
            *("agent", "db__db-0__"),
            "stderr",
        )
        return Output("executor", WROTE, 0)

    def refuses(wanted: OutputWanted) -> Output:
        raise NoAnswer("the agent has removed that sandbox already")

    for reads, text in ((read, TOLD), (refuses, "")):
        told: list[FetchErrorRead] = []
        assert FetchErrorReader(reads, told.append).answer(question) == FetchErrorRead(
            "db-0", "task", text
        )
