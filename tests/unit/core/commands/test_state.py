"""Files of the state and the confirmation of the records, through the core and the store."""

import itertools

import pytest

from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.commands.state import MAX_FILE_BYTES, MAX_FILE_COUNT, store_file
from holdfast.core.core import Core
from holdfast.core.errors import CommandRefused
from holdfast.core.outbox import counter_increments
from holdfast.core.records.load import open_ledger
from holdfast.state.memory import MemoryStore
from tests.commands import command_for, status_of
from tests.unit.api.pictures import SERVICE
from tests.unit.core.world import SETTINGS


def command(core: Core, verb: od.CommandVerb, target: str, content: str = "") -> ef.Reply:
    """The reply to a command that was stored with what it changed."""
    effects = core.step([command_for(verb, target, content=content, id="1")], 1.0)
    (reply,) = [effect for effect in effects if isinstance(effect, ef.Reply)]
    return reply


def new_core(store: MemoryStore) -> Core:
    ledger = open_ledger(store.load(), SERVICE)
    ids = itertools.count()
    return Core(ledger, SETTINGS, lambda: f"id-{next(ids)}")


def test_a_file_outlives_the_scheduler() -> None:
    store = MemoryStore()
    core = new_core(store)
    effects = core.step([od.StoreFile("VERSION", content="3", id="1")], 1.0)
    store.commit([(e.path, e.data) for e in effects if isinstance(e, ef.Write)])
    assert new_core(store).view(2.0).stored_files == {"VERSION": "3"}


def test_a_file_is_replaced_and_the_former_picture_keeps_its_own() -> None:
    core = new_core(MemoryStore())
    command(core, od.CommandVerb.STATE_STORE_FILE, "VERSION", "3")
    before = core.view(1.0)
    assert status_of(command(core, od.CommandVerb.STATE_STORE_FILE, "VERSION", "4")) == 200
    assert (before.stored_files["VERSION"], core.view(1.0).stored_files["VERSION"]) == ("3", "4")


def test_too_large_a_file_is_refused() -> None:
    core = new_core(MemoryStore())
    content = "ä" * (MAX_FILE_BYTES // 2 + 1)
    assert status_of(command(core, od.CommandVerb.STATE_STORE_FILE, "VERSION", content)) == 400
    assert core.view(1.0).stored_files == {}


def test_the_number_of_files_is_bounded() -> None:
    ledger = open_ledger({}, SERVICE)
    for number in range(MAX_FILE_COUNT):
        store_file(ledger, f"file-{number}", "")
    store_file(ledger, "file-0", "again")
    with pytest.raises(CommandRefused):
        store_file(ledger, "one more", "")


def test_confirming_the_records_writes_one_of_them() -> None:
    core = new_core(MemoryStore())
    core.step([], 1.0)
    effects = core.step([od.RefreshState("records", id="1")], 1.0)
    assert "target" in [effect.path for effect in effects if isinstance(effect, ef.Write)]


def test_calls_are_counted_under_the_names_of_dcos_commons() -> None:
    operations = ({"type": "RESERVE"}, {"type": "LAUNCH_GROUP"})
    effects: list[ef.Effect] = [
        ef.Accept(("o1",), operations, 1.0),
        ef.Decline(("o2", "o3"), 10.0),
        ef.Decline(("o4",), 3600.0),
        ef.Revive(),
        ef.Reconcile(()),
        ef.Reconcile((("task-1", None), ("task-2", None))),
    ]
    assert list(counter_increments(effects)) == [
        ("operation.reserve", 1),
        ("operation.launch_group", 1),
        ("declines.short", 2),
        ("declines", 2),
        ("declines.long", 1),
        ("declines", 1),
        ("revives", 1),
        ("reconciles", 1),
    ]
