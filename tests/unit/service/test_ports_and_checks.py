"""Forwarded ports, checks without a command and derived variables, from svc.yml to the launch."""

import pytest

from holdfast.core.launch.containers import executor_container
from holdfast.core.launch.executor_release import features_required_by
from holdfast.core.launch.ports import port_checks
from holdfast.core.launch.task_info import discovery
from holdfast.core.records.reservations import Port
from holdfast.service.changes import executor_changed
from holdfast.service.encode import from_json, to_json
from holdfast.service.model import HealthCheckSpec, ReadinessCheckSpec
from holdfast.service.redact import redacted
from holdfast.service.template_variables import sample_environment
from tests.unit.service.definitions import TASK, definition, model, only, pod_of, task_of

BRIDGED = definition(
    """
    ports:
      dns: {port: 0, container-port: 53, protocol: "udp,tcp", vip: {port: 53}}
      web: {port: 4000}
    health-check: {tcp: dns}
    readiness-check: {http: {port: web, status: [200, 401-403]}}
    """,
    "networks: {mesos-bridge: {host-ports: [4000], container-ports: [80]}}",
)
NUMBERS = {"dns": 31000, "web": 4000}


def test_default_times():
    task = task_of(definition("health-check: {cmd: check}\nreadiness-check: {cmd: check}"))
    assert task.health_check == HealthCheckSpec("check", 10, 300, 3, 0, 20)
    assert task.readiness_check == ReadinessCheckSpec("check", 5, 0, 20)


def test_checks_use_the_side_of_the_container_and_clients_that_of_the_agent():
    pod = from_json(to_json(model(BRIDGED))).pod("node")
    task = pod.task("server")
    assert list(port_checks(pod, task, NUMBERS)) == [
        ("health", "tcp", 53, "", ()),
        ("readiness", "http", 80, "/", ((200, 200), (401, 403))),
    ]
    assert "port-checks" in features_required_by(pod, task)
    held = [Port("server", *each) for each in NUMBERS.items()]
    (network,) = executor_container("data", pod, 0, held)["network_infos"]
    forwarded = [(4000, 80, "tcp"), (31000, 53, "tcp"), (31000, 53, "udp")]
    assert [tuple(each.values()) for each in network["port_mappings"]] == forwarded
    listed = discovery(pod, 0, task, NUMBERS, "id")["ports"]["ports"]
    assert sorted((p["number"], p["protocol"]) for p in listed) == [p[::2] for p in forwarded]


def test_another_container_port_needs_a_new_container():
    assert executor_changed(pod_of(BRIDGED), pod_of(BRIDGED.replace("-port: 53", "-port: 54")))


def test_derived_variables_are_filled_in_once_and_env_stays_text():
    spec = model(
        definition("""
        ports: {db: {port: 5432, env-key: PORT0}}
        env: {TEXT: $PORT0}
        derived-env: {A: "$POD_INSTANCE:${PORT0}0 $$ $TEXT", B: $PORT0, PASSWORD: sesame$PORT0}
        """),
        {"TASKCFG_ALL_B": "set"},
    )
    env = sample_environment(spec, spec.pods[0], spec.pods[0].tasks[0])
    assert (env["A"], env["B"], env["TEXT"]) == ("node-0:54320 $ $PORT0", "set", "$PORT0")
    assert "sesame" not in str(redacted(to_json(spec)))


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ("health-check: {interval: 1}", "unless the check has `http` or `tcp`"),
        ("health-check: {cmd: check, tcp: 1}", "together with `cmd`"),
        ("health-check: {tcp: 65536}", "from 1 to 65535"),
        ("health-check: {tcp: 1, timeout: 0}", "above 0"),
        ("health-check: {tcp: a}\nports: {a: {port: 1, protocol: udp}}", "no TCP port called 'a'"),
        ("readiness-check: {http: {path: /}}", "is required"),
        ("readiness-check: {http: {port: 1, path: /a b}}", "%20"),
        ("readiness-check: {http: {port: 1, status: [300-200]}}", "such as 200-399"),
        ("ports: {a: {port: 0, container-port: 80}}", "needs mesos-bridge"),
        ("derived-env: {A: $B, B: b}", "B is not known before the launch"),
        ("derived-env: {A: 5 $}", "$$ for a $"),
        ("derived-env: {A: a}\nenv: {A: a}", "also set in `env`"),
        pytest.param(
            f"derived-env: {{A: {'$B' * 400}}}\nenv: {{B: {'b' * 400}}}", "more", id="long"
        ),
    ],
)
def test_faults(keys, words):
    path, message = only(definition(keys))
    assert path.startswith(f"{TASK}.{keys.partition(':')[0]}")
    assert words in message
