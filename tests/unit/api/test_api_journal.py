"""Every route that changes something gives the core a command, which stores it in the journal."""

import inspect
from concurrent.futures import Future

import pytest
from fastapi import APIRouter

from holdfast.api import backup_upkeep
from holdfast.api.app import create_app
from holdfast.api.multi import create_multi_app
from holdfast.backup.restic import Found, Unavailable
from holdfast.core.events import Verb
from tests.unit.api.many import FRAMEWORK, ManySource
from tests.unit.api.pictures import Source, answered
from tests.unit.api.test_backup_routes import NIGHTLY, client_of

DELETE = f"/v1/backups/{NIGHTLY.id}?last=etcd-0"
CHANGE_NOTHING = {"check_definition"}
SENDS = {"command", "order", "give"}
"""The methods of sources that pass a command to the engine."""


def names_used_by(function, seen):
    """Return the global names and attributes that a function and its helpers in the API use."""
    if function in seen or not getattr(function, "__module__", "").startswith("holdfast.api"):
        return set()
    seen.add(function)
    codes, names = [function.__code__], set()
    while codes:
        code = codes.pop()
        names.update(code.co_names)
        codes += [each for each in code.co_consts if inspect.iscode(each)]
    used = [function.__globals__.get(name) for name in names]
    used += [cell.cell_contents for cell in function.__closure__ or ()]
    return names.union(*(names_used_by(each, seen) for each in used if inspect.isfunction(each)))


def test_every_changing_route_sends_a_command(monkeypatch):
    changing = []
    add = APIRouter.add_api_route

    def note(router, path, endpoint, **options):
        if set(options.get("methods") or ()) - {"GET", "HEAD"}:
            changing.append(endpoint)
        add(router, path, endpoint, **options)

    monkeypatch.setattr(APIRouter, "add_api_route", note)
    create_app(Source(), {})
    create_multi_app(ManySource(), {}, FRAMEWORK)
    assert {"delete_backup", "remove_service"} <= {each.__name__ for each in changing}
    silent = {each.__name__ for each in changing if not SENDS & names_used_by(each, set())}
    assert silent == CHANGE_NOTHING


@pytest.fixture
def removed(monkeypatch):
    found = []
    monkeypatch.setattr(backup_upkeep, "remove", lambda *given: found.append(given[-1]))
    return found


def test_a_backup_is_deleted_with_a_command(removed):
    source = Source()
    assert client_of(source, Found((NIGHTLY,))).delete(DELETE).is_success
    assert [(each.verb, each.target) for each in source.commands] == [
        (Verb.BACKUP_DELETE, NIGHTLY.id)
    ]
    assert removed == [NIGHTLY]


def test_no_backup_is_deleted_before_the_command_is_stored(removed):
    never = Future()
    never.cancel()
    for reply, status in ((lambda _: never, 503), (answered(409), 409)):
        client = client_of(Source(reply=reply), Found((NIGHTLY,)))
        assert client.delete(DELETE).status_code == status
    assert not removed


def test_a_deletion_that_fails_is_in_the_journal_too(monkeypatch):
    def refuse(*_):
        raise Unavailable("it is locked")

    monkeypatch.setattr(backup_upkeep, "remove", refuse)
    source = Source()
    assert client_of(source, Found((NIGHTLY,))).delete(DELETE).status_code == 409
    assert "was not deleted: it is locked" in source.commands[1].failure
