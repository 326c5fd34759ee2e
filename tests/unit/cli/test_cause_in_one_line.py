"""What a row of `pod status` says when an instance waits after a failure."""

from holdfast_cli import clock
from holdfast_cli.causes import in_one_line

FULL = "the disk of the agent is full"
AWAY = "it waits until agent h1, which is unreachable, is back"


def row(reason, kind, text):
    cause = {"task": "server", "kind": kind, "text": text, "at": clock.now(), "times": 1}
    return in_one_line({"reason": reason, "cause": cause})


def test_a_full_disk_is_named_once_also_after_it_has_ended_the_agent():
    assert row(AWAY, "disk_full", FULL).startswith(AWAY)
    assert row(AWAY, "disk_full", FULL).endswith(FULL)
    assert row(f"server failed ({FULL})", "disk_full", FULL).count(FULL) == 1
    assert row(AWAY, "agent_lost", "its agent was lost") == AWAY
