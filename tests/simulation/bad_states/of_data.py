"""Bad states of volumes, backups and their repository."""

import os
import shutil
from dataclasses import replace
from functools import partial
from pathlib import Path

from holdfast.agent.backup.rules.stages import Stage
from holdfast.backup.listing import Lister
from holdfast.backup.repositories import Repositories, Repository
from holdfast.backup.watch import RepositoryWatch
from holdfast.core import events as ev
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.images import FIRST_FILE_SECONDS
from holdfast.core.conditions.volumes import DESTROY_OVERDUE_SECONDS
from holdfast.service.image_pins import with_pins
from holdfast.service.model import ImageConfig, ImagePin
from holdfast_executor.contract import volume_use
from holdfast_executor.contract.progress import Progress
from holdfast_executor.contract.volume_use import VolumeState, VolumeUse
from tests.old_labels import old_labels
from tests.older_executors import executors_of
from tests.simulation.bad_states.stage import NAME, definition
from tests.simulation.bad_states.state import OWN_COMMAND, Table
from tests.simulation.machine import Folder
from tests.simulation.parts.backups import services
from tests.simulation.parts.backups.job import Defect
from tests.simulation.parts.backups.repository import Fault
from tests.simulation.parts.backups.services import BACK_UP, REPOSITORY, VERIFY, Kind, Settings
from tests.simulation.parts.guardrails.images import WITH_IMAGES

STATES = Table()

FOR_EVER = float("inf")
ONE = {"count": 1}
BY_HAND = Settings(Kind.SINGLE, count=1, keep=2, snapshot="", schedule="")
SCHEDULED = replace(BY_HAND, schedule="*/2 * * * *")


def _growing(**rule):
    grow = {"up-to": 400, **rule}
    return {"volume": {"path": "data", "type": "ROOT", "size": 100, "grow": grow}}


def _used(stage, used, free=5000.0):
    stage.world.reports.use[stage.volume()] = VolumeUse(used, 9000.0, free)
    return stage.world.reports.use.clear


def _in_state(stage, **state):
    stage.install(pod=ONE)
    stage.world.reports.states[stage.volume()] = VolumeState(**state)
    return stage.world.reports.states.clear


@STATES.row(ConditionCode.VOLUME_FILLING)
def a_volume_is_at_98_percent(stage):
    stage.install()
    _used(stage, 98.0)
    return OWN_COMMAND


@STATES.row(ConditionCode.DISK_FILLING)
def others_fill_the_disk_of_a_volume(stage):
    stage.install(pod=ONE)
    return _used(stage, 10.0, free=50.0)


@STATES.row(ConditionCode.VOLUME_FULL_SOON, slow=True)
def a_volume_fills_within_hours(stage):
    stage.install(pod=ONE)
    for used in range(50, 64, 2):
        mend = _used(stage, float(used))
        stage.wait(300.0)
    return mend


@STATES.row(ConditionCode.INODES_LOW)
def few_inodes_are_left(stage):
    return _in_state(stage, inodes=1000, inodes_free=50)


@STATES.row(ConditionCode.VOLUME_FULL)
def no_inodes_are_left(stage):
    return _in_state(stage, inodes=1000, inodes_free=0)


@STATES.row(ConditionCode.VOLUME_READ_ONLY)
def a_folder_is_given_to_another_user(stage):
    return _in_state(stage, fault=volume_use.DENIED, error="Permission denied")


@STATES.row(ConditionCode.VOLUME_READ_ONLY)
def the_kernel_makes_a_file_system_read_only(stage):
    return _in_state(stage, fault=volume_use.READ_ONLY, error="Read-only file system")


@STATES.row(ConditionCode.VOLUME_IO_ERROR)
def a_disk_gives_errors(stage):
    return _in_state(stage, fault=volume_use.IO_ERROR, error="Input/output error")


