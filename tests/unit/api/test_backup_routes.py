"""The routes that restore and verify a backup hand the facts to the core, and its answer back."""

from concurrent.futures import Future
from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast.api.routes import restore
from holdfast.backup.store import SHOWN_SECONDS
from holdfast.core import operator_commands as od
from holdfast.core.shortage import SecretVersion, Shortage
from holdfast.mesos.inventory import Inventory
from holdfast.mesos.room import Room
from holdfast_cli.client.connection import READ_SECONDS
from tests.unit.api.pictures import Source, answered
from tests.unit.api.serving import single_app
from tests.unit.core.backups.saved import listed, saved
from tests.unit.core.backups.tasks import service
from tests.unit.core.made_up_offers import offer
from tests.unit.service.definitions import model

FOUND = listed(saved(), saved("0000000f", stored={"unsupported": "it needs teleport"}))
RESTORE = "/v1/backups/1a2b3c4d/restore"


def post(source, path, **context):
    app = single_app(source, names=["testserver"], find_backups=lambda *_: FOUND, **context)
    return TestClient(app).post(path)


def test_the_command_has_the_listing_the_room_and_a_time_limit():
    source, room = Source(reply=answered(409, message="wait", waits_for="it")), Room((offer(1),))
    inventory = Inventory((), (), frozenset(), (), room)
    answer = post(source, f"{RESTORE}?all=db&time=noon", ask_master=lambda _: inventory)
    assert (answer.status_code, answer.json()["waits_for"]) == (409, "it")
    (given,) = source.commands
    assert given == od.RestorePod("1a2b3c4d", FOUND, room, False, "db", "noon", given.until)
    assert 0 < given.until - source.view.taken_at < READ_SECONDS - restore.STORE_SECONDS


@pytest.mark.parametrize(
    ("seconds", "path", "listings"),
    [(1, RESTORE, 1), (SHOWN_SECONDS, RESTORE, 2), (1, "/v1/backups/ffffffff/restore", 2)],
)
def test_a_restore_chooses_once_from_a_listing_that_was_just_shown(seconds, path, listings):
    source, asked = Source(), []
    app = single_app(source, names=["testserver"], find_backups=lambda *_: asked.append(1) or FOUND)
    client = TestClient(app)
    client.get("/v1/backups")
    source.view = replace(source.view, taken_at=source.view.taken_at + seconds)
    client.post(path)
    assert (len(asked), source.commands[0].found) == (listings, FOUND)
    client.post(path)
    assert len(asked) == listings + 1


def test_without_a_master_the_room_is_not_known():
    source = Source()
    post(source, RESTORE)
    assert "not connected" in source.commands[0].room.unknown


def test_without_an_answer_it_does_not_say_that_nothing_happens(monkeypatch):
    for name in ("DECIDE_SECONDS", "LEAST_SECONDS", "STORE_SECONDS"):
        monkeypatch.setattr(restore, name, 0.01)
    answer = post(Source(reply=lambda _: Future()), RESTORE)
    assert (answer.status_code, "may have accepted" in answer.text) == (503, True)


def test_the_list_has_the_secrets_of_the_pod_that_have_changed_since_each_backup():
    source, secrets = Source(), "secrets: {p: {secret: root, env-key: P}}\n    volume:"
    found = listed(saved("0000000a", at=150.0), saved("0000000b", at=250.0))
    versions = dict.fromkeys(
        ("root", "of-another-pod"), (SecretVersion(100.0, 1), SecretVersion(200.0, 2))
    )
    spec = model(service().replace("volume:", secrets))
    source.view = replace(source.view, service=spec, shortage=Shortage(versions=versions))
    app = single_app(source, names=["testserver"], find_backups=lambda *_: found)
    assert TestClient(app).get("/v1/backups").json()["changed_secrets"] == {"0000000a": ["root"]}


def test_a_backup_that_requires_more_is_not_verified():
    source = Source()
    answer = post(source, "/v1/backups/0000000f/verify")
    assert (answer.status_code, "teleport" in answer.text, source.commands) == (409, True, [])
