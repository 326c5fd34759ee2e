"""An operator's command in a container whose agent keeps input from executors."""

import base64
import json
from collections.abc import Callable
from typing import Any, cast

import pytest

from holdfast_executor.containers.attached import AttachedContainer
from holdfast_executor.operator_api import OperatorApi
from holdfast_executor.runner import Exit, OperatorCommand, Terminal


class Agent:
    """Refuses ATTACH_CONTAINER_INPUT; `ended` says that the command was ended."""

    unsent = 0

    def __init__(self) -> None:
        self.refuse: Callable[[bytes], None] = lambda answer: None
        self.ended = False

    def stream(self, *_arguments: object) -> Agent:
        return self

    def upload(self, on_answer: Callable[[bytes], None], _on_sent: object) -> Agent:
        self.refuse = on_answer
        return self

    def write(self, data: bytes) -> None: ...

    def close(self) -> None:
        self.ended = True

    def call(self, *_arguments: Any) -> None: ...


class Operator:
    def __init__(self) -> None:
        self.read = b""

    def output(self, stream: int, data: bytes) -> None:
        self.read += data

    def exited(self, exited: Exit) -> None: ...

    def hold_input(self, held: bool) -> None: ...


def test_he_is_told_which_permission_is_missing() -> None:
    """Mesos lets executors start such containers, but not write to them if there are ACLs."""
    agent, operator = Agent(), Operator()
    attached = AttachedContainer(
        cast(OperatorApi, agent), {}, OperatorCommand(["cat"], {}, None), operator
    )
    attached._on_body(200, b"")
    agent.refuse(b"HTTP/1.1 403 Forbidden\r\n\r\n")
    assert b"attach_containers_input" in operator.read
    assert agent.ended


NOTICE = b"Overwriting environment variable 'PGDATA'\r\n"


@pytest.mark.parametrize("piece", [1, 1000])
@pytest.mark.parametrize(
    ("stream", "terminal", "sent", "shown"),
    [
        ("STDERR", None, NOTICE * 2 + b"own\n" + NOTICE, b"own\n" + NOTICE),
        ("STDERR", None, b"Over", b"Over"),
        ("STDOUT", None, NOTICE, NOTICE),
        ("STDOUT", Terminal(24, 80), NOTICE + b"$ ", b"$ "),
    ],
)
def test_only_the_notices_of_mesos_are_left_out(piece, stream, terminal, sent, shown):
    operator = Operator()
    attached = AttachedContainer(Agent(), {}, OperatorCommand(["sh"], {}, terminal), operator)
    for at in range(0, len(sent), piece):
        data = {"type": stream, "data": base64.b64encode(sent[at : at + piece]).decode()}
        record = json.dumps({"type": "DATA", "data": data}).encode()
        attached._on_body(200, b"%d\n%b" % (len(record), record))
    attached._on_end(200, None)
    assert operator.read == shown
