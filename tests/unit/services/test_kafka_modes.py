"""The mode and the release of new and existing services of services/kafka, and their changes."""

import itertools
import json
from functools import cache

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.changes import pod_changed, refusals
from holdfast.service.encode import with_all_keys
from holdfast.service.load import load, loads
from holdfast.service.problems import ServiceError
from holdfast.service.settings.staying import with_staying
from tests.unit.services.test_released_definitions import released

pytestmark = pytest.mark.slow

SVC = SERVICES / "kafka" / FILE
BACKED_UP = {"BACKUP_REPOSITORY": "archive"}
ZOOKEEPER, COPY, TRIAL, UNDO, KRAFT = MODES = (
    *("zookeeper", "migration-copy", "migration-trial", "migration-undo", "kraft"),
)


def updated(running, **given):
    return load(SVC, with_staying(SVC.read_text(), given, with_all_keys(running)))


@cache
def in_mode(mode):
    return load(SVC, {"KAFKA_ZOOKEEPER": "zk:2181/kafka", "KAFKA_MODE": mode, **BACKED_UP})


def told(spec):
    """Return the archive, and the number of instances of each pod."""
    return spec.pods[0].uris[0].rpartition("/")[2], [pod.count for pod in spec.pods]


@pytest.mark.parametrize(
    ("given", "archive", "counts"),
    [
        ({}, "kafka_2.13-4.4.0.tgz", [3, 3, 1]),
        ({"NODE_COUNT": "1"}, "kafka_2.13-4.4.0.tgz", [1, 1, 1]),
        ({"KAFKA_URI": "/opt/kafka_2.13-4.1.0.tgz"}, "kafka_2.13-4.1.0.tgz", [3, 3, 1]),
        ({"KAFKA_URI": "/opt/kafka_2.13-3.8.0.tgz"}, "kafka_2.13-3.8.0.tgz", [3]),
        ({"KAFKA_URI": "/opt/kafka.tgz"}, "kafka.tgz", [3]),
        ({"KAFKA_ZOOKEEPER": "zk:2181/kafka"}, "kafka_2.13-3.9.2.tgz", [3]),
        ({"KAFKA_MIRROR": "http://near/kafka_2.13-3.9.1.tgz"}, "kafka_2.13-3.9.1.tgz", [3]),
    ],
)
def test_a_new_service_gets_the_mode_that_its_settings_ask_for(given, archive, counts):
    spec = load(SVC, given)
    assert told(spec) == (archive, counts)
    assert any(each.sha512 for each in spec.pods[0].downloads) is ("KAFKA_URI" not in given)
    assert told(updated(spec)) == (archive, [3, *counts[1:]]), "release and controllers stay"


def test_an_existing_service_keeps_its_mode_its_release_and_its_backups():
    before = loads(released("kafka"), source=FILE, read_template=str, environment=BACKED_UP)
    after = updated(before, **BACKED_UP)
    assert told(after) == ("kafka_2.13-3.9.1.tgz", [3])
    assert not refusals(before, after)
    assert after.backups["backup-nightly"][1] == before.backups["backup-nightly"][1]
    assert after.pods[0].tasks[0].env == before.pods[0].tasks[0].env
    assert after.pods[0].resource_sets == before.pods[0].resource_sets
    with pytest.raises(ServiceError, match="Kafka 4 has no ZooKeeper mode"):
        updated(before, KAFKA_URI="/opt/kafka_2.13-4.4.0.tgz")
    assert refusals(before, updated(before, KAFKA_MODE=KRAFT))
    assert not refusals(before, updated(before, KAFKA_MODE=COPY))


def test_the_stages_of_the_migration_have_one_order():
    pairs = itertools.permutations(MODES, 2)
    allowed = {(old, new) for old, new in pairs if not refusals(in_mode(old), in_mode(new))}
    forward = {(ZOOKEEPER, COPY), (COPY, TRIAL), (TRIAL, KRAFT)}
    assert allowed == forward | {(TRIAL, COPY), (COPY, UNDO), (UNDO, ZOOKEEPER), (ZOOKEEPER, UNDO)}


def test_a_stage_restarts_only_the_servers_that_it_changes():
    assert not pod_changed(in_mode(COPY).pods[1], in_mode(TRIAL).pods[1])
    assert not pod_changed(in_mode(TRIAL).pods[0], in_mode(KRAFT).pods[0])


