"""A person who watches a deployment is not left waiting for a server that keeps crashing."""

import click
import pytest
from click.testing import CliRunner

from holdfast_cli.client.connection import Connection, reply_of
from holdfast_cli.display import output, watch, watched

ERROR = "exit code 1: FATAL: no password"


class Crashing(Connection):
    """Its instance has crashed last at these times, one for each look. Then it is deployed."""

    def __init__(self, times):
        super().__init__("http://127.0.0.1:1")
        self.times = list(times)

    def get(self, *path, **_):
        status = "STARTING" if self.times else "COMPLETE"
        both = {"strategy": "serial", "status": status, "interrupted": False}
        steps = [{"name": "db-0:[server]", "status": status, "message": ""}]
        crashing = {"code": "instance-crashing", "instance": "db-0", "service": "db"}
        crashing["command"] = "holdfast logs db-0"
        answers = {
            "deploy": {**both, "errors": [], "phases": [{"name": "db", **both, "steps": steps}]},
            "conditions": {"at": 0, "conditions": [crashing] if self.times else []},
            "db-0": {"cause": self.times and {"at": self.times[0], "text": ERROR}},
            "instances": {"pods": []},
            "work": {"work": []},
        }
        return reply_of(answers[path[-1]])


@pytest.mark.parametrize(
    ("is_terminal", "words", "times", "code"),
    [
        (True, [], [1, 2, 3, 4], 6),
        (False, [], [1, 2, 3, 4], 0),
        (True, ["--timeout=900"], [1, 2, 3, 4], 0),
        (True, [], [1, 1, 2, 2], 0),  # these may be from before the update that fixes them
    ],
)
def test_only_a_person_stops_waiting_at_a_crash_loop(monkeypatch, is_terminal, words, times, code):
    api = Crashing(times)
    monkeypatch.setattr(output, "is_at_terminal", lambda: is_terminal)
    monkeypatch.setattr(watch, "sleep", lambda _: api.times and api.times.pop(0))

    @click.command()
    @watched.timeout_option
    def command(timeout):
        watched.follow(watched.plan(api, "deploy", "service", "db"), timeout, False)

    done = CliRunner().invoke(command, words, catch_exceptions=False)
    assert done.exit_code == code
    assert (ERROR in done.stderr) == ("`holdfast -s db logs db-0`" in done.stderr) == bool(code)
