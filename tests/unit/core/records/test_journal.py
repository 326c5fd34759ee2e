"""The journal of commands: stored with what they change, bounded, and without values."""

from typing import get_args

import pytest

from holdfast.api.context import STATUS
from holdfast.core import effects as ef
from holdfast.core import operator_commands as od
from holdfast.core.effects import Reply
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.catalog import BackupListing
from holdfast.core.records.journal import JOURNAL_SIZE, MAX_TEXT_LENGTH, Journal, journal_path
from holdfast.state.memory import MemoryStore
from tests.commands import COMMAND_TYPES, reply_with
from tests.unit.core.backups.saved import listed, saved
from tests.unit.core.commands.test_state import new_core
from tests.unit.core.made_up_offers import service
from tests.unit.core.world import World
from tests.unit.made_up_backups import backup_of


def given(number):
    return (
        "ann",
        od.RestartPod(f"pod-{number}").journal_description(),
        reply_with(200, {"message": ""}),
    )


# Written out, because they are the stored format.
STORED = {
    "pod restart a": od.RestartPod("a"),
    "pod restart a with stopped, force": od.RestartPod("a", ("a",), force=True),
    "pod replace a with empty, stopped, force": od.ReplacePod("a", ("a",), ("a",), force=True),
    "recover all with seen": od.Recover("all", ()),
    "recover all with seen, empty, stopped": od.Recover("all", ("x",), ("a",), ("a",)),
    "restore db-0 with backup, snapshot": od.RestorePod("s", listed(saved("s"))),
    "restore t-0 with backup, snapshot, force, all, time": od.RestorePod(
        "s", listed(), force=True, all="t", time="0", until=1.0
    ),
    "backup verify a with backup, snapshot": od.VerifyBackup("a", "b", "s"),
    "backup delete s with instance": od.DeleteBackup("s", instance="a"),
    "backup times s": od.AskRestoreTimes("s", listed()),
    "backup delete s with failure": od.DeleteBackup("s", failure="locked"),
    "backup delete s with instance, last": od.DeleteBackup(
        "s", "a", last="a", found=BackupListing((backup_of("s"),))
    ),
    "backup change-password r": od.ChangePassword("r"),
    "backup change-password r with result": od.ChangePassword("r", result="done"),
    "backup change-password r with failure": od.ChangePassword("r", failure="locked"),
    "pod pause a": od.PausePod("a"),
    "pod pause a with y, x, --force": od.PausePod("a", ("y", "x", "y"), force=True),
    "pod resume a with x": od.ResumePod("a", ("x", "x")),
    "pod exec a with server": od.ExecInPod("a", "server", "ls"),
    "volumes destroy v": od.DestroyVolume("v"),
    "volumes destroy v with owner": od.DestroyVolume("v", "other"),
    "volumes forget v": od.ForgetVolume("v"),
    "volumes restore v with force": od.RestoreVolume("v", force=True),
    "volumes grow v with size, path": od.GrowVolume("v", 1, "data"),
    "volumes shrink v with size": od.ShrinkVolume("v", 0),
    "orphans kill t with agent": od.KillOrphan("t", None),
    "uninstall db": od.UninstallService("db"),
    "maintenance start h": od.StartMaintenance("h"),
    "maintenance end h": od.EndMaintenance("h"),
    "plan start p with B, A": od.StartPlan("p", parameters={"B": "1", "A": "2"}),
    "plan stop p": od.StopPlan("p"),
    "plan continue p phase": od.ContinuePlan("p", "phase"),
    "plan interrupt p": od.InterruptPlan("p"),
    "plan restart p phase step": od.RestartPlan("p", "phase", "step"),
    "plan force-complete p phase": od.ForceCompletePlan("p", "phase"),
    "endpoint leader e with instance": od.SetLeader("e", "a"),
    "authority rotate own with force": od.RotateCertificates("own", force=True),
    "state store-file f with content": od.StoreFile("f", ""),
    "state refresh records": od.RefreshState("records"),
}


