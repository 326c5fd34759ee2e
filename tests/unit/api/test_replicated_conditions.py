"""The edges of the conditions of replicated volumes, and what endpoints and alerts make of them."""

import re
from dataclasses import replace

import pytest
from immutables import Map

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import ImageState
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, ConditionCode
from holdfast.core.conditions.summary import all_conditions
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.replicated import Replicas, StorageFailure
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.discovery import instances as endpoints
from holdfast.discovery.leader_watch import NO_LEADERS
from holdfast.notify.alerts import by_subject, is_unknown
from holdfast.service.model import EncryptionSpec, NearReplica, SnapshotRule
from holdfast.service.volume_kinds import as_local
from tests.simulation.condition_judge import unsound
from tests.unit.api import replicated_pictures as made
from tests.unit.api.pictures import NOW, all_well, framework, well
from tests.unit.api.replicated_pictures import AT, healthy
from tests.unit.compliance.samples import POLICY
from tests.unit.compliance.views import in_force, running

WELL = healthy()
HOURLY = healthy(snapshots=SnapshotRule("0 * * * *", 2))
GROWN = made.with_volume(WELL, made.volume(0, size_mb=2000))
UNASKED = replace(WELL, replicas=Replicas(WELL.replicas.volumes))
HANGS = made.measured(WELL, epoch=made.EPOCH, hangs_for=45.0)


def changed_image(**changes):
    return made.with_image(WELL, "vol0", replace(made.image(0), **changes))


def failing(view, seconds):
    troubles = Map(vol0=StorageFailure(Fault.REFUSED, "no room", AT - seconds))
    return replace(view, replicas=replace(view.replicas, failures=troubles))


def pending(seconds):
    return made.with_volume(HOURLY, made.volume(0, take=("auto-1",), scheduled=AT - seconds))


def silent(seconds):
    known = replace(WELL.evidence.volumes["vol0"], reported_at=AT - seconds)
    evidence = replace(WELL.evidence, volumes=WELL.evidence.volumes.set("vol0", known))
    return replace(WELL, evidence=evidence)


def only(view):
    (found,) = all_conditions(view)
    assert not unsound(found, view.taken_at)
    return found