@STATES.row(ConditionCode.VOLUME_VANISHED)
def a_volume_is_deleted_under_its_server(stage):
    return _in_state(stage, fault=volume_use.VANISHED, error="No such file or directory")


@STATES.row(ConditionCode.VOLUME_MISMATCH, task_fails=True)
def another_folder_takes_the_place_of_a_volume(stage):
    stage.install()
    volume = stage.agent().volumes[stage.volume()]
    right, volume.folder = volume.folder, Folder()
    stage.agent().end_executor(stage.agent().executors[stage.task().executor_id])
    return partial(setattr, volume, "folder", right)


@STATES.row(ConditionCode.VOLUME_UNMEASURED)
def an_executor_reports_nothing(stage):
    stage.install(pod=ONE)
    stage.world.reports.silent.add("db-0")
    stage.wait(300.0)
    return stage.world.reports.silent.clear


@STATES.row(ConditionCode.GROWTH_PROPOSED)
def a_volume_waits_for_the_approval_to_grow(stage):
    stage.install(pod=ONE, task=_growing(approve=True))
    _used(stage, 85.0)
    return OWN_COMMAND


@STATES.row(ConditionCode.GROWTH_INACTIVE)
def an_executor_is_too_old_to_measure_a_volume_that_should_grow(stage):
    with executors_of("0.1.0", lambda: True):
        stage.install(pod=ONE)
    stage.update(pod=ONE, task=_growing())
    return lambda: stage.type("holdfast pod restart db-0")


@STATES.row(ConditionCode.VOLUME_NOT_DESTROYED)
def the_machine_of_a_volume_to_be_destroyed_is_gone(stage):
    stage.install(pod=ONE)
    former = stage.volume()
    stage.agent().cut_off()
    stage.until(lambda: ConditionCode.AGENT_UNREACHABLE in stage.codes())
    stage.type("holdfast pod replace db-0 --yes-empty db-0")
    stage.until(lambda: not stage.codes())
    stage.type(f"holdfast volumes destroy {former}", former)
    stage.wait(60.0)
    assert not stage.codes()
    stage.ahead += DESTROY_OVERDUE_SECONDS
    stage.restart()
    return lambda: stage.type(f"holdfast volumes forget {former}")


def _with_defect(stage, defect):
    stage.world.backups.site.defects["db-0"] = (defect, FOR_EVER)


def _without_defect(stage, command):
    def mend():
        stage.world.backups.site.defects.clear()
        stage.type(command)

    return mend


@STATES.row(ConditionCode.BACKUP_LATE, slow=True)
def the_schedule_is_left_stopped_for_two_runs(stage):
    stage.install_with_backups(SCHEDULED)
    stage.type(f"holdfast plan stop {BACK_UP}")
    return lambda: stage.type(f"holdfast plan resume {BACK_UP}")


@STATES.row(ConditionCode.BACKUP_SUSPENDED)
def the_schedule_is_paused(stage):
    stage.install_with_backups(SCHEDULED)
    stage.type(f"holdfast plan pause {BACK_UP}")
    return OWN_COMMAND


@STATES.row(ConditionCode.BACKUP_IMPOSSIBLE)
def a_scheduler_is_started_without_the_repository(stage):
    def restart_with(name):
        stage.repositories = {name: None}
        stage.restart()

    stage.install_with_backups(BY_HAND)
    restart_with("another")
    return lambda: restart_with(REPOSITORY)


@STATES.row(ConditionCode.BACKUP_FAILED, task_fails=True)
def the_dump_fails(stage):
    stage.install_with_backups(BY_HAND)
    _with_defect(stage, Defect.FAIL)
    stage.world.backups.operator.back_up()
    return _without_defect(stage, f"holdfast plan start {BACK_UP}")


@STATES.row(ConditionCode.BACKUP_DOUBTFUL)
def a_line_of_the_dump_fails_and_the_rest_succeeds(stage):
    stage.install_with_backups(BY_HAND)
    _with_defect(stage, Defect.LOSE_LINE)
    stage.world.backups.operator.back_up()
    return _without_defect(stage, f"holdfast plan start {BACK_UP}")


