"""Replicated volumes and `failover` in svc.yml: what is read, refused, and restarted."""

import re

import pytest

from holdfast.agent.ceph.rules.claim import image_name
from holdfast.service.advice import advice
from holdfast.service.changes import executor_changed, pod_changed, refusals
from holdfast.service.differences import differences
from holdfast.service.encode import from_json, to_json
from holdfast.service.load import loads
from holdfast.service.model import (
    CloneSpec,
    FailoverPolicy,
    GrowthRule,
    NearReplica,
    ReplicatedVolumeSpec,
    SnapshotRule,
)
from holdfast.service.problems import ServiceError
from holdfast.service.update_preview import preview_update

DATA = "path: data, type: REPLICATED, size: 1000, storage: fast"
LOGS = DATA.replace("data", "logs")
LOCAL = "path: data, type: ROOT, size: 1000"
SERVER = "goal: RUNNING, cmd: serve"
TEXT = """\
name: %s
pods:
  db:
    count: 1
    tasks:
      server: {%s}
    %s
%s
"""


def read(pod="", task="", top="", name="shop", warn=None):
    own = task if "resource-set" in task else f"cpus: 1, {task}"
    text = TEXT % (name, f"{SERVER}, {own}", pod.replace("\n", "\n    "), top)
    return loads(text, source="svc.yml", read_template=lambda _: "x", environment={}, warn=warn)


def volume(keys):
    return f"volume: {{{keys}}}"


def error(*args, **kwargs):
    with pytest.raises(ServiceError) as raised:
        read(*args, **kwargs)
    (problem,) = raised.value.errors
    return f"{problem.line} {problem.path}: {problem.message}"


def test_all_keys_are_read_and_stored():
    more = (
        "near-replica: require, grow: {up-to: 2GiB}, snapshots: {schedule: '@hourly', keep: 24},"
        " clone: {service: /prod/db, snapshot: monday}"
    )
    service = read(f"{volume(f'{DATA}, {more}')}\nfailover: {{after-secs: 2m}}")
    (pod,) = service.pods
    assert pod.replicated_volumes == (
        ReplicatedVolumeSpec(
            "data",
            1000,
            "fast",
            NearReplica.REQUIRE,
            GrowthRule(2048),
            SnapshotRule("0 * * * *", 24),
            CloneSpec("/prod/db", "monday"),
        ),
    )
    assert (pod.failover, pod.volumes, pod.keeps_data) == (FailoverPolicy(120), (), True)
    assert to_json(service)["requires"] == ["replicated-volumes"]
    assert from_json(to_json(service)) == service


@pytest.mark.parametrize(
    ("pod", "task"),
    [
        (volume(DATA), ""),
        (f"volumes: {{any: {{{DATA}}}}}", ""),
        ("", volume(DATA)),
        (volume(DATA), volume(DATA)),
        (f"resource-sets: {{main: {{cpus: 1, {volume(DATA)}}}}}", "resource-set: main"),
    ],
)
def test_it_belongs_to_the_pod_wherever_it_stands(pod, task):
    warnings = []
    (found,) = read(pod, task, warn=warnings.append).pods
    assert found.replicated_volumes == (ReplicatedVolumeSpec("data", 1000, "fast"),)
    assert (found.volumes, found.failover, warnings) == ((), None, [])


def test_that_of_an_unused_resource_set_is_missed():
    warnings = []
    service = read(f"resource-sets: {{main: {{cpus: 1, {volume(DATA)}}}}}", warn=warnings.append)
    assert not service.pods[0].replicated_volumes
    assert "loses its data" in warnings[0].message


@pytest.mark.parametrize("written", ["no", "'no'", "No", "false"])
def test_near_replica_no(written):
    (found,) = read(volume(f"{DATA}, near-replica: {written}")).pods[0].replicated_volumes
    assert found.near_replica is NearReplica.NO


@pytest.mark.parametrize(("more", "warns"), [("", True), (", snapshot: monday", False)])
def test_a_clone_of_two_volumes_in_use_is_of_two_moments(more, warns):
    warnings, clone = [], f"clone: {{service: other{more}}}"
    read(f"volumes: {{a: {{{DATA}, {clone}}}, b: {{{LOGS}, {clone}}}}}", warn=warnings.append)
    assert any("at another moment" in each.message for each in warnings) == warns