@pytest.mark.parametrize("what", STORED)
def test_a_command_is_stored_in_these_words(what):
    assert (
        Journal().append("ann", STORED[what].journal_description(), reply_with(200, {}), 1.0).what
        == what
    )


def test_every_outcome_is_stored_as_the_status_that_the_api_answers():
    stored = [Journal().append("", (), Reply("", each, {}), 1.0).status for each in CommandOutcome]
    assert stored == [STATUS[each] for each in CommandOutcome] == [200, 208, 400, 404, 409]


def test_every_verb_has_a_command_and_every_command_a_handler():
    assert set(od.CommandVerb) - set(COMMAND_TYPES) == {
        od.CommandVerb.SERVICE_ADD,
        od.CommandVerb.UPDATE_START,
    }
    handled = dict(new_core(MemoryStore())._parts.commands._table())
    assert set(COMMAND_TYPES.values()) - set(handled) == {od.SetLeader, *get_args(od.DrillCommand)}


def test_a_command_is_stored_with_its_change_and_read_again() -> None:
    store = MemoryStore()
    core = new_core(store)
    order = od.StoreFile("VERSION", content="x", id="1", by="ann")
    effects = core.step([order], 7.0)
    writes = [(e.path, e.data) for e in effects if isinstance(e, ef.Write)]
    assert {"files/VERSION", "journal/000"} <= {path for path, _ in writes}
    store.commit(writes)
    (entry,) = new_core(store).ledger.journal.entries
    assert (entry.at, entry.by, entry.status) == (7.0, "ann", 200)
    assert entry.what == "state store-file VERSION with content"


def test_a_refused_command_is_journalled_too() -> None:
    effects = World(service(1)).settle().step(od.RestartPod("nothing-0", id="1", by="bob"))
    (told,) = [effect for effect in effects if isinstance(effect, ef.Journalled)]
    assert (told.by, told.what, told.status) == ("bob", "pod restart nothing-0", 404)
    assert "no pod instance nothing-0" in told.text


def test_values_of_parameters_are_nowhere_in_it() -> None:
    core = new_core(MemoryStore())
    order = od.StartPlan("backup", parameters={"TOKEN": "hunter2"}, id="1")
    effects = core.step([order], 7.0)
    kept = [e for e in effects if isinstance(e, ef.Journalled | ef.Log)]
    records = [e for e in effects if isinstance(e, ef.Write) and e.path.startswith("journal/")]
    assert records
    assert "TOKEN" in str(kept)
    assert "hunter2" not in f"{kept}{records}"


def test_it_never_grows_beyond_its_ring() -> None:
    journal = Journal()
    paths = {
        journal_path(journal.append(*given(number), 1.0)) for number in range(2 * JOURNAL_SIZE + 3)
    }
    assert len(paths) == len(journal.entries) == JOURNAL_SIZE
    assert journal.entries[-1].number == 2 * JOURNAL_SIZE + 2


def test_it_goes_on_where_it_was_in_whatever_order_it_is_read() -> None:
    journal = Journal()
    for number in range(JOURNAL_SIZE + 7):
        journal.append(*given(number), float(number))
    again = Journal(sorted(journal.entries, key=journal_path))
    assert list(again.entries) == list(journal.entries)
    assert again.append(*given(0), 1.0).number == JOURNAL_SIZE + 7


def test_long_words_are_cut() -> None:
    entry = Journal().append(
        "y" * 9999,
        od.RestartPod("x" * 9999).journal_description(),
        reply_with(404, {"message": "z" * 9999}),
        1.0,
    )
    assert len(entry.text) == MAX_TEXT_LENGTH
    assert len(entry.what) + len(entry.by) < 500


def test_two_commands_of_one_step_are_two_entries() -> None:
    core = new_core(MemoryStore())
    core.step([od.RefreshState("records", id=str(n)) for n in range(2)], 1.0)
    assert [entry.number for entry in core.ledger.journal.entries] == [0, 1]