@STATES.row(ConditionCode.BACKUP_STOP_LONG, slow=True)
def the_storage_hangs_while_the_server_is_stopped(stage):
    stage.patch.setattr(services, "TIMEOUT", 900)
    stage.install_with_backups(replace(BY_HAND, snapshot="stop"))
    hangs = {Fault.HANGS: stage.world.clock.now + 900.0}
    stage.world.backups.during_next_job(
        0.0, lambda: stage.world.backups.site.storage.faults.update(hangs), skip=1
    )
    stage.world.backups.operator.back_up()
    return OWN_COMMAND


@STATES.row(ConditionCode.TRANSFER_STALLED, slow=True)
def the_dump_hangs(stage):
    """The report of the executor is made up."""

    def report():
        task = stage.scheduler.view.pods["db-0"].task(BACK_UP)
        if task.live:
            idle = stage.scheduler.view.taken_at - task.launched_at
            stage.scheduler.post(ev.ProgressReported(task.id, Progress(Stage.SAVE, 9, 0, 0, idle)))
        stage.world.clock.after(20.0, report)

    stage.patch.setattr(services, "TIMEOUT", 1800)
    stage.install_with_backups(BY_HAND)
    _with_defect(stage, Defect.HANG)
    stage.world.backups.operator.back_up()
    report()
    stage.wait(550.0)
    assert ConditionCode.TRANSFER_STALLED not in stage.codes()
    return stage.world.backups.site.defects.clear


@STATES.row(ConditionCode.TEST_RESTORE_BLOCKED, task_fails=True)
def the_storage_refuses_a_test_restore(stage):
    def mend():
        faults.clear()
        stage.type(f"holdfast plan start {VERIFY}")

    stage.install_with_backups(BY_HAND)
    faults = stage.world.backups.site.storage.faults
    faults[Fault.REFUSES] = FOR_EVER
    stage.type(f"holdfast plan start {VERIFY}")
    return mend


@STATES.row(ConditionCode.TEST_RESTORE_FAILED, task_fails=True)
def the_test_restore_rejects_the_backup(stage):
    stage.install_with_backups(BY_HAND)
    _with_defect(stage, Defect.REJECT)
    stage.type(f"holdfast plan start {VERIFY}")
    return _without_defect(stage, f"holdfast plan start {VERIFY}")


@STATES.row(ConditionCode.TEST_RESTORE_LATE, slow=True)
def the_test_restores_are_left_stopped(stage):
    stage.install_with_backups(BY_HAND)
    stage.type(f"holdfast plan stop {VERIFY}")
    stage.wait(3600.0)
    return lambda: stage.type(f"holdfast plan start {VERIFY}")


def _checked(stage, event):
    stage.install_with_backups(BY_HAND)
    well, stage.checked = stage.checked, event
    return lambda: setattr(stage, "checked", well)


@STATES.row(ConditionCode.REPOSITORY_FAILS)
def the_repository_refuses_the_password(stage):
    return _checked(stage, ev.RepositoriesChecked(NAME, {REPOSITORY: "the password is wrong"}))


@STATES.row(ConditionCode.REPOSITORY_FAILS, slow=True)
def the_disk_of_the_repository_is_not_mounted(stage):
    """The real watch looks at a real folder, which lacks the backup that the records have."""
    stage.install_with_backups(BY_HAND)
    told = {"RESTIC_REPOSITORY": str(stage.folder), "RESTIC_PASSWORD": "the password"}
    known = Repositories((Repository(REPOSITORY, told),), Path(shutil.which("restic")), "")
    watch = RepositoryWatch(Lister(known), NAME, lambda: stage.scheduler.engine.view.services)
    watch.step(partial(setattr, stage, "checked"), 0.0)


