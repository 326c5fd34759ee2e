"""The project's own parsers refuse damaged and oversized input, however it is split."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from holdfast.mesos.recordio import RecordDecoder, RecordIOError
from holdfast_executor import stream, websocket
from holdfast_executor.contract import mustache
from holdfast_executor.stream import RecordParser, ResponseParser, StreamError
from tests.unit.executor.test_executor_wire import CHUNKED

HEAD = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


def open_socket():
    socket = websocket.WebSocket("host", "/", "token")
    socket.open = True
    return socket


def parsed(parser, data, size):
    """Return all results; None for a refusal."""
    try:
        return [
            one for at in range(0, len(data), size) for one in parser.feed(data[at : at + size])
        ]
    except StreamError, RecordIOError:
        return None


@pytest.mark.parametrize(
    ("make", "valid"),
    [
        (ResponseParser, CHUNKED),
        (RecordParser, b"3\nabc0\n10\n0123456789"),
        (RecordDecoder, b"3\nabc0\n10\n0123456789"),
        (open_socket, b"\x81\x02ab\x82\x7e\x00\x01a\x82\x7f" + bytes(8)),
    ],
)
@settings(derandomize=True)
@given(st.integers(0, 100), st.integers(0, 2), st.binary(max_size=3), st.integers(1, 9))
def test_damaged_input_gives_the_same_in_any_pieces(make, valid, at, removed, added, size):
    at %= len(valid)
    data = valid[:at] + added + valid[at + removed :]
    assert parsed(make(), data, size) == parsed(make(), data, len(data))


INVALID = {
    "superscript in the status": b"HTTP/1.1 \xb200 OK\r\n\r\n",
    "superscript in the length": b"HTTP/1.1 200 OK\r\nContent-Length: \xb2\r\n\r\n",
    "long length": b"HTTP/1.1 200 OK\r\nContent-Length: " + b"1" * 5000 + b"\r\n\r\n",
    "long head": b"HTTP/1.1 200 OK\r\nA: " + b"a" * 70_000 + b"\r\n\r\n",
    "negative chunk": HEAD + b"-2\r\nabcdef",
    "overfull chunk": HEAD + b"1\r\nabc\r\n",
    "endless size": HEAD + b"1" * 70_000,
    "endless trailer": HEAD + b"0\r\n" + b"a" * 70_000,
}


@pytest.mark.parametrize("name", INVALID)
def test_an_invalid_response_is_refused(name):
    for size in (1000, 100_000):
        assert parsed(ResponseParser(), INVALID[name], size) is None


def test_nothing_is_kept_after_the_end_of_a_response():
    parser = ResponseParser()
    assert parser.feed(CHUNKED + b"more") + parser.feed(b"more") == b"hello world"
    assert not parser._buffer


def test_a_websocket_has_limits():
    assert parsed(websocket.WebSocket("host", "/", "token"), b"a" * 70_000, 1000) is None
    assert parsed(open_socket(), b"\x82\x7f" + (websocket.MOST_BYTES + 1).to_bytes(8), 1) is None


@pytest.mark.parametrize("record", [b"", b"\xff", b"[]", b"[" * 100_000], ids=len)
def test_a_record_must_be_an_object(record):
    with pytest.raises(StreamError):
        stream.message_in(record)


def test_a_template_has_limits():
    with pytest.raises(mustache.TemplateError, match="more than 100000 tags"):
        mustache.render("{{A}}" * (mustache.MOST_TAGS + 1), {})
    with pytest.raises(mustache.TemplateError, match="characters, which is the limit"):
        mustache.names("a" * (mustache.LONGEST_TEMPLATE + 1))
    with pytest.raises(mustache.TemplateError, match=r"^.{,200}is never closed"):
        mustache.render("{{#" + "a" * 10_000 + "}}", {})
