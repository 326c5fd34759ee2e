"""The table of which operations may meet, and what a new row needs."""

import pytest

from holdfast.core.instances import activity
from holdfast.core.instances.activity import ServiceWideBlockers, activities, announce
from holdfast.core.instances.activity_table import (
    CANCEL,
    GO,
    REFUSE,
    REST,
    WAIT,
    Activity,
    ActivityRow,
    build_table,
)
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.ledger import Ledger
from holdfast.core.shortage import Signer
from tests.unit.core.test_certificate_renewal import Renewing, signed_by
from tests.unit.core.test_plan_engine import DATA, build, deployed, task, with_pod

ROWS = {each.name: each.value for each in Activity}
SPEC = build(task("node", volumes=DATA), count=2, allow_decommission=True)


def test_a_new_row_fills_its_cells_in_both_directions_and_changes_no_other():
    new = ActivityRow(
        "scrub", responds={CANCEL: "MOVE", GO: REST}, others_respond={REFUSE: "RESTART", WAIT: REST}
    )
    table = build_table({**ROWS, "SCRUB": new})
    assert table.items() >= activity.TABLE.items()
    assert (table["SCRUB", "MOVE"], table["SCRUB", "BACKUP"]) == (CANCEL, GO)
    assert (table["RESTART", "SCRUB"], table["BACKUP", "SCRUB"]) == (REFUSE, WAIT)


@pytest.mark.parametrize(
    ("row", "fault"),
    [
        (ActivityRow("", responds={WAIT: "MOVE"}), "empty.*'NEW', 'BACKUP'"),
        (
            ActivityRow("", responds={GO: REST}, others_respond={WAIT: "MOVE"}),
            "empty.*'BACKUP', 'NEW'",
        ),
        (ActivityRow("", responds={WAIT: "MOOVE", GO: REST}), "MOOVE.*does not exist"),
        (ActivityRow("", responds={WAIT: "MOVE", REFUSE: "MOVE", GO: REST}), "two answers"),
        (ActivityRow("", responds={CANCEL: "RESTORE", GO: REST}), "RESTORE cannot be cancelled"),
    ],
)
def test_a_faulty_row_is_refused(row, fault):
    with pytest.raises(ValueError, match=fault):
        build_table({**ROWS, "NEW": row})


def test_a_repair_of_a_failing_instance_waits_only_for_what_is_listed_here():
    protects_data = {"LAST_STEPS", "PREPARATION", "MANUAL_JOB", "ADOPTION", "OLD_SCHEDULER"}
    down_on_purpose = {"MAINTENANCE", "MOVE_STOP", "DRILL", "FILLED"}
    repairs_already = {"RESIZE"}
    waited_for = {
        other.name
        for asker in Activity
        for other in activity.activities_causing(asker, WAIT, REFUSE)
        if asker.value.repairs and not activity.may_overtake(asker, other)
    }
    assert waited_for == protects_data | down_on_purpose | repairs_already


def test_a_view_tells_what_was_under_way_when_it_was_made():
    world = deployed(SPEC, agents=3)
    before = world.core.view(world.now)
    announce(world.core.ledger, Activity.FILLED, {"db-1": "{it} is full"})
    world.order(CommandVerb.POD_REPLACE, "db-1")
    found = activities(world.core.view(world.now), "db-1")
    assert [each.describe("db-1") for each in found] == ["db-1 is being replaced", "db-1 is full"]
    assert found == activities(world.core.ledger, "db-1")
    assert activities(before, "db-1") == activities(world.core.ledger, "db-0") == []


@pytest.fixture
def blocked(monkeypatch):
    """Return a function that deploys a service in which db-1 holds up that operation."""

    def deploy(asker, answer):
        monkeypatch.setitem(activity.TABLE, (asker, "FILLED"), answer)
        activity.activities_causing.cache_clear()
        world = deployed(SPEC, agents=3)
        begin_anew = Ledger.reset_for_new_core

        def fill(ledger):
            announce(ledger, Activity.FILLED, {"db-1": "{it} is full"})

        fill(world.core.ledger)  # and a new scheduler announces it again
        monkeypatch.setattr(
            Ledger, "reset_for_new_core", lambda ledger: (begin_anew(ledger), fill(ledger))
        )
        return world

    yield deploy
    activity.activities_causing.cache_clear()


@pytest.mark.parametrize("asker", ["RESTART", "REPLACE", "PAUSE", "MOVE"])
def test_one_cell_refuses_a_command(blocked, asker):
    world = blocked(asker, REFUSE)
    assert world.order(CommandVerb[f"POD_{asker}"], "db-1") == 409
    assert "it is full" in world.answer
    assert world.order(CommandVerb[f"POD_{asker}"], "db-0") == 200


STOPS = {
    "DECOMMISSION": lambda world: world.start(with_pod(SPEC, count=1)),
    "UPDATE": lambda world: world.start(build(task("node", volumes=DATA, env={"A": "b"}), count=2)),
    "RESIZE": lambda world: world.order(CommandVerb.VOLUMES_GROW, "db-1", size=500),
    "MAINTENANCE": lambda w: w.order(
        CommandVerb.MAINTENANCE_START, w.pod("db-1").reservation.hostname
    ),
}


@pytest.mark.parametrize("asker", STOPS)
def test_one_cell_makes_a_stop_wait_until_the_other_operation_ends(blocked, asker):
    world = blocked(asker, WAIT)
    STOPS[asker](world)
    assert "db-1-node" not in world.settle(30).killed
    assert "it is full" in world.core.view(world.now).explanations["db-1"].reason
    announce(world.core.ledger, Activity.FILLED, {})
    assert "db-1-node" in world.settle(30).killed


def test_an_operation_on_the_whole_service_reads_only_instances_that_have_changed(monkeypatch):
    world, read = deployed(SPEC, agents=3), []
    anywhere = ServiceWideBlockers(world.core.ledger, Activity.DRILL_END)
    assert anywhere.why_blocked() == ""
    world.order(CommandVerb.POD_REPLACE, "db-1")
    monkeypatch.setattr(activity, "activities", lambda *a: read.append(a[1]) or activities(*a))
    assert anywhere.why_blocked() == anywhere.why_blocked() == "db-1 is being replaced"
    assert read == ["db-1"]
    world.settle(30)
    assert anywhere.why_blocked() == ""


def test_a_renewal_logs_once_what_it_waits_for(blocked):
    blocked("RENEWAL", WAIT)
    world = Renewing()
    announce(world.core.ledger, Activity.FILLED, {"db-1": "{it} is full"})
    world.step(signed_by(Signer("another", 1e12)))
    told = [each for each in world.settle(60).decisions if "renewal" in each]
    assert told == ["the renewal of the certificates of db-1 waits: it is full"]
    assert "db-1-a" not in world.killed
    announce(world.core.ledger, Activity.FILLED, {})
    assert "db-1-a" in world.settle(30).killed
