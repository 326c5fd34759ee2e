"""`holdfast doctor` on a real cluster with credentials and ACLs."""

import getpass
import json

import pytest
from kazoo.security import make_digest_acl

from holdfast.zookeeper.client import new_client
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.doctor_command import doctor, leftovers, results

USER = f"--user={getpass.getuser()}"
NOBODY, ANY = {"type": "NONE"}, {"type": "ANY"}
ACLS = {
    "unreserve_resources": [{"principals": NOBODY, "reserver_principals": ANY}],
    "register_frameworks": [{"principals": NOBODY, "roles": {"values": ["closed"]}}],
    "reserve_resources": [{"principals": NOBODY, "roles": {"values": ["poor"]}}],
    "create_volumes": [{"principals": NOBODY, "roles": {"values": ["poor"]}}],
    "resize_volumes": [{"principals": NOBODY, "roles": {"values": ["poor"]}}],
    "run_tasks": [{"principals": NOBODY, "users": {"values": ["daemon"]}}],
}


def with_second_agent(settings):
    acls = {"MESOS_ACLS": json.dumps(ACLS)}
    return ClusterSpec(2, credentials=True, master_settings=acls, agent_settings=({}, settings))


def test_it_finds_what_is_wrong_and_leaves_nothing(cluster_factory, tmp_path):
    (tmp_path / "sh").symlink_to("/bin/sh")
    no_python = {"MESOS_EXECUTOR_ENVIRONMENT_VARIABLES": json.dumps({"PATH": str(tmp_path)})}
    for program in ("mkdir", "rm"):
        (tmp_path / program).symlink_to(f"/bin/{program}")
    cluster = cluster_factory(with_second_agent(no_python))

    code, checks, (good, bad) = doctor(cluster, USER)

    assert code == 6
    assert results(checks) == {
        **dict.fromkeys(("zookeeper", "master", "register_frameworks"), "yes"),
        **dict.fromkeys(("reserve_resources", "create_volumes", "resize_volumes"), "yes"),
        "unreserve_resources": "no",
        "zones": "warning",
    }, checks
    assert good["checks"]["run"] == good["checks"]["move"] == {"result": "yes", "text": ""}
    assert "as python3 on the agent" in bad["checks"]["run"]["text"]
    assert list(results(bad["checks"]).values()) == ["no", *["not checked"] * 3]
    assert leftovers(cluster) == []


@pytest.mark.slow
def test_refusals_and_an_agent_without_room(cluster_factory, tmp_path):
    cluster = cluster_factory(with_second_agent({"MESOS_RESOURCES": "cpus:1;mem:64"}))
    client = new_client(cluster.zookeeper_address)
    client.start()
    client.create("/holdfast", acl=[make_digest_acl("another", "user", all=True)])
    client.stop()
    client.close()

    _, checks, (first, full) = doctor(cluster, "--role=poor", "--user=daemon", "--timeout=5")
    for name in ("zookeeper", "reserve_resources", "create_volumes", "resize_volumes"):
        assert checks[name]["result"] == "no", checks
    assert "Allow run_tasks" in first["checks"]["run"]["text"]
    assert set(results(full["checks"]).values()) == {"not checked"}

    (tmp_path / "principal-secret").write_text("wrong")
    for option, why in (("--role=closed", "authorized"), (f"--credentials-dir={tmp_path}", "401")):
        code, checks, agents = doctor(cluster, USER, option)
        assert (code, agents) == (6, [])
        assert why in checks["register_frameworks"]["text"]