CASES = {
    "new scheduler": (
        replace(UNASKED, core_started_at=AT - 5),
        ConditionCode.STORAGE_UNCHECKED,
        INFO,
    ),
    "never answered": (UNASKED, ConditionCode.STORAGE_UNCHECKED, WARNING),
    "slow answer": (made.with_storage(WELL, at=AT - 70), ConditionCode.STORAGE_UNCHECKED, INFO),
    "silent": (made.with_storage(WELL, at=AT - 130), ConditionCode.STORAGE_UNCHECKED, WARNING),
    "a blip": (made.away(WELL, 5), ConditionCode.STORAGE_UNREACHABLE, INFO),
    "a full pool falls silent": (
        made.with_storage(made.with_pool(WELL, "full", full=True), at=AT - 70),
        ConditionCode.STORAGE_UNCHECKED,
        WARNING,
    ),
    "away": (made.away(WELL), ConditionCode.STORAGE_UNREACHABLE, ERROR),
    "away explains a change": (
        made.away(failing(WELL, 90)),
        ConditionCode.STORAGE_UNREACHABLE,
        ERROR,
    ),
    "refusing": (made.away(WELL, 1, Fault.REFUSED), ConditionCode.STORAGE_REFUSES, CRITICAL),
    "unfit": (made.with_pool(WELL, copies_for_writes=1), ConditionCode.STORAGE_UNSAFE, WARNING),
    "a spare copy": (
        made.with_pool(WELL, copies=4, degraded=3, fewest_copies=3),
        ConditionCode.STORAGE_DEGRADED,
        WARNING,
    ),
    "no spare copy": (
        made.with_pool(WELL, degraded=3, fewest_copies=2),
        ConditionCode.STORAGE_DEGRADED,
        ERROR,
    ),
    "unfound": (
        made.with_pool(WELL, degraded=1, unfound=1),
        ConditionCode.STORAGE_DEGRADED,
        CRITICAL,
    ),
    "copies differ": (made.with_pool(WELL, inconsistent=1), ConditionCode.STORAGE_DEGRADED, ERROR),
    "filling": (made.with_pool(WELL, "filling", used=0.78), ConditionCode.STORAGE_FILLING, WARNING),
    "almost full": (
        made.with_pool(WELL, "filling", used=0.96),
        ConditionCode.STORAGE_FILLING,
        ERROR,
    ),
    "a full disk": (
        made.with_pool(WELL, "filling", full=True),
        ConditionCode.STORAGE_FULL,
        CRITICAL,
    ),
    "no image": (
        made.with_image(WELL, "vol0", ImageState(None, None)),
        ConditionCode.VOLUME_MISSING,
        CRITICAL,
    ),
    "no retired image": (
        made.with_image(made.with_unused(WELL), "old", ImageState(None, None)),
        ConditionCode.VOLUME_MISSING,
        WARNING,
    ),
    "no claim": (
        made.with_image(WELL, "vol0", ImageState(None, 1000)),
        ConditionCode.CLAIM_DAMAGED,
        CRITICAL,
    ),
    "later claim": (
        made.with_image(WELL, "vol0", made.image(0, epoch=3)),
        ConditionCode.CLAIM_MISMATCH,
        CRITICAL,
    ),
    "earlier claim": (
        made.with_image(WELL, "vol0", made.image(0, epoch=1)),
        ConditionCode.CLAIM_MISMATCH,
        CRITICAL,
    ),
    "one failure": (failing(WELL, 5), ConditionCode.VOLUME_CHANGE_FAILS, INFO),
    "failures": (failing(WELL, 90), ConditionCode.VOLUME_CHANGE_FAILS, WARNING),
    "just grown": (replace(GROWN, core_started_at=AT - 60), ConditionCode.VOLUME_NOT_GROWN, INFO),
    "not followed": (GROWN, ConditionCode.VOLUME_NOT_GROWN, WARNING),
    "late snapshot": (pending(600), ConditionCode.SNAPSHOT_LATE, WARNING),
    "far": (healthy(near_replica=NearReplica.REQUIRE), ConditionCode.NEAR_COPY_MISSING, WARNING),
    "nearly full": (made.measured(WELL, used=895.0), ConditionCode.VOLUME_FILLING, WARNING),
    "full": (made.measured(WELL, used=936.0), ConditionCode.VOLUME_FULL, CRITICAL),
    "few inodes": (made.measured(WELL, inodes_free=50), ConditionCode.INODES_LOW, WARNING),
    "errors": (made.measured(WELL, fault="io-error"), ConditionCode.VOLUME_IO_ERROR, CRITICAL),
    "unmounted": (made.measured(WELL, fault="vanished"), ConditionCode.VOLUME_IO_ERROR, CRITICAL),
    "hanging": (made.measured(WELL, probed_ago=400.0), ConditionCode.VOLUME_UNMEASURED, ERROR),
    "a silent executor": (silent(151), ConditionCode.VOLUME_UNMEASURED, WARNING),
    "a write hangs": (HANGS, ConditionCode.VOLUME_HANGS, ERROR),
    "it hangs for long": (
        made.measured(WELL, probed_ago=400.0, epoch=2, hangs_for=400.0),
        ConditionCode.VOLUME_HANGS,
        ERROR,
    ),
    "a full pool explains it": (
        made.with_pool(HANGS, used=1.0),
        ConditionCode.STORAGE_FULL,
        CRITICAL,
    ),
    "another image": (
        changed_image(displaced="it is another"),
        ConditionCode.VOLUME_MISSING,
        CRITICAL,
    ),
    "a feature": (changed_image(flaw="it has a lock"), ConditionCode.VOLUME_UNSAFE, WARNING),
    "a refused removal": (
        made.with_volume(failing(WELL, 1), made.volume(0, drop=("first",))),
        ConditionCode.VOLUME_CHANGE_FAILS,
        WARNING,
    ),
    "failover pending": (made.lost(WELL), ConditionCode.AGENT_UNREACHABLE, ERROR),
    "no policy": (made.lost(WELL, RecoveryChoice.WAIT), ConditionCode.AGENT_UNREACHABLE, CRITICAL),
    "asked": (made.lost(WELL, RecoveryChoice.ASK), ConditionCode.DECISION_NEEDED, CRITICAL),
}


