"""What Mesos says of a container that its agent could not destroy."""

from unittest.mock import Mock

import pytest

from holdfast.mesos.events import EventListener
from holdfast.mesos.parse import parse_task_status

ABNORMAL = "Abnormal executor termination: "


@pytest.mark.parametrize(
    ("source", "message", "failed"),
    [
        ("SOURCE_AGENT", f"{ABNORMAL}Failed to kill all processes in the container: x", True),
        ("SOURCE_AGENT", f"Executor did not reregister; {ABNORMAL}Failed to clean up", True),
        ("SOURCE_AGENT", f"{ABNORMAL}unknown container", False),
        ("SOURCE_AGENT", "Executor terminated", False),
        ("SOURCE_EXECUTOR", f"{ABNORMAL}is what the task printed", False),
    ],
)
def test_a_status_update(source, message, failed):
    body = {"task_id": {"value": "t"}, "state": "TASK_FAILED", "source": source, "message": message}
    assert parse_task_status(body).destroy_failed is failed


@pytest.mark.parametrize(
    ("more", "destroyed"),
    [({"status": 0}, True), ({"status": 9}, True), ({"status": -1}, False), ({}, None)],
)
def test_the_exit_of_an_executor(more, destroyed):
    listener = Mock(EventListener)
    failure = {"agent_id": {"value": "a"}, "executor_id": {"value": "e"}, **more}
    EventListener.understand(listener, {"type": "FAILURE", "failure": failure})()
    listener.agent_failed.assert_called_once_with("a", "e", destroyed)
