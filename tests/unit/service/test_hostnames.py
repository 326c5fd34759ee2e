"""The key `hostname`, and the warnings about host names that change."""

import pytest

from holdfast.core.launch.entry import entry_of
from holdfast.core.launch.executor_release import features_required_by
from holdfast.service.changes import refusals
from holdfast.service.differences import differences
from holdfast.service.encode import to_json
from holdfast.service.hostnames import hostname_warning, unkept_hostnames
from holdfast.service.update_warnings import update_warnings
from holdfast_executor.contract.hostname import changed_hosts
from tests.unit.service.definitions import definition, model, only

DATA = "volume: {path: /data, size: 1}"
REPLICATED = "volume: {path: /data, size: 1GB, type: REPLICATED, storage: fast}"
BRIDGE = "networks: {mesos-bridge: {}}"


def text(*keys):
    return "name: db\npods:\n  db:\n    image: db\n" + "".join(f"    {key}\n" for key in keys)


def service(*keys):
    return model(text(*keys))


@pytest.mark.parametrize(
    ("value", "names"),
    [
        ("rabbit", ["rabbit"]),
        ("010", ["010"]),
        ("db-{index}.example.org", ["db-0.example.org", "db-1.example.org"]),
        ("[a7, a7, 'db-{index}']", ["a7", "a7", "db-2", "db-3"]),
        ("[a7, a9, a11]", ["a7", "a9"]),
    ],
)
def test_each_instance_has_its_name(value, names):
    (pod,) = service(f"count: {len(names)}", f"hostname: {value}").pods
    assert [pod.hostname(index) for index in range(pod.count)] == names


@pytest.mark.parametrize(
    ("value", "why"),
    [
        ("", "has no value"),
        ("[]", "or a list of names"),
        ("rabbit", "names only 1 of 11 instances"),
        ("[a, b]", "names only 2 of 11 instances"),
        ("db {index}", "expected letters"),
        ("db..{index}", "expected letters"),
        ("d" * 63 + "{index}", "at most 64 characters"),
        ("{index}", "expected a name"),
    ],
)
def test_a_bad_value_is_refused(value, why):
    path, message = only(text("count: 11", f"hostname: {value}"))
    assert path == "pods.db.hostname"
    assert why in message


def test_a_pod_without_an_image_ignores_the_key_as_before():
    warnings = []
    assert model(definition(pod="hostname: any thing"), warnings=warnings) == model(definition())
    assert any("only a pod with an `image`" in each.message for each in warnings)


def test_only_the_key_needs_a_new_format_and_a_new_executor():
    plain, named = service("cmd: run"), service("cmd: run", "hostname: a")
    for spec, is_new in ((plain, False), (named, True)):
        (pod,) = spec.pods
        assert ("hostname" in to_json(spec).get("requires", ())) == is_new
        assert ("hostname" in features_required_by(pod, pod.tasks[0])) == is_new
        assert (entry_of(pod, pod.tasks[0]) is not None) == is_new


@pytest.mark.parametrize(
    ("keys", "is_warned"),
    [
        ([DATA], True),
        ([REPLICATED], True),
        ([DATA, "hostname: a"], False),
        ([DATA, BRIDGE], False),
        ([], False),
    ],
)
def test_leaving_an_agent_changes_only_the_name_that_came_from_it(keys, is_warned):
    assert (hostname_warning(service(*keys), "db-0", "10.0.0.7") is not None) == is_warned


@pytest.mark.parametrize(
    ("before", "after", "message"),
    [
        ([], ["hostname: a"], "which is a CHANGE unless"),
        (["hostname: a"], ["hostname: b"], "CHANGES from a to b"),
        (["hostname: a"], [], "CHANGES from a to a name that depends"),
        (["hostname: a"], ["hostname: [a, b]", "count: 2"], ""),
        (["hostname: db-0"], ["hostname: db-{index}"], ""),
        ([BRIDGE], [BRIDGE, "hostname: a"], ""),
    ],
)
def test_an_update_that_changes_a_name_needs_consent(before, after, message):
    warnings = update_warnings(service(DATA, *before), service(DATA, *after), deployed=True)
    assert [message in each.message for each in warnings] == [True] * bool(message)


def test_a_preview_and_a_rule_name_the_key_as_svc_yml_does():
    rule = "validation: [{path: pods.db.hostname, unchanged: true}]\n"
    old, new = (model(text(f"hostname: {name}") + rule) for name in "ab")
    assert list(differences(old, new)) == ["db.hostname"]
    assert [each.path for each in refusals(old, new)] == ["pods.db.hostname"]


def test_a_missing_key_is_mentioned_for_new_pods_and_for_automatic_failover():
    def messages(old, new):
        return " ".join(each.message for each in unkept_hostnames(old, new))

    local, automatic = service(DATA), service(REPLICATED, "failover: {after-secs: 60}")
    assert "add `hostname: db-{index}`" in messages(None, local)
    assert "automatic failover" in messages(automatic, automatic)
    assert not messages(local, local)
    assert not messages(None, service(DATA, "hostname: a"))


def test_the_name_of_a_former_agent_resolves_only_to_the_instance():
    hosts = b"127.0.0.1 localhost\n# agents\n10.0.0.7\tA7.example a7 # old\n10.0.0.8 a7 a8\n"
    assert changed_hosts(hosts, "a7.example", "10.0.0.9") == (
        b"10.0.0.9 a7.example a7\n127.0.0.1 localhost\n10.0.0.8 a8\n"
    )
    assert changed_hosts(hosts, "localhost", "10.0.0.9").startswith(b"127.0.0.1 localhost\n")
