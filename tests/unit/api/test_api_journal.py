"""Every route that changes something gives the core a command, which stores it in the journal."""

import inspect
from concurrent.futures import Future

import pytest

from holdfast.api.app import OF_FRAMEWORK, OF_SERVICE
from holdfast.api.auth.access import READS
from holdfast.backup import restic
from holdfast.core.events import Verb
from holdfast.core.records.catalog import Found
from holdfast.core.repository.trouble import Failed
from tests.unit.api.pictures import Source, answered
from tests.unit.api.test_backup_routes import NIGHTLY, client_of

DELETE = f"/v1/backups/{NIGHTLY.id}?last=etcd-0"
CHANGE_NOTHING = {"check_definition"}
SENDS = {"execute", "ask", "send", "order"}
"""The methods of the context and its source that pass a command to the engine."""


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
    return names.union(*(names_used_by(each, seen) for each in used if inspect.isfunction(each)))


def test_every_changing_route_sends_a_command():
    routes = [route for router in (*OF_SERVICE, *OF_FRAMEWORK) for route in router.routes]
    changing = [each.endpoint for each in routes if getattr(each, "methods", set()) - READS]
    assert {"delete_backup", "remove_service"} <= {each.__name__ for each in changing}
    silent = {each.__name__ for each in changing if not SENDS & names_used_by(each, set())}
    assert silent == CHANGE_NOTHING


@pytest.fixture
def removed(monkeypatch):
    found = []
    monkeypatch.setattr(restic, "remove", lambda *given: found.append(given[-1]))
    return found


def test_a_backup_is_deleted_with_a_command(removed):
    source = Source()
    assert client_of(source, Found((NIGHTLY,))).delete(DELETE).is_success
    assert [(each.verb, each.target) for each in source.commands] == [
        (Verb.BACKUP_DELETE, NIGHTLY.id)
    ]
    assert (source.commands[0].last, source.commands[0].found) == ("etcd-0", Found((NIGHTLY,)))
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
        raise Failed("it is locked")

    monkeypatch.setattr(restic, "remove", refuse)
    source = Source()
    assert client_of(source, Found((NIGHTLY,))).delete(DELETE).status_code == 409
    assert "was not deleted: it is locked" in source.commands[1].failure
