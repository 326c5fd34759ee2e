"""Removes the frames of stack traces from output, so that the cause of a crash is left.

It knows the traces of Go, Java, Node.js, Python and Rust, also inside a log line in JSON.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable

_FRAME = re.compile(
    r"\s*at [^\s(]+\(|\s+at \S|\s*\.\.\. \d+ (more|common frames omitted)"  # Java, Node.js
    r"|\s+(Suppressed|Caused by): [\w$]+\.[\w$]"  # Java: these did not end the program
    r"|Traceback \(most recent call last\):|\s+\[Previous line repeated "  # Python
    r"|goroutine \d+ |runtime stack:|\.\.\.\w+ frames elided"  # Go
    r"|(r\w{1,5}|[cfg]s|pc|lr|sp|fault) +0x[0-9a-f]+$"  # Go's registers after a signal
    r"|note: (run with `RUST_BACKTRACE|Some details are omitted)"  # Rust
)
_BLOCK = re.compile(r"\s*File \"|[Ss]tack backtrace:")
"""Python and Rust: the lines below, which are indented further, belong to it."""
_GO_PLACE = re.compile(r"\s+\S+:\d+( \+0x[0-9a-f]+)?( fp=.*)?$")
_GO_CALL = re.compile(r"created by |[^\s(]+(\(.*)?$")

_TRACE_KEYS = ("stacktrace", "stack_trace", "stackTrace", "stack", "exception", "exc_info")
_CAUSE_KEYS = ("level", "levelname", "severity", "msg", "message", "error", "err")


def without_frames(lines: Iterable[str]) -> list[str]:
    """Return the lines that have text and are no part of a stack trace."""
    kept: list[str] = []
    for line in map(_from_json, _outside_frames(lines)):
        # Go repeats the message of a panic that was logged, but without its error.
        if not (line.startswith("panic: ") and kept and kept[-1].startswith(line)):
            kept.append(line)
    return kept


def _outside_frames(lines: Iterable[str]) -> list[str]:
    kept: list[str] = []
    block: int | None = None
    follows_call = False
    for line in filter(None, map(str.rstrip, lines)):
        indent = len(line) - len(line.lstrip())
        if block is not None and indent > block:
            continue
        block = indent if _BLOCK.match(line) else None
        if follows_call and line.startswith("\t") and _GO_PLACE.match(line):
            kept.pop()
            follows_call = False
        elif block is not None or _FRAME.match(line):
            follows_call = False
        else:
            kept.append(line)
            follows_call = bool(_GO_CALL.match(line))
    return kept


def _from_json(line: str) -> str:
    """Return the level, message and error of a log line in JSON that has a stack trace. Return any
    other line as it is.
    """
    if not (line.startswith("{") and any(f'"{key}"' in line for key in _TRACE_KEYS)):
        return line
    try:
        fields = {key: value for key, value in json.loads(line).items() if isinstance(value, str)}
    except (ValueError, RecursionError):
        return line
    trace = next((fields[key] for key in _TRACE_KEYS if key in fields), None)
    if trace is None:
        return line
    parts = [fields[key] for key in _CAUSE_KEYS if fields.get(key)]
    parts += _outside_frames(trace.splitlines())[-1:]
    return ": ".join(dict.fromkeys(parts)) or line
