"""Which volumes may be the last copy, and that all answers agree on it."""

from dataclasses import replace

import pytest
from immutables import Map

from holdfast.api.routes.move_bodies import move_body
from holdfast.api.routes.volume_list import volumes_body
from holdfast.core.instances.replace import REPLACED_BY_OPERATOR, restore_cause
from holdfast.core.progress.evacuations import evacuation_progress
from holdfast.core.progress.last_copy import command_to_free, last_copies
from holdfast.core.progress.moves import volumes_retired_by
from holdfast.core.records.causes import HALF_COPY, KEPT_TARGET, PEERS_HAVE_COPY, Cause, CauseCode
from holdfast.core.records.half_restored import UNKNOWN_BACKUP
from holdfast.core.records.moves import Move, MovePhase
from holdfast.core.records.pods import BackupSource, Pod, Predecessor, Retired
from holdfast.core.records.replicated import (
    FOUND_IN_STORAGE,
    ObservedStorage,
    Replicas,
    ReplicatedVolume,
    VolumeRetirement,
)
from holdfast.core.view import MaintenanceState, MesosLink
from holdfast.core.volumes.in_the_way import how_to_make_room
from holdfast.core.volumes.quarantined import Quarantined
from holdfast_cli.display import move_words
from tests.unit.api.pictures import NOW, SERVICE, all_well, reservation

BACKUP = BackupSource("data", "0123abcd")
PEERS = replace(SERVICE, pods=(replace(SERVICE.pods[0], min_serving_copies=3),))
BESIDE_PEERS = replace(REPLACED_BY_OPERATOR, subject=PEERS_HAVE_COPY)
NO_IMAGES = Map()
DOWN = MaintenanceState(down={"etcd-0": False})
DONE = Move("m", "etcd-0", MovePhase.DONE, NOW, NOW, "resource-old", "host-7")
DOUBTED = replace(DONE, phase=MovePhase.FAILED, target=reservation(7, "old"))


def moved(to="volume-0"):
    return Cause(CauseCode.MOVED, "moved", f"m,{to}")


def local(reason, *, source=None, then=None, **changes):
    """Return a view in which etcd-0 has left the volume `old`, and perhaps `next` after it."""
    former = Pod("etcd", 0, reservation(7, "old"), predecessor=Predecessor("", "", source))
    retired = {"r": Retired("r", former, reason, NOW)}
    if then:
        retired["s"] = Retired("s", Pod("etcd", 0, reservation(8, "next")), then, NOW + 1)
    return replace(all_well(), retired=retired, **changes)


def replicated(reason, partial=False, images=NO_IMAGES):
    left = VolumeRetirement(reason, NOW, partial=partial)
    volume = ReplicatedVolume("old", "etcd-0", "data", "fast", 512, NOW, created=True, left=left)
    return replace(
        all_well(), replicas=Replicas(Map(old=volume), Map(fast=ObservedStorage(images=images)))
    )


@pytest.mark.parametrize(
    ("role", "service", "keeps"),
    [(None, "", True), ("team", SERVICE.name, True), ("team", "another", False)],
)
def test_a_volume_of_an_earlier_installation_keeps_its_host(role, service, keeps):
    item = Quarantined("old", "volume", 1, "a", "host-7", {"service": service}, NOW, owner="f")
    view = replace(all_well(), service=replace(SERVICE, group_role=role), quarantined={"old": item})
    assert bool(evacuation_progress(view, "host-7").last_copy_reasons) == keeps


SPARE = {
    "moved": local(moved()),
    "moved twice": local(moved("next"), then=moved()),
    "replaced beside peers": local(BESIDE_PEERS, service=PEERS),
    "half copied": local(HALF_COPY),
    "half restored": local(REPLACED_BY_OPERATOR, source=BACKUP),
    "never used": local(Cause(CauseCode.NEVER_STARTED, "")),
    "converted": replicated(moved()),
    "half converted": replicated(HALF_COPY, partial=True),
}
LAST = {
    "moved, and down": local(moved(), maintenance=DOWN),
    "moved, and unreachable": local(moved(), unreachable_agents=Map({"agent-1": NOW})),
    "moved, and unconfirmed": local(moved(), mesos_link=MesosLink(awaits_master=True)),
    "moved, and replaced": local(moved("next"), then=REPLACED_BY_OPERATOR),
    "moved to a forgotten volume": local(moved("gone")),
    "left for the source": local(Cause(CauseCode.MOVED, "restored volume-0 in its place")),
    "replaced": local(REPLACED_BY_OPERATOR),
    "replaced beside too few peers": local(REPLACED_BY_OPERATOR, service=PEERS),
    "replaced, and a peer is down": local(BESIDE_PEERS, service=PEERS, maintenance=DOWN),
    "before a restore": local(restore_cause(BACKUP), service=PEERS),
    "marked by an unknown restore": local(REPLACED_BY_OPERATOR, source=UNKNOWN_BACKUP),
    "a kept target": local(KEPT_TARGET),
    "a doubted target": replace(all_well(), moves={"etcd-0": DOUBTED}, doubted_moves={"etcd-0"}),
    "in a silent storage": replicated(HALF_COPY, partial=True, images=None),
    "found in the storage": replicated(FOUND_IN_STORAGE),
    "kept in the storage": replicated(KEPT_TARGET, partial=True),
}


def listed(view):
    return next(each for each in volumes_body(view, NOW) if each["id"] == "old")


@pytest.mark.parametrize("way", [*SPARE, *LAST])
def test_the_list_the_advice_and_the_host_agree(way):
    view, is_last = (SPARE | LAST)[way], way in LAST
    assert ("last_copy" in listed(view)) is is_last
    assert ("destroy" not in command_to_free("old", last_copies(view))) is is_last
    keeps_host = any(
        "LAST COPY" in text for text in evacuation_progress(view, "host-7").wait_reasons
    )
    assert keeps_host is (is_last and not view.replicas.volumes)


def test_an_evacuation_waits_for_an_instance_but_not_for_an_operator():
    assert not evacuation_progress(LAST["moved, and down"], "host-7").last_copy_reasons
    assert evacuation_progress(LAST["replaced"], "host-7").last_copy_reasons


@pytest.mark.parametrize("way", ["moved", "moved, and down"])
def test_a_move_advises_to_destroy_only_a_spare_source(way):
    *_, advice = move_words.result(move_body((SPARE | LAST)[way], DONE), "holdfast")
    assert ("volumes destroy" in advice, "LAST COPY" in advice) == (way in SPARE, way in LAST)


def test_room_is_made_with_a_spare_volume_before_an_older_last_copy():
    view = local(REPLACED_BY_OPERATOR, then=moved())
    full, last = dict.fromkeys(("host-7", "host-8"), "disk: needs 512"), last_copies(view)
    advice = how_to_make_room(view.retired.values(), (), full, may_return=False, last_copies=last)
    assert ("destroy next" in advice, "only copy" in advice) == (True, False)


@pytest.mark.parametrize("kind", [local, replicated])
def test_the_data_from_before_a_restore_is_not_called_restored(kind):
    reason = listed(kind(restore_cause(BACKUP)))["reason"]
    assert reason == "the data from before the restore of backup 0123abcd"


@pytest.mark.parametrize("kind", [local, replicated])
def test_a_conversion_names_its_retired_volume_once(kind):
    move = replace(DONE, storage="other", source=reservation(7, "old").resource_id)
    assert volumes_retired_by(kind(moved()), move) == ["old"]
