"""What an operator sees of a volume with other or older data, and each way out."""

import copy
import re

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.stamps.reports import on_reported_stamp
from tests.simulation.bad_states.of_data import BY_HAND
from tests.simulation.clock import START
from tests.simulation.machine import Folder
from tests.simulation.stamps import Stamps

ACCEPT = "holdfast pod restart db-0 --confirm db-0:accept"


def volume_of(stage):
    return stage.agent().volumes[stage.volume()]


def mismatch(stage):
    return next(
        (each for each in stage.conditions() if each.code is ConditionCode.VOLUME_MISMATCH), None
    )


def reboot_with(stage, folder):
    """The machine of db-0 reboots with another folder. Return the former one."""
    agent, volume = stage.agent(), volume_of(stage)
    agent.power_off()
    former, volume.folder = volume.folder, folder
    agent.power_on(new_id=False)
    stage.until(lambda: mismatch(stage))
    return former


def set_back(stage, seconds=300.0):
    snapshot = copy.deepcopy(volume_of(stage).folder)
    stage.wait(seconds)
    return reboot_with(stage, snapshot)


def test_one_condition_says_how_old_the_data_is_and_outlasts_the_scheduler(stage, operator):
    stage.install()
    right = set_back(stage)
    stage.restart()
    stage.wait(120.0)
    assert list(stage.codes()) == [ConditionCode.VOLUME_MISMATCH]
    text = mismatch(stage).text
    assert re.search(r"db-0 does not start: volume data on host-\d is about [45] min older", text)
    assert "pod replace" not in text  # svc.yml does not say that the others have the data
    assert "older than it was" in operator.run("holdfast volumes list").output
    volume_of(stage).folder = right
    stage.until(lambda: not stage.codes())
    assert not stage.world.judge.violations


def test_accepting_is_in_the_audit_log_and_refuses_the_former_data(stage, operator):
    stage.install()
    former = set_back(stage)
    assert ACCEPT in [each.command for each in mismatch(stage).remedies]
    operator.type("holdfast pod restart db-0")
    stage.wait(30.0)
    assert mismatch(stage)
    operator.type(ACCEPT)
    stage.until(lambda: not stage.codes())
    assert "pod restart db-0 with accept" in operator.run("holdfast events").output
    reboot_with(stage, former)
    assert not stage.world.judge.violations


def test_nothing_can_be_accepted_before_it_was_found(stage, operator):
    stage.install()
    task = stage.task()
    assert "nothing to accept" in operator.run(ACCEPT).output
    stage.wait(20.0)
    assert task.alive


def test_peers_come_before_accepting_and_their_command_works(stage, operator):
    stage.install(pod={"min-serving-copies": 2})
    reboot_with(stage, Folder())
    found = mismatch(stage)
    assert "is an empty directory" in found.text
    assert [each.command for each in found.remedies] == ["", "holdfast pod replace db-0", ACCEPT]
    operator.type("holdfast pod replace db-0 --confirm db-0")
    stage.until(lambda: not stage.codes())


def test_the_last_backup_is_named_with_its_age(stage):
    stage.install_with_backups(BY_HAND)
    set_back(stage)
    way = r"Restore the backup from \d min ago, .*: `holdfast restore latest:db-0`"
    assert any(re.fullmatch(way, str(each)) for each in mismatch(stage).remedies)


def test_a_forged_id_is_not_shown(stage):
    stage.install()
    forged = volume_of(stage).folder.stamp._replace(volume="x`rm -rf /`\x1b[2J")
    reboot_with(stage, Folder(forged))
    assert "its stamp says that it is another one" in mismatch(stage).text


def test_a_machine_that_is_set_back_with_its_memory_needs_the_operator(stage, operator):
    stage.install()
    executor = stage.agent().executors[stage.task().executor_id]
    snapshot = copy.deepcopy(executor.stamping)
    stage.wait(300.0)
    executor.stamping = snapshot
    volume_of(stage).folder = snapshot[stage.volume()].folder
    stage.until(lambda: mismatch(stage), 190.0)
    stage.wait(600.0)  # the counter catches up
    assert "db-0 runs on the wrong data" in mismatch(stage).text
    operator.type(ACCEPT)
    stage.until(lambda: not stage.codes())


def test_a_report_that_was_overtaken_is_no_return(stage):
    stage.install()
    stamping = stage.agent().executors[stage.task().executor_id].stamping[stage.volume()]
    earlier = stamping.durable
    stage.wait(300.0)
    ledger = stage.world.judge.schedulers[-1].ledger
    (volume,) = ledger.pods["db-0"].local_volumes
    assert not list(
        on_reported_stamp(ledger, "db-0", volume, earlier, START + stage.world.clock.now)
    )
    stage.wait(300.0)
    assert not stage.codes()


def test_refused_starts_do_not_count_as_crashes_afterwards(stage):
    stage.install()
    right = set_back(stage)
    stage.wait(900.0)
    volume_of(stage).folder = right
    stage.until(lambda: not mismatch(stage), 600.0)
    stage.wait(20.0)
    assert not stage.codes()


def test_an_idle_service_writes_nothing(stage):
    stage.install()
    stage.wait(90.0)
    before = dict(stage.world.records.raw)
    counter = volume_of(stage).folder.stamp.generation.counter
    stage.wait(600.0)
    assert volume_of(stage).folder.stamp.generation.counter >= counter + 9
    assert stage.world.records.raw == before


def test_the_list_says_that_a_disk_takes_no_stamp(stage, operator, monkeypatch):
    monkeypatch.setattr(Stamps, "has_attributes", False)
    stage.install()
    stage.wait(70.0)
    assert not stage.codes()
    assert "it has no stamp: its file system has no" in operator.run("holdfast volumes list").output