def test_failover_without_values():
    assert read(f"{volume(DATA)}\nfailover: {{}}").pods[0].failover == FailoverPolicy(60)
    warnings = []
    assert read(f"{volume(DATA)}\nfailover:", warn=warnings.append).pods[0].failover is None
    assert "do not fail over" in warnings[0].message


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        (DATA.replace("1000", "300"), "size: must be at least 512 MB"),
        (DATA.replace("1000", "much"), "size: expected a whole number"),
        (DATA.replace(", storage: fast", ""), "storage: is required for type REPLICATED"),
        (DATA.replace("fast", "a/b"), "storage: expected the name of a storage class"),
        (DATA.replace("data", "a/b"), "path: expected letters"),
        (DATA.replace("REPLICATED", "replicated"), "type: expected ROOT, MOUNT, PATH or REPL"),
        (f"{LOCAL}, storage: fast", "storage: is only allowed for volumes of type REPLICATED"),
        (f"{DATA}, profiles: [ssd]", "profiles: is only allowed for volumes of type MOUNT"),
        (f"{DATA}, near-replica: yes", "near-replica: expected prefer, require or no"),
        (f"{DATA}, near-replica: [no]", "near-replica: expected a text"),
        (f"{DATA}, grow: {{up-to: 900}}", "grow.up-to: must be more than the `size`"),
        (f"{DATA}, snapshots: {{keep: 1}}", "snapshots.schedule: is required"),
        (f"{DATA}, snapshots: {{schedule: soon, keep: 1}}", "snapshots.schedule: expected a time"),
        (f"{DATA}, snapshots: {{schedule: daily, keep: 0}}", "snapshots.keep: expected a whole"),
        (f"{DATA}, clone: {{service: a@b}}", "clone.service: expected letters"),
        (f"{DATA}, clone: {{service: shop}}", "clone.service: is this service itself"),
        (f"{DATA}, clone: {{service: a, snapshot: -x}}", "clone.snapshot: expected the name"),
    ],
)
def test_a_wrong_volume(keys, said):
    assert error(volume(keys)).startswith(f"7 pods.db.volume.{said}")


@pytest.mark.parametrize(
    ("pod", "task", "said"),
    [
        (volume(LOGS), volume(LOCAL), "7 pods.db.volume.type: volume 'logs' is REPLICATED, but"),
        (volume(DATA), volume(f"{DATA}0"), "6 pods.db.tasks.server.volume: volume 'data' has oth"),
        (f"volumes: {{a: {{{DATA}}}, b: {{{DATA}}}}}", "", "7 pods.db.volumes.b.path: 'data' is"),
        ("failover: {}", volume(LOCAL), "7 pods.db.failover: needs a volume of type REPLICATED"),
        ("replacement-failure-policy: {}", volume(DATA), "7 pods.db.replacement-failure-policy: "),
        (
            "external-volumes: {a: {type: DOCKER, driver-name: holdfast-rbd, container-path: a}}",
            "",
            "7 pods.db.external-volumes.a.driver-name: holdfast-rbd mounts only",
        ),
        (
            "host-volumes: {a: {host-path: /a, container-path: data}}",
            volume(DATA),
            "7 pods.db.host-volumes.a.container-path: 'data' is already the path of a replicated",
        ),
        (
            "secrets: {a: {secret: a, file: data/key}}",
            volume(DATA),
            "7 pods.db.secrets.a.file: 'data/key' is on volume 'data'",
        ),
        (
            volume(DATA),
            "configs: {a: {template: a, dest: data}}",
            "6 pods.db.tasks.server.configs.a.dest: 'data' is a volume",
        ),
    ],
)
def test_a_wrong_pod(pod, task, said):
    assert error(pod, task).startswith(said)


def test_the_policy_of_the_service_does_not_apply():
    top = "replacement-failure-policy: {}"
    assert read(volume(LOCAL), top=top).pods[0].replacement is not None
    assert read(volume(DATA), top=top).pods[0].replacement is None
    assert read("replacement-failure-policy: none", volume(DATA)).pods[0].replacement is None


