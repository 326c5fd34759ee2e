"""How the doctor judges agents, and what it reports."""

import pytest

from holdfast.core.events import AgentInspected
from holdfast.doctor import permissions, rules
from holdfast.doctor.probe import Facts
from holdfast.doctor.report import AgentReport, Report
from holdfast.doctor.task import Probes
from holdfast.engine.agent_inspector import features
from holdfast.mesos import operations
from holdfast.mesos.machines import AgentState, Machine
from holdfast.mesos.messages import MasterInfo, Offer, OperationStatus
from holdfast.mesos.parse import parse_resource, parse_task_status
from holdfast.mesos.versions import Component
from holdfast.runtimes.folder import NO_RUNTIMES

GOOD = Facts("3.11.2", False, "6.1", "3.10.0", True, True, 2**27, None, "/c", "", "", True, True)


def judged(isolation="filesystem/linux,docker/volume", **facts):
    known = isolation and features({"flags": {"isolation": isolation}}, {"version": "1.11.0"})
    return rules.of_agent(GOOD._replace(**facts), AgentInspected("a", known, "HTTP 401"))


def offer(*resources, zone=None):
    return Offer("o", "a", "h", "h", "r", None, zone, {}, tuple(map(parse_resource, resources)))


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, {}),
        ({"rsync": ""}, {"move": "no"}),
        ({"rsync": "3.0.9"}, {"move": "no"}),
        ({"has_tls_1_3": False}, {"move": "no", "python": "warning"}),
        ({"has_threads": False}, {"move": "no", "threads": "warning"}),
        ({"memory_limit": None}, {"memory": "warning"}),
        ({"memory_limit": 2**34}, {"memory": "warning"}),
        ({"memory_limit": None, "isolation": "cgroups"}, {"replicate": "no"}),
        ({"cache_problem": "is mounted with noexec"}, {"cache": "warning"}),
        ({"stamp_problem": "Operation not supported"}, {"stamps": "warning"}),
        ({"encryption_problem": "xfs"}, {"encrypt": "no"}),
        ({"has_ceph": False}, {"replicate": "no"}),
        ({"has_driver": False}, {"replicate": "no"}),
        ({"trusts_scheduler": False}, {"certificate": "warning"}),
        ({"isolation": None}, {"replicate": "not checked", "isolators": "warning"}),
    ],
)
def test_an_agent(change, expected):
    checks = judged(**change)
    assert {name: each.result for name, each in checks.items() if each.result != "yes"} == expected
    assert all(each.text for each in checks.values() if each.result in ("no", "warning"))


@pytest.mark.parametrize(
    ("tar_options", "result", "exit_code"),
    [
        (f"-p {rules.TAR_OPTIONS}", "yes", 0),
        ("--numeric-owner", "warning", 11),
        ("", "warning", 11),
        (None, "not checked", 0),
    ],
)
def test_an_agent_with_images_needs_options_for_tar(tar_options, result, exit_code):
    known = features({"flags": {"image_providers": "docker"}}, {"version": "1.11.0"})
    checks = rules.of_agent(GOOD._replace(tar_options=tar_options), AgentInspected("a", known))
    assert checks["images"].result == result
    assert result == "yes" or f"TAR_OPTIONS='{rules.TAR_OPTIONS}'" in checks["images"].text
    assert Report(["run"], {}, [AgentReport("a", "h", None, checks, None)]).exit_code == exit_code


@pytest.mark.parametrize(
    ("state", "message", "stderr", "result", "words"),
    [
        ("FAILED", "Executor terminated", "sh: 1: exec: python3: not found", "no", "Install Pyth"),
        ("FAILED", "Executor terminated", "", "no", "unknown: HTTP 401"),
        ("FAILED", "Failed to fetch all URIs", "Failed to fetch 'u': refused", "no", "u: refused"),
        ("DROPPED", "Offer is no longer valid", "", "not checked", "Try again"),
    ],
)
def test_a_task_without_facts(state, message, stderr, result, words):
    raw = {"task_id": {"value": "t"}, "state": f"TASK_{state}", "message": message}
    found = rules.of_failure(parse_task_status(raw), stderr, "HTTP 401")
    assert found.result == result
    assert words in found.text


def test_the_cluster():
    def of_zones(*zones):
        return rules.of_zones([Machine(AgentState.ACTIVE, offer(zone=z)) for z in zones]).result

    assert of_zones(*"abc") == "yes"
    assert of_zones(*"aab") == of_zones(*"abc", None) == "warning"


