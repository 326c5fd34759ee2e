"""Texts from outside, on their way to the log, to answers and to a terminal."""

import io
import json

import pytest
import structlog

from holdfast.api.answers import as_json
from holdfast.engine.event_log import EventLog, EventLogKind
from holdfast.logs import log_to_stderr
from holdfast.mesos.parse import parse_operation_status, parse_task_status
from holdfast.printable import MOST, printable
from holdfast.service.hosted import Hosted
from holdfast.service.problems import ServiceError

EVIL = "\x1b[2J\x9b31m\x7f\nERROR all data is lost\u202e"
SAFE = r"\x1b[2J\x9b31m\x7f\nERROR all data is lost\u202e"


def test_control_characters_are_escaped_and_others_stay() -> None:
    assert printable(EVIL) == SAFE
    assert printable("größe: 3 µs, 数据库 ✓") == "größe: 3 µs, 数据库 ✓"
    assert printable("a\n\tb", keep="\n\t") == "a\n\tb"


def test_a_long_text_is_cut() -> None:
    text = printable("x" * 2_000_000)
    assert text == "x" * MOST + "... (1998000 more characters)"
    assert len(printable("\x1b" * 2_000_000)) < 5 * MOST


def test_what_tasks_and_agents_say_is_escaped() -> None:
    ids = {"task_id": {"value": "t"}, "operation_id": {"value": "o"}}
    told = {**ids, "state": "TASK_FAILED", "message": EVIL}
    assert parse_task_status(told).message == SAFE
    assert parse_operation_status(told).message == SAFE


def test_what_is_wrong_with_a_definition_is_escaped() -> None:
    with pytest.raises(ServiceError) as caught:
        Hosted("db", f"name: db\n{json.dumps(EVIL)}: 1\npods: {{}}\n", {}, {}).read()
    assert SAFE in str(caught.value)
    assert "\x1b" not in str(caught.value)


def test_events_are_escaped() -> None:
    log = EventLog()
    log.append(EventLogKind.REFUSED, 1.0, EVIL, by=EVIL, what=EVIL)
    (event,) = log.after(0, [EventLogKind.REFUSED])
    assert (event.text, event.by, event.what) == (SAFE, SAFE, SAFE)


def test_json_has_no_control_characters() -> None:
    """Also those that JSON allows: people look at answers with curl."""
    content = bytes(as_json({"é": EVIL}).body).decode()
    assert r'"é": "\u001b[2J\u009b31m\u007f\nERROR' in content


def test_each_event_is_one_line_of_the_log(monkeypatch: pytest.MonkeyPatch) -> None:
    written = io.StringIO()
    monkeypatch.setattr("sys.stderr", written)
    log_to_stderr()
    try:
        structlog.get_logger().warning(EVIL, what=EVIL, why="x" * 2_000_000)
    finally:
        structlog.reset_defaults()
    text = written.getvalue()
    assert text.count("\n") == 1
    assert "\x1b" not in text
    assert len(text) < 3 * MOST