def test_every_name_of_a_service_makes_a_name_of_an_image():
    longest = read(volume(DATA), name="/" + "/".join("a" * 63)).name
    assert re.fullmatch(r"[\w.-]{1,255}", image_name(longest, "0" * 36))
    assert error(volume(DATA), name="a@b").startswith("1 name: expected letters")


def test_files_are_saved_only_as_they_are_at_one_moment():
    backup = "backups: {all: {pod: db, to: vault, %s}}"
    assert read(volume(DATA), top=backup % "command: dump, restore: load").backups
    two = f"volumes: {{a: {{{DATA}}}, b: {{{LOGS}}}}}"
    assert read(two, top=backup % "snapshot: stop").backups
    for mode in ("clone", "storage"):
        service = read(volume(DATA), top=backup % f"snapshot: {mode}")
        assert from_json(to_json(service)) == service
        assert "the 2 replicated volumes of 'db'" in error(two, top=backup % f"snapshot: {mode}")
    assert "type REPLICATED" in error(volume(LOCAL), top=backup % "snapshot: storage")


def test_rules_find_the_volume():
    rule = "validation: [{path: pods.db.tasks.server.volume.data.size, at-least: 2000}]"
    assert "must be at least 2000, found '1000'" in error(task=volume(DATA), top=rule)


def test_advice_is_about_the_tasks_and_not_about_a_single_copy():
    paths = [each.path for each in advice(read(volume(DATA)))]
    assert paths == ["pods.db.tasks.server", "pods.db.tasks.server.kill-grace-period"]


@pytest.mark.parametrize(
    "changed",
    [
        volume(DATA.replace("1000", "2000")),
        volume(DATA.replace("1000", "600")),
        volume(f"{DATA}, grow: {{up-to: 5000}}"),
        volume(f"{DATA}, near-replica: require"),
        volume(f"{DATA}, snapshots: {{schedule: daily, keep: 7}}"),
        volume(f"{DATA}, clone: {{service: other}}"),
        f"{volume(DATA)}\nfailover: {{}}",
    ],
)
def test_changes_that_restart_nothing(changed):
    old, new = read(task=volume(DATA)), read(changed)
    assert list(differences(old, new)) in (["db.volumes"], ["db.failover"])
    assert not refusals(old, new)
    assert not pod_changed(old.pods[0], new.pods[0])
    assert not executor_changed(old.pods[0], new.pods[0])
    (preview,) = preview_update({"db-0": old.pods[0]}, new)
    assert preview.action == "nothing"
    assert ("at least 2000 MB" in preview.reason) == ("2000" in changed)


def test_an_added_volume_needs_a_new_executor_and_can_be_rolled_back():
    old, new = read(volume(DATA)), read(volume(DATA), volume(LOGS))
    assert not refusals(old, new)
    (preview,) = preview_update({"db-0": old.pods[0]}, new)
    assert preview.reason == "whole pod restarts on its agent with its data: volumes"
    assert refusals(new, old)
    assert not refusals(new, old, [old])


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        (DATA, LOGS, "to none: the data on this volume would be lost"),
        (DATA, LOCAL.replace("data", "logs"), "data 1000 MB REPLICATED (fast) to none"),
        (LOCAL, LOGS, "from data 1000 MB to none: the data on this volume would be lost"),
    ],
)
def test_changes_that_are_refused(old, new, said):
    (problem,) = refusals(read(task=volume(old)), read(task=volume(new)))
    assert problem.path == "pods.db.volumes"
    assert said in problem.message


@pytest.mark.parametrize(
    ("old", "new", "storage"),
    [
        (LOCAL, DATA.replace("1000", "2000"), "fast"),
        (DATA, LOCAL, "local"),
        (DATA, DATA.replace("fast", "slow"), "slow"),
    ],
)
def test_another_kind_of_volume_restarts_nothing(old, new, storage):
    old, new = read(task=volume(old)), read(task=volume(new))
    assert not refusals(old, new)
    assert not pod_changed(old.pods[0], new.pods[0])
    assert not executor_changed(old.pods[0], new.pods[0])
    (preview,) = preview_update({"db-0": old.pods[0]}, new)
    assert preview.action == "nothing"
    assert f"`holdfast pod move POD --storage {storage}`" in preview.reason