@pytest.mark.parametrize("case", CASES)
def test_a_state_has_one_condition_which_never_gives_the_data_up(case):
    view, code, severity = CASES[case]
    found = only(view)
    assert (found.code, found.severity) == (code, severity)
    words = f"{found.text} {found.data} {found.command}"
    assert "replace" not in words
    assert "on the unreachable agent" not in words


@pytest.mark.parametrize(
    "view",
    [
        WELL,
        made.with_unused(WELL),
        pending(30),
        silent(149),
        made.measured(GROWN, disk=1936.0),
        made.with_pool(WELL, used=0.78),
        # The answer may be from before the mount.
        replace(
            made.with_storage(made.with_image(WELL, "vol0", made.image(0, epoch=1)), at=NOW + 30),
            taken_at=NOW + 40,
        ),
    ],
)
def test_what_is_normal_has_no_condition(view):
    assert all_conditions(view) == []


@pytest.mark.parametrize("case", ["nearly full", "full", "few inodes"])
def test_a_lack_of_room_proposes_a_growth_without_a_restart(case):
    found = only(CASES[case][0])
    assert found.command == "holdfast volumes grow etcd-0 1500"
    assert found.text.endswith("It can grow without a restart")


def test_a_pending_failover_says_when_it_happens_or_why_it_cannot():
    found = only(made.lost(WELL))
    assert found.text.endswith("Unless it is back, it fails over in 40 s, at 22:24:00 UTC")
    assert found.command == "holdfast pod failover etcd-0"
    held = next(e for e in all_conditions(made.away(made.lost(WELL))) if e.instance == "etcd-0")
    assert held.text.endswith("Its failover has to wait: storage fast cannot be used: timed out")
    assert "failover" not in held.command


def test_a_lost_instance_whose_volume_is_missing_is_promised_no_data():
    found = all_conditions(made.with_image(made.lost(WELL), "vol0", ImageState(None, None)))
    lost = next(each for each in found if each.code is ConditionCode.AGENT_UNREACHABLE)
    assert "unreachable or lost" in lost.data


def test_a_volume_that_another_framework_has_taken_is_not_called_missing():
    view = made.with_image(WELL, "vol0", made.image(0, framework="other", epoch=3))
    view = replace(
        view, replicas=replace(view.replicas, volumes=view.replicas.volumes.delete("vol0"))
    )
    assert "(framework other) has taken volume vol0 of etcd-0 over" in only(view).text
    assert [e.instance for e in endpoints.serving(view, "client", NO_LEADERS)] == [
        "etcd-1",
        "etcd-2",
    ]


def test_endpoints_drop_a_fenced_task_also_if_no_other_is_left():
    view = made.with_image(made.lost(WELL), "vol0", made.image(0, epoch=3))
    for each in (view, made.with_image(WELL, "vol0", made.image(0, epoch=3))):
        alone = replace(each, pods={"etcd-0": each.pods["etcd-0"]})
        assert endpoints.serving(alone, "client", NO_LEADERS) == ()
    unfenced = replace(made.lost(WELL), pods={"etcd-0": view.pods["etcd-0"]})
    assert [e.instance for e in endpoints.serving(unfenced, "client", NO_LEADERS)] == ["etcd-0"]