def test_masters_that_are_too_old_or_that_executors_crash_are_refused():
    def of_master(version):
        return rules.of_master(MasterInfo("m", "url", version))

    assert {of_master(each).result for each in ("1.5.3", "1.6.0", "1.6.1", "1.7.0")} == {"no"}
    assert {of_master(each).result for each in ("1.6.2", "1.7.1", "1.10.0-dev", "")} == {"yes"}
    assert of_master("1.7.0").text.endswith("9419). Upgrade it to 1.6.2 or later, except 1.7.0")


@pytest.mark.parametrize(
    ("message", "exit_code"),
    [
        ("Operation requested feedback, but it affects resources not managed by a resource", 0),
        ("Operation on agent default resources requested feedback, but agent a does not have", 0),
        ("Something else", 13),
        (None, 13),
    ],
)
def test_acls_that_an_old_mesos_cannot_check_leave_the_exit_code(message, exit_code):
    status = message and OperationStatus("o", "OPERATION_ERROR", message=message)
    finding = permissions.of_trial(status)
    assert finding.result == "not checked"
    assert ("needs Mesos 1.8 or later" in finding.text) == (exit_code == 0)
    assert Report(["run"], {"master": rules.YES, "acl": finding}).exit_code == exit_code


def test_features_that_the_cluster_is_too_old_for_are_named_and_leave_the_exit_code():
    assert rules.of_version((1, 11, 0), Component.MASTER) == {}
    flags = {"flags": {"isolation": "filesystem/linux,docker/volume"}}
    checks = rules.of_agent(GOOD, AgentInspected("a", features(flags, {"version": "1.10.0"})))
    cluster = rules.of_version((1, 8, 1), Component.MASTER)
    found = Report(["run"], cluster, [AgentReport("a", "h", None, checks, None)])
    assert found.exit_code == 0
    assert "too old for: `ipc-mode`, `shm-size` (1.9); `image` (1.10);" in cluster["features"].text
    assert found.as_json()["agents"][0]["checks"]["features"] == {
        "result": "no",
        "text": "Mesos 1.10.0 is too old for: `CSI` volumes (1.11)",
    }


def test_a_host_with_only_cgroups_v2_gets_advice_that_works_there():
    assert "cgroups v2" not in judged(memory_limit=None)["memory"].text
    text = judged(memory_limit=None, has_only_cgroups_v2=True)["memory"].text
    assert "systemd.unified_cgroup_hierarchy=0" in text
    assert "memory" not in judged(has_only_cgroups_v2=True), "clusterd enforces the limit"


@pytest.mark.parametrize(
    ("isolation", "only_v2", "warns"),
    [("cgroups/mem", True, True), ("cgroups/cpu", True, False), ("cgroups/mem", False, False)],
)
def test_clusterd_with_cgroups_v2_runs_no_command_in_an_image(isolation, only_v2, warns):
    flags = {"image_providers": "docker", "isolation": isolation}
    agent = AgentInspected("a", features({"flags": flags}, {"version": "1.11.0"}))
    assert ("exec" in rules.of_agent(GOOD._replace(has_only_cgroups_v2=only_v2), agent)) == warns


def report(*checks, required=("run",)):
    agents = [AgentReport("a", f"h{n}", None, each, None) for n, each in enumerate(checks)]
    return Report(required, {"master": rules.YES}, agents)


def test_exit_codes():
    silent = rules.without_facts(rules.not_offered(AgentState.ACTIVE))
    assert report(judged(rsync="")).exit_code == 0
    assert report(judged(memory_limit=None)).exit_code == 11
    assert report(judged(memory_limit=None), silent).exit_code == 13
    assert report(judged(rsync=""), silent, required=("run", "move")).exit_code == 6


def test_a_remedy_is_printed_once_and_without_control_characters():
    bad = judged(encryption_problem="xfs\x1b")
    assert "encrypt: no, on h0, h2\n    xfs\\x1b\n" in "\n".join(report(bad, judged(), bad).lines())


def test_the_task_takes_no_reservation_of_a_service():
    cpus, memory = operations.scalar("cpus", 1), operations.scalar("mem", 512)
    held = operations.reserved(memory, role="r", principal="p", labels={})
    probes = Probes(NO_RUNTIMES)
    assert probes.launch(offer(cpus, held), "f") is None
    (task,) = probes.launch(offer(cpus, held, memory), "f")["launch"]["task_infos"]
    assert task["resources"] == [operations.scalar("cpus", 0.5), operations.scalar("mem", 64)]
