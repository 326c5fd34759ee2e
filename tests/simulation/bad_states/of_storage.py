"""Bad states of replicated volumes and of their storage."""

from dataclasses import replace
from functools import partial
from math import inf

from holdfast.agent.ceph.rules.claim import image_name
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim
from holdfast.agent.ceph.rules.state import ImageState
from holdfast.core.conditions.codes import ConditionCode
from tests.simulation.bad_states.stage import NAME, definition
from tests.simulation.bad_states.state import OWN_COMMAND, Table
from tests.simulation.parts.replicated import others
from tests.simulation.parts.replicated import storage as simulated
from tests.simulation.parts.replicated.part import Storage
from tests.simulation.parts.replicated.scheduler import Mishap
from tests.simulation.parts.replicated.storage import Pool, Trouble

STATES = Table()

VOLUME = {"path": "data", "type": "REPLICATED", "size": 1000, "storage": "fast"}


def begin(stage, pod=None, **of_volume):
    """Begin to install one instance with a replicated volume."""
    spec = definition(pod={"count": 1, **(pod or {})}, task={"volume": {**VOLUME, **of_volume}})
    stage.begin(spec, 6, Storage())


def install(stage, pod=None, **of_volume):
    begin(stage, pod, **of_volume)
    stage.until(lambda: not stage.codes())


def volume_of(stage, name="db-0"):
    return stage.scheduler.view.pods[name].replicated_volume_ids[0]


def _troubled(stage, trouble):
    stage.world.storage.cluster.troubles[trouble] = inf
    return stage.world.storage.cluster.troubles.clear


def _exchanged(stage, owner, name, other):
    """Have `owner` use another function for a while. Return what ends that."""
    former = getattr(owner, name)
    stage.patch.setattr(owner, name, other)
    return partial(stage.patch.setattr, owner, name, former)


def _refuse(*_arguments):
    raise StorageError(Fault.REFUSED, "permission denied")


@STATES.row(ConditionCode.STORAGE_UNREACHABLE)
def the_monitors_are_away(stage):
    install(stage)
    return _troubled(stage, Trouble.AWAY)


@STATES.row(ConditionCode.STORAGE_REFUSES)
def the_key_of_the_scheduler_is_deleted(stage):
    install(stage)
    return _exchanged(stage, Pool, "state", _refuse)


@STATES.row(ConditionCode.STORAGE_INACTIVE)
def placement_groups_hang(stage):
    install(stage)
    return _troubled(stage, Trouble.HANGS)


@STATES.row(ConditionCode.STORAGE_UNCHECKED)
def the_answer_of_the_storage_is_lost(stage):
    install(stage)
    stage.world.storage.requests.mishaps[False].append((Mishap.LOST, 0.0))
    return partial(stage.wait, 30.0)


@STATES.row(ConditionCode.STORAGE_UNSAFE)
def somebody_lowers_min_size(stage):
    install(stage)
    return _troubled(stage, Trouble.UNFIT)


@STATES.row(ConditionCode.STORAGE_DEGRADED)
def the_storage_loses_a_disk(stage):
    install(stage)
    return _troubled(stage, Trouble.DEGRADED)


@STATES.row(ConditionCode.STORAGE_FILLING)
def other_services_fill_the_pool(stage):
    install(stage)
    state = Pool.state
    return _exchanged(stage, Pool, "state", lambda pool: replace(state(pool), used=0.85))


@STATES.row(ConditionCode.STORAGE_FULL)
def the_pool_is_full(stage):
    install(stage)
    return _troubled(stage, Trouble.FULL)


def _deleted(stage, folder):
    name = image_name(NAME, volume_of(stage))
    return partial(folder.__setitem__, name, folder.pop(name))


@STATES.row(ConditionCode.VOLUME_MISSING)
def an_image_is_deleted(stage):
    install(stage)
    stage.type(f"holdfast maintenance start {stage.agent().hostname} --force")
    stage.wait(20.0)
    put_back = _deleted(stage, stage.world.storage.cluster.images)

    def mend():
        put_back()
        stage.type(f"holdfast maintenance end {stage.agent().hostname}")

    return mend


@STATES.row(ConditionCode.VOLUME_HANGS)
def the_writes_of_one_client_hang(stage):
    install(stage)
    send, id_ = stage.world.master.message, volume_of(stage)
    epoch = stage.scheduler.view.replicas.volumes[id_].epoch

    def message(report):
        if id_ in report.volumes and stage.scheduler.view.replicas.volumes[id_].epoch == epoch:
            state = report.volumes[id_]._replace(epoch=epoch, hangs_for=45.0)
            report = report._replace(volumes={id_: state})
        send(report)

    _exchanged(stage, stage.world.master, "message", message)
    return OWN_COMMAND