@pytest.mark.parametrize(
    "cases", [("away", "refusing", "silent"), ("filling", "almost full", "a full disk")]
)
def test_states_that_turn_into_each_other_are_one_incident(cases):
    assert len({subject for c in cases for subject in by_subject(framework(CASES[c][0]))}) == 1


@pytest.mark.parametrize("case", ["no spare copy", "filling", "no image", "later claim"])
def test_an_incident_does_not_end_because_the_storage_is_silent(case):
    (subject,) = by_subject(framework(CASES[case][0]))
    assert is_unknown(framework(made.away(WELL)), subject)
    assert is_unknown(framework(UNASKED), subject)
    assert not is_unknown(framework(WELL), subject)


def test_a_hanging_write_names_the_failover_unless_the_storage_is_away():
    assert only(HANGS).command == "holdfast pod failover etcd-0 --force"
    found = {each.code: each for each in all_conditions(made.away(HANGS))}
    assert found[ConditionCode.VOLUME_HANGS].command == "holdfast volumes list"
    assert "--renew" in found[ConditionCode.STORAGE_UNREACHABLE].text


def test_the_hanging_write_of_a_former_executor_is_no_condition():
    assert not all_conditions(made.measured(WELL, epoch=made.EPOCH - 1, hangs_for=45.0))


def test_a_missing_image_is_sought_in_the_trash_while_its_instance_runs_on():
    text = only(made.with_image(WELL, "vol0", ImageState(None, None))).text
    assert "etcd-0 runs, and may still write to its image" in text
    assert "rbd trash restore" in text
    assert "it is another" in only(changed_image(displaced="it is another")).text


def test_a_silent_executor_may_be_dead_and_a_failover_is_named():
    assert "`holdfast pod failover etcd-0 --force`" in only(silent(151)).text
    just_subscribed = replace(silent(400).evidence, listening_since=AT - 100)
    assert not all_conditions(replace(WELL, evidence=just_subscribed))


@pytest.mark.parametrize(("case", "word"), [("unfound",) * 2, ("copies differ", "inconsistent")])
def test_damaged_copies_are_named_and_promise_no_data(case, word):
    found = only(CASES[case][0])
    assert f"({word})" in found.text
    assert "No data is lost" not in found.data


@pytest.mark.parametrize("storage", ["fast", "local"])
@pytest.mark.parametrize("view", [WELL, all_well()], ids=["replicated", "local"])
def test_a_plain_volume_gets_its_encryption_in_the_storage_of_svc_yml(view, storage):
    (spec,) = healthy(encryption=EncryptionSpec()).service.pods
    spec = as_local(spec, ()) if storage == "local" else spec
    view = replace(view, service=replace(view.service, pods=(spec,)))
    (found,) = (
        each for each in all_conditions(view) if each.code is ConditionCode.ENCRYPTION_PENDING
    )
    held = view.pods["etcd-0"].reservation
    how = f"--to {held.hostname}" if held.volumes and spec.volumes else f"--storage {storage}"
    assert found.command == f"holdfast pod move etcd-0 {how}"
    view = replace(
        view,
        policy_in_force=in_force(re.sub(r".*regions:.*\n", "", POLICY)),
        service=replace(view.service, data_class=running().service.data_class),
    )
    (broken,) = (each for each in all_conditions(view) if each.subject.name == "encryption-at-rest")
    assert broken.command == found.command


@pytest.mark.parametrize("code", [CauseCode.OTHER, CauseCode.NEVER_STARTED])
def test_a_retired_volume_has_plain_data_only_if_a_task_has_run_on_it(code):
    spec = as_local(healthy(encryption=EncryptionSpec()).service.pods[0], ())
    left = replace(well().retired["retired-1"], reason=Cause(code, "it was left"))
    view = replace(all_well(), service=replace(WELL.service, pods=(spec,)), retired={left.id: left})
    (found,) = (
        each for each in all_conditions(view) if each.code is ConditionCode.ENCRYPTION_PENDING
    )
    assert ("volume-old" in found.text) == (code is CauseCode.OTHER)