@STATES.row(ConditionCode.REPOSITORY_FILLING, slow=True)
def the_watch_finds_the_disk_of_a_folder_nearly_full(stage):
    """The real watch looks at a real folder, whose disk has made-up numbers."""
    stage.repositories = {REPOSITORY: None}
    stage.install(pod=ONE)
    disk = os.statvfs_result((4096, 4096, 10**6, 50_000, 30_000, 0, 0, 0, 0, 255))
    stage.patch.setattr(os, "statvfs", lambda _path: disk)
    told = {"RESTIC_REPOSITORY": str(stage.folder), "RESTIC_PASSWORD": "the password"}
    known = Repositories((Repository(REPOSITORY, told),), Path(shutil.which("restic")), "")
    watch = RepositoryWatch(Lister(known), NAME, lambda: stage.scheduler.engine.view.services)
    watch.step(partial(setattr, stage, "checked"), 0.0)


@STATES.row(ConditionCode.REPOSITORY_FILLING)
def the_disk_of_the_repository_is_at_96_percent(stage):
    return _checked(
        stage, ev.RepositoriesChecked(NAME, {}, disks={REPOSITORY: (96 << 30, 4 << 30)})
    )


@STATES.row(ConditionCode.REPOSITORY_SETTINGS)
def a_change_of_the_password_is_left_unfinished(stage):
    return _checked(stage, ev.RepositoriesChecked(NAME, {}, changing_passwords=(REPOSITORY,)))


@STATES.row(ConditionCode.REPOSITORY_UNCHECKED, slow=True)
def the_look_at_the_repository_hangs(stage):
    mend = _checked(stage, None)
    stage.wait(3600.0)
    return mend


@STATES.row(ConditionCode.NOT_RESTORED)
def an_instance_is_replaced_and_not_restored(stage):
    stage.install_with_backups(BY_HAND)
    former = stage.volume()
    stage.type("holdfast pod replace db-0 --yes-empty db-0")
    return lambda: stage.type(f"holdfast volumes restore {former}")


@STATES.row(ConditionCode.RESTORE_FAILING, task_fails=True)
def the_storage_refuses_a_restore(stage):
    stage.install_with_backups(BY_HAND)
    faults = stage.world.backups.site.storage.faults
    stage.world.backups.operator.restore(0)
    faults[Fault.REFUSES] = FOR_EVER
    return faults.clear


@STATES.row(ConditionCode.DATA_OUTSIDE_VOLUME)
def the_image_keeps_its_data_beside_the_volume(stage):
    pin = ImagePin(f"sha256:{'4f' * 32}", config=ImageConfig(volumes=("/var/lib/db",)))
    pod = {**ONE, "image": "db:1"}
    stage.begin(with_pins(definition(pod=pod), {"db": pin}), 2)
    for agent in stage.world.agents:
        agent.features = WITH_IMAGES
    return partial(stage.update, pod={**pod, "scratch": ["/var/lib/db"]})


@STATES.row(ConditionCode.VOLUME_UNUSED)
def an_image_that_declares_no_path_writes_beside_the_volume(stage):
    stage.begin(definition(pod={**ONE, "image": "db:1", "mounts": {"/date": "data"}}), 2)
    for agent in stage.world.agents:
        agent.features = WITH_IMAGES
    stage.wait(60.0)
    states, empty = stage.world.reports.states, VolumeState(disk=9000.0, free=5000.0)
    states[stage.volume()] = empty
    stage.wait(FIRST_FILE_SECONDS)
    return partial(states.update, {stage.volume(): empty._replace(has_files=1)})


@STATES.row(ConditionCode.RESERVATIONS_EXPOSED)
def an_earlier_release_has_reserved_in_the_role_of_a_group(stage):
    with old_labels():
        stage.begin(replace(definition(ONE), group_role="group"), 1)
        stage.wait(60.0)
    return OWN_COMMAND
