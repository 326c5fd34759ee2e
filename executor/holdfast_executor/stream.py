"""Incremental parsers for HTTP/1.1 responses and RecordIO. No I/O.

The standard library's HTTP client takes 30 ms and 5 MB to import, at every task launch. An executor
needs only POST, status codes, Content-Length and chunks (RFC 9112).
"""

from __future__ import annotations

import json
from typing import Any

MAX_HEAD = 64 * 1024
"""The most bytes of a head, and of a line between chunks."""
MAX_RECORD = 64 * 1024 * 1024


class StreamError(ValueError):
    """The data is not a valid HTTP response or RecordIO."""


def take_until(buffer: bytearray, ending: bytes, what: str) -> str | None:
    """Remove and return the text before `ending`; None until that is there. Raises StreamError."""
    end = buffer.find(ending, 0, MAX_HEAD)
    if end < 0:
        if len(buffer) >= MAX_HEAD:
            raise StreamError(f"{what} has more than {MAX_HEAD} bytes")
        return None
    text = buffer[:end].decode("latin-1")
    del buffer[: end + len(ending)]
    return text


def _number(text: str, base: int, what: str) -> int:
    """Accept only digits: `int` also takes signs, underscores and other alphabets."""
    if not 0 < len(text) <= 20 or text.lower().strip("0123456789abcdef"[:base]):
        raise StreamError(f"invalid {what}: {text[:40]!r}")
    return int(text, base)


class ResponseParser:
    """Parses one HTTP response piece by piece.

    `status` is None until the head is complete; `ended` is true when the body is complete. A body
    without length or chunks ends with the connection.
    """

    __slots__ = ("_buffer", "_chunked", "_remaining", "_trailers", "ended", "headers", "status")

    def __init__(self) -> None:
        self.status: int | None = None
        self.headers: dict[str, str] = {}
        self.ended = False
        self._buffer = bytearray()
        self._chunked = False
        self._trailers = False
        self._remaining: int | None = None

    def feed(self, data: bytes) -> bytes:
        """Add `data` and return the new bytes of the body. Raises StreamError."""
        self._buffer += data
        while self.status is None:
            if not self._read_head():
                return b""
        body = bytearray()
        if self._chunked:
            while not self.ended and self._read_chunk(body):
                pass
        elif self._remaining is None:
            body += self._buffer
            self._buffer.clear()
        else:
            part = self._buffer[: self._remaining]
            del self._buffer[: self._remaining]
            self._remaining -= len(part)
            self.ended = self._remaining == 0
            body += part
        if self.ended:
            self._buffer.clear()
        return bytes(body)

    def _read_head(self) -> bool:
        head = take_until(self._buffer, b"\r\n\r\n", "the head of the response")
        if head is None:
            return False
        lines = head.split("\r\n")
        version, _, rest = lines[0].partition(" ")
        code = rest[:3]
        if not version.startswith("HTTP/1.") or len(code) < 3 or not code.isdecimal():
            raise StreamError(f"not an HTTP response: {lines[0][:80]!r}")
        if code in ("100", "102", "103"):  # an interim response: the final one follows
            return True
        for line in lines[1:]:
            name, _, value = line.partition(":")
            self.headers[name.strip().lower()] = value.strip()
        self.status = int(code)
        self._chunked = self.headers.get("transfer-encoding", "").lower() == "chunked"
        length = self.headers.get("content-length")
        if not self._chunked and length is not None:
            self._remaining = _number(length, 10, "Content-Length")
            self.ended = self._remaining == 0
        return True

    def _read_chunk(self, body: bytearray) -> bool:
        if self._remaining:
            part = self._buffer[: self._remaining]
            del self._buffer[: self._remaining]
            self._remaining -= len(part)
            body += part
            return bool(part)
        line = take_until(self._buffer, b"\r\n", "a line between chunks")
        if line is None:
            return False
        if self._trailers:
            self.ended = not line
        elif self._remaining == 0:
            if line:
                raise StreamError("a chunk is longer than its size says")
            self._remaining = None
        else:
            self._remaining = _number(line.partition(";")[0].strip(), 16, "size of a chunk")
            if self._remaining == 0:
                self._trailers = True
        return True


class RecordParser:
    """Parses RecordIO: each record is its length in decimal, a newline and that many bytes."""

    __slots__ = ("_buffer",)

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[bytes]:
        """Add `data` and return the complete records. Raises StreamError."""
        self._buffer += data
        records: list[bytes] = []
        while True:
            end = self._buffer.find(b"\n", 0, 20)
            if end < 0:
                if len(self._buffer) >= 20:
                    raise StreamError(f"no record length in {bytes(self._buffer[:20])!r}")
                return records
            digits = bytes(self._buffer[:end])
            if not digits.isdigit() or int(digits) > MAX_RECORD:
                raise StreamError(f"invalid length of a record: {digits!r}")
            length = int(digits)
            if len(self._buffer) < end + 1 + length:
                return records
            records.append(bytes(self._buffer[end + 1 : end + 1 + length]))
            del self._buffer[: end + 1 + length]


def message_in(record: bytes) -> dict[str, Any]:
    """Return the JSON object in a record. Raises StreamError."""
    try:
        message = json.loads(record)
    except (ValueError, RecursionError):
        message = None
    if not isinstance(message, dict):
        raise StreamError(f"a record is no JSON object: {record[:40]!r}")
    return message
