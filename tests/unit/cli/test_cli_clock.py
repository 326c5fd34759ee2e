"""Ages go by the scheduler's clock."""

import json
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler

import pytest

from holdfast_cli.client import clock
from tests.web_server import answering


@pytest.fixture(autouse=True)
def own_clock_afterwards(monkeypatch):
    monkeypatch.setattr(clock, "_ahead", 0.0)


@pytest.mark.parametrize("ahead", [-86400, 0, 86400])
def test_the_age_of_a_condition_is_true_whatever_the_clocks(run, monkeypatch, ahead):
    there = time.time() + ahead
    date = formatdate(there, usegmt=True)
    monkeypatch.setattr(BaseHTTPRequestHandler, "date_time_string", lambda self: date)
    found = {"code": "c", "severity": "warning", "since": there - 5 * 3600 - 60}
    found |= dict.fromkeys(("service", "text", "data", "command"), "")
    body = {"service": "db", "verdict": "attention", "summary": "", "counts": {"c": 1}}
    with answering() as server:
        server.body = json.dumps({**body, "conditions": [found]}).encode()
        assert "WARNING c, for 5 h" in run("conditions", at=server.url).stdout


@pytest.mark.parametrize("date", [None, "", "yesterday", "Sun, 06 Nov 99999 08:49:37 GMT"])
def test_without_a_valid_date_the_own_clock_counts(date):
    clock.note("Sun, 06 Nov 1994 08:49:37 GMT")
    clock.note(date)
    assert time.time() <= clock.now() <= time.time()