def test_brokers_restart_to_learn_of_more_controllers():
    one = load(SVC, {"CONTROLLER_COUNT": "1"})
    assert pod_changed(one.pods[0], updated(one, CONTROLLER_COUNT="3").pods[0])


@pytest.mark.parametrize(
    ("given", "why"),
    [
        ({"KAFKA_MODE": COPY, "KAFKA_URI": "/kafka_2.13-3.8.1.tgz"}, "Kafka 3.9 or later"),
        ({"KAFKA_MODE": COPY, "TASKCFG_ALL_KAFKA_INTER_BROKER_PROTOCOL_VERSION": "3.8"}, "upgrade"),
        ({"USERS_SECRET": "kafka/users"}, "needs KRaft mode"),
    ],
)
def test_what_the_mode_cannot_do_is_refused(given, why):
    with pytest.raises(ServiceError, match=why):
        updated(in_mode(ZOOKEEPER), **given)


def test_the_release_changes_only_after_the_migration():
    four = {"KAFKA_URI": "/kafka_2.13-4.4.0.tgz", "KAFKA_MODE": KRAFT}
    assert refusals(in_mode(TRIAL), updated(in_mode(TRIAL), **four))
    assert not refusals(in_mode(KRAFT), updated(in_mode(KRAFT), **four))


@pytest.mark.parametrize(("mode", "size"), [(KRAFT, 100_000), (TRIAL, 30_000)])
def test_the_definition_has_room_for_a_declared_file(mode, size, tmp_path):
    (tmp_path / "kafka.ini").write_text("#" * size)
    assert updated(in_mode(mode), DECLARED_FILE=str(tmp_path / "kafka.ini"), **BACKED_UP)


def test_the_way_back_from_a_migration_can_be_stored_if_its_first_stage_can():
    """The operator's own variables count once for each task, and the way back has one more."""
    size = {mode: len(json.dumps(with_all_keys(in_mode(mode)))) for mode in (COPY, UNDO)}
    assert size[UNDO] + 10_000 < size[COPY]


@pytest.mark.parametrize("enforce", ["false", "true"])
@pytest.mark.parametrize("mode", [COPY, TRIAL, KRAFT])
def test_controllers_get_the_authorizer_of_the_brokers(mode, enforce):
    """Without it they let each user delete topics."""
    rules = {
        "KAFKA_AUTHORIZER_CLASS_NAME": "com.example.Authorizer",
        "KAFKA_SUPER_USERS": "User:CN=O'Neil\\, A #1;User:admin",
        "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true",
    }
    given = {f"TASKCFG_KAFKA_{name}": value for name, value in rules.items()}
    spec = updated(in_mode(mode), ENFORCE_ACLS=enforce, **given)
    for pod in spec.pods[:2]:
        assert rules.items() <= pod.tasks[0].env.items(), pod.type
    for pod in updated(spec, ENFORCE_ACLS="true", **dict.fromkeys(given, "")).pods[:2]:
        left = {name: value for name, value in pod.tasks[0].env.items() if name in rules}
        assert left == {"KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer"}


@pytest.mark.parametrize("name", ["KAFKA_AUTHORIZER_CLASS_NAME", "KAFKA_SUPER_USERS"])
@pytest.mark.parametrize("mode", [COPY, TRIAL, KRAFT])
def test_an_empty_variable_for_all_tasks_replaces_no_rule(mode, name):
    for given in ({"ENFORCE_ACLS": "true"}, {f"TASKCFG_KAFKA_{name}": "own"}):
        without = updated(in_mode(mode), **given)
        assert updated(without, **given, **{f"TASKCFG_ALL_{name}": ""}) == without
    for pod in updated(in_mode(mode), **{f"TASKCFG_ALL_{name}": "own"}).pods:
        assert {task.env[name] for task in pod.tasks} == {"own"}


@pytest.mark.parametrize("mode", [ZOOKEEPER, KRAFT])
def test_brokers_get_their_own_rule_for_what_has_no_acl(mode):
    name = "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND"

    def of_brokers(**given):
        spec = updated(in_mode(mode), **{f"TASKCFG_{to}_{name}": x for to, x in given.items()})
        return next(pod for pod in spec.pods if pod.type == "kafka").tasks[0].env.get(name)

    for value in ("false", "False", "FALSE", "fAlse", "true", "TRUE"):
        assert of_brokers(ALL="true", KAFKA=value) == of_brokers(KAFKA=value) == value
    assert of_brokers(ALL="true") == of_brokers(ALL="true", KAFKA="") == "true"
    assert of_brokers() is of_brokers(KAFKA="") is None
