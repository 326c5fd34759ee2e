"""Who added and removed a service, and who deleted its data, is known after it is gone."""

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.journal import FrameworkJournal
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.journal import JOURNAL_SIZE, JournalEntry
from holdfast.core.records.load import BadRecord
from tests.unit.core.framework.test_scheduler import MultiWorld


def commands(world):
    found = (each for each in world.multi.journalled() if isinstance(each, ef.Journalled))
    return [(each.service, each.by, each.what) for each in found]


def test_the_commands_outlast_the_service_and_a_restart_but_not_the_framework():
    world = MultiWorld("db")
    world.until(lambda: world.well("db"))
    volume = world.core.ledger.pods["node-0"].reservation.volumes[0].id
    by_ann = {"service": "db", "by": "ann"}
    assert world.order(CommandVerb.POD_REPLACE, "node-0", empty=("node-0",), **by_ann) == 200
    world.until(lambda: world.well("db"))
    assert world.order(CommandVerb.VOLUMES_DESTROY, volume, **by_ann) == 200
    assert world.order(CommandVerb.VOLUMES_DESTROY, "none", **by_ann) == 404
    assert world.order(CommandVerb.POD_RESTART, "node-1", **by_ann) == 200
    world.round()
    assert world.order(CommandVerb.UNINSTALL, "db", service="db", by="bob") == 200
    world.start()
    assert len(commands(world)) == len(set(commands(world))) == 6
    world.until(lambda: not world.multi.roles)
    world.start()
    assert commands(world) == [
        ("db", "", "service add db"),
        ("db", "ann", "pod replace node-0 with empty"),
        ("db", "ann", f"volumes destroy {volume}"),
        ("db", "bob", "uninstall db"),
    ]
    assert not [path for path in world.store.load() if ":" in path]
    world.start(uninstall=True)
    world.step(ev.FrameworkRemoved())
    assert world.store.load() == {}


def test_it_is_bounded_and_one_service_does_not_displace_the_others():
    stored = {}
    journal = FrameworkJournal(stored)
    for n in range(JOURNAL_SIZE + 7):
        stored |= journal.on_command_answered(
            ef.Journalled(n, "ann", f"uninstall s{n}", 200, "", f"s{n}")
        )
    entries = [
        JournalEntry(n, 1000 + n, "bob", "pod replace a-0", 200, "") for n in range(JOURNAL_SIZE)
    ]
    stored |= FrameworkJournal(stored).on_service_removed("busy", entries)
    assert len(stored) == JOURNAL_SIZE
    journal = FrameworkJournal(stored)
    assert [each.service for each in journal.commands][-26:] == [
        f"s{JOURNAL_SIZE + 6}",
        *["busy"] * 25,
    ]
    assert journal.on_service_removed("busy", entries) == {}


def test_a_damaged_entry_is_named():
    with pytest.raises(BadRecord, match="commands/000"):
        FrameworkJournal({"commands/000": {"number": 0}})
