"""A ready-made definition that changes with a release of Holdfast starts no update by itself."""

import shutil

from holdfast import ready_made
from holdfast.core import operator_commands as od
from holdfast.core.effects import Reply
from holdfast.core.records.scheduler_starts import SchedulerStart
from tests.unit.core.updates.test_update import FIRST, OURS, SECOND, THIRD, Service

OLD, NEW = "etcd@1", "etcd@2"


def notes(service):
    return " ".join(service.single.view(service.now).operator_notes)


def upgraded(before=OLD):
    service = Service().lead(SchedulerStart(OURS, FIRST, shipped=before))
    return service.lead(SchedulerStart(OURS, SECOND, shipped=NEW))


def test_the_service_keeps_its_definition_at_each_start_and_the_operator_is_told():
    for before in (OLD, ""):  # releases up to 0.2.0 did not store it
        service = upgraded(before)
        for _ in range(2):
            assert service.runs == FIRST
            assert "`holdfast update start etcd`" in service.warnings
            assert "`holdfast update start etcd`" in notes(service)
            service.lead(SchedulerStart(OURS, SECOND, shipped=NEW))


def test_an_order_applies_it():
    service = upgraded()
    assert service.order(SECOND)[0] == 200
    service.lead(SchedulerStart(OURS, SECOND, shipped=NEW))
    assert (service.runs, service.warnings, notes(service)) == (SECOND, "", "")


def test_nothing_moves_while_it_waits():
    service = upgraded()
    for order in (od.MovePod("db-0", service=FIRST.name), od.EmptyHost("h", service=FIRST.name)):
        (reply,) = [each for each in service.step(order) if isinstance(each, Reply)]
        assert "definition of an earlier release" in reply.body["message"]
    assert not service.single.ledger.evacuations
    service.order(SECOND)
    service.step(od.EmptyHost("h", service=FIRST.name))
    assert list(service.single.ledger.evacuations) == ["h"]


def test_a_later_change_of_settings_applies_it():
    assert upgraded().lead(SchedulerStart(OURS, THIRD, shipped=NEW)).runs == THIRD


def test_a_release_that_leaves_the_definition_as_it_is_does_not_hold_the_next_change():
    service = Service().lead(SchedulerStart(OURS, FIRST, shipped=OLD))
    service.lead(SchedulerStart(OURS, FIRST, shipped=NEW))
    assert service.lead(SchedulerStart(OURS, SECOND, shipped=NEW)).runs == SECOND


def test_an_unchanged_copy_is_ready_made_and_an_edited_one_is_not(tmp_path):
    original = ready_made.SERVICES / "etcd" / ready_made.FILE
    copy = shutil.copytree(original.parent, tmp_path / "etcd") / ready_made.FILE
    assert ready_made.shipped_version(copy) == ready_made.shipped_version(original)
    assert ready_made.shipped_version(copy).startswith("etcd@")
    copy.write_text(f"{copy.read_text()}\n# edited\n")
    assert ready_made.shipped_version(copy) == ""


def test_the_view_says_that_it_waits_until_an_order_applies_it():
    first = Service().lead(SchedulerStart(OURS, FIRST, shipped=OLD))
    assert not first.single.view(first.now).ready_made_update_waits
    service = upgraded()
    assert service.single.view(service.now).ready_made_update_waits
    service.order(SECOND)
    assert not service.single.view(service.now).ready_made_update_waits