@STATES.row(ConditionCode.VOLUME_DAMAGED, task_fails=True)
def a_file_system_cannot_be_mounted(stage):
    install(stage)
    id_ = volume_of(stage)
    stage.type("holdfast volumes snapshot db-0 --name good")

    def has_worked_since_the_snapshot():
        view = stage.scheduler.view
        taken = view.replicas.image_of(view.replicas.volumes[id_]).snapshots
        return taken and view.evidence.volumes[id_].reported_at > taken[0].at

    stage.until(has_worked_since_the_snapshot)
    stage.world.storage.cluster.images[image_name(NAME, id_)].content.formatted = False
    stage.type("holdfast pod restart db-0")
    stage.until(lambda: ConditionCode.INSTANCE_CRASHING in stage.codes())
    for _ in range(60):  # also during each further try
        stage.wait(1.0)
        found = {each.code: each for each in stage.conditions()}
        assert f"`holdfast volumes restore {id_}@good`" in str(
            found[ConditionCode.VOLUME_DAMAGED].remedies[1]
        )
        assert not any("holdfast logs" in each.command for each in found.values())

    def mend():
        stage.type(f"holdfast volumes restore {id_}@good --yes")
        left = stage.scheduler.view.replicas.volumes[id_].left
        assert left.reason.text == f"db-0 left it for {id_}@good"

    return mend


@STATES.row(ConditionCode.VOLUME_UNSAFE)
def an_image_gets_an_exclusive_lock(stage):
    install(stage)
    flawed = partial(ImageState, flaw="it has the feature exclusive-lock")
    return _exchanged(stage, simulated, "ImageState", flawed)


@STATES.row(ConditionCode.CLAIM_DAMAGED)
def a_claim_is_deleted(stage):
    install(stage)
    return _deleted(stage, stage.world.storage.cluster.claims)


@STATES.row(ConditionCode.CLAIM_MISMATCH)
def an_old_claim_is_put_back(stage):
    install(stage)
    image, pool = image_name(NAME, volume_of(stage)), Pool(stage.world.storage.cluster)
    change_claim(pool, image, lambda claim: replace(claim, epoch=claim.epoch - 1, launch=""))
    return OWN_COMMAND


@STATES.row(ConditionCode.VOLUME_FOREIGN)
def another_installation_has_a_volume_for_the_instance(stage):
    begin(stage)
    others.make_volume(stage.world.storage.cluster, "theirs", NAME, "db-0")
    return partial(stage.type, "holdfast volumes restore theirs")


@STATES.row(ConditionCode.VOLUME_CHANGE_FAILS)
def the_storage_does_not_grow_an_image(stage):
    install(stage)
    _exchanged(stage, Pool, "grow", _refuse)
    stage.type("holdfast volumes grow db-0 2000")
    return partial(stage.type, "holdfast volumes grow db-0 1000")


@STATES.row(ConditionCode.VOLUME_MISSING)
def another_image_gets_the_name_of_a_volume(stage):
    install(stage)
    stage.type(f"holdfast maintenance start {stage.agent().hostname} --force")
    stage.wait(20.0)
    others.import_older(stage.world.storage.cluster, image_name(NAME, volume_of(stage)))


@STATES.row(ConditionCode.VOLUME_NOT_GROWN, slow=True)
def a_file_system_keeps_its_size(stage):
    install(stage)
    send = stage.world.master.message

    def small(by_id):
        return {id_: each._replace(disk=1000.0, free=1000.0) for id_, each in by_id.items()}

    def message(report):
        send(report._replace(use=small(report.use), volumes=small(report.volumes)))

    mend = _exchanged(stage, stage.world.master, "message", message)
    stage.type("holdfast volumes grow db-0 2000")
    return mend


@STATES.row(ConditionCode.SNAPSHOT_LATE)
def scheduled_snapshots_are_refused(stage):
    install(stage, snapshots={"schedule": "*/5 * * * *", "keep": 2})
    mend = _exchanged(stage, Pool, "take_snapshot", _refuse)
    stage.wait(550.0)
    return mend


@STATES.row(ConditionCode.NEAR_COPY_MISSING)
def the_zone_of_an_instance_loses_its_copy(stage):
    install(stage, **{"near-replica": "require"})
    stage.world.storage.cluster.lost_zones[stage.agent().zone] = inf
    return stage.world.storage.cluster.lost_zones.clear
