"""What an adoption reads from dcos-commons, Marathon and the agents, and what it asks of them."""

import json
from unittest.mock import Mock

import pytest
import requests
from kazoo.exceptions import NoAuthError, NoNodeError

from holdfast.adoption import marathon
from holdfast.adoption.agents import ask_agent
from holdfast.adoption.dcos_commons import DcosCommons, read_service
from holdfast.adoption.errors import NoAnswer
from holdfast.adoption.marathon import Marathon, read_app
from holdfast.adoption.protobuf import Message
from holdfast.adoption.surveyor import Surveyor, why_invalid_source
from holdfast.core.effects import AskOldScheduler, OldSchedulerAction
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance, OldService
from holdfast.http_session import Answer
from holdfast.mesos.access import Access
from holdfast.mesos.service_account import Credential, ServiceAccount
from holdfast.zookeeper.client import FailFastClient
from tests.adoption import recorded, recorded_nodes
from tests.adoption.dcos_commons import encoded, field
from tests.web_server import answering

SERVER = "Tasks/node-0-server/TaskInfo"
MARATHON = recorded("marathon")
APP = "/v2/apps/db?embed=app.tasks&embed=app.deployments"
FIRST = "db.instance-821cc8b9-063e-11f2-be4d-d76d76227b2f"
SECOND = "db.instance-821cc8ba-063e-11f2-be4d-d76d76227b2f"


def as_json(value):
    return json.dumps(value).encode()


def look(source, zookeeper=None, marathons=()):
    """Return what the core hears of the old scheduler."""
    surveyor = Surveyor(Access(), Access(), lambda: None, lambda _hosts: zookeeper, marathons)
    return surveyor.answer(AskOldScheduler("1", "db", source, (), OldSchedulerAction())).survey.old


# dcos-commons -------------------------------------------------------------------------------------


def nodes_with(pod=(), **config):
    nodes = recorded_nodes("0.58.0")
    path = f"Configurations/{nodes['ConfigTarget'].decode()}"
    stored = json.loads(nodes[path]) | {k.replace("_", "-"): v for k, v in config.items()}
    stored["pod-specs"][0].update(pod)
    return nodes | {path: as_json(stored)}


def with_label(key, value):
    nodes = nodes_with()
    labels = Message(nodes[SERVER]).labels(10) | {key: value}
    pairs = [{"key": key, "value": value} for key, value in labels.items()]
    return nodes | {SERVER: nodes[SERVER] + encoded({"labels": {"labels": pairs}})}


def zookeeper_with(nodes, leases=()):
    """`leases` are names, the oldest first."""
    nodes = {path: data for path, data in nodes.items() if not path.startswith("lock")}
    nodes |= {f"lock/leases/{name}": b"" for name in leases}
    nodes = {f"/dcos-service-db/{path}": data for path, data in nodes.items()}

    def below(path):
        return {p[len(path) + 1 :].split("/")[0] for p in nodes if p.startswith(f"{path}/")}

    return Mock(
        get_children_of_each=lambda paths: [(path, below(path)) for path in paths],
        get_each=lambda paths: [
            (p, (nodes[p], Mock(czxid=list(nodes).index(p)))) for p in paths if p in nodes
        ],
    )


@pytest.mark.parametrize(
    ("version", "cluster", "volumes"),
    [
        (
            "0.57.0",
            "2fd8cfe3-f25f-45f5-a8c3-e4f51b25d50e",
            ("43b64bcf-8835-4bd3-a391-3cc6f5511d45", "508840b8-cc5e-40e8-a413-ce86777bc4d6"),
        ),
        (
            "0.58.0",
            "391156eb-f4fc-4dc0-997f-4e859efd6cb0",
            ("39049a16-f0b3-49d9-ae37-8cb189ce76aa", "f1465542-d214-4707-861b-a51d13807ea8"),
        ),
    ],
)
def test_the_records_of_dcos_commons_name_all_that_mesos_has_reserved(version, cluster, volumes):
    old = read_service(recorded_nodes(version), runs=False, fenced=False)
    ids = [old.instances[f"node-{n}"].resource_ids for n in (0, 1)]
    expected = [
        OldInstance(
            *(f"node-{n}", f"{cluster}-S0", frozenset({volumes[n]}), ids[n]),
            ports=(("client", 1025 + n),),
            user="root",
        )
        for n in (0, 1)
    ]
    instances = {each.name: each for each in expected}
    assert old == OldService(OldScheduler.DCOS_COMMONS, f"{cluster}-0000", instances, 2, runs=False)
    assert [len(each) for each in ids] == [7, 7]
    assert ids[0] | ids[1] == {
        label["value"]
        for each in recorded(f"dcos-commons-{version}")["reservations"]
        for label in each["reservations"][-1]["labels"]["labels"]
        if label["key"] == "resource_id"
    }


def test_a_volume_of_the_pod_is_found_with_its_executor():
    nodes, volume = nodes_with(), {"disk": {"persistence": {"id": "shared"}}}
    nodes[SERVER] += encoded({"executor": {"resources": [volume]}})
    assert "shared" in read_service(nodes, False, False).instances["node-0"].volumes


@pytest.mark.parametrize(
    ("nodes", "runs", "words"),
    [
        (nodes_with(), True, "the old scheduler runs"),
        (nodes_with({"count": 3}), False, "deploy plan is not complete"),
        (with_label("target_configuration", "older"), False, "deploy plan is not complete"),
        (nodes_with(replacement_failure_policy={"min-replace-delay-Secs": 1}), False, "EMPTY"),
        ({}, False, "no service of dcos-commons"),
        ({"FrameworkID": field(1, "id")}, False, "share a scheduler can only be copied"),
    ],
)
def test_an_obstacle_of_dcos_commons(nodes, runs, words):
    (obstacle,) = read_service(nodes, runs, False).obstacles
    assert words in obstacle


@pytest.mark.parametrize(
    ("nodes", "doomed"),
    [
        (nodes_with() | {"Properties/uninstalling": b"true"}, ["is being uninstalled"] * 2),
        (with_label("permanently-failed", "true"), ["is being replaced", ""]),
        (nodes_with({"count": 1}), ["", "is being decommissioned"]),
    ],
)
def test_instances_that_dcos_commons_would_destroy(nodes, doomed):
    assert [e.doomed for e in read_service(nodes, False, False).instances.values()] == doomed


@pytest.mark.parametrize(
    ("leases", "runs", "fenced"),
    [
        ((), False, False),
        (("its",), True, False),
        (("its", "holdfast"), True, True),
        (("holdfast", "its"), False, True),
    ],
)
def test_only_a_lease_that_is_older_than_the_fence_runs(leases, runs, fenced):
    old = look("zk://127.0.0.1/dcos-service-db", zookeeper_with(nodes_with(), leases))
    assert (old.runs, old.fenced) == (runs, fenced)


def test_the_fence_is_set_after_the_lock_was_deleted():
    there = {"/dcos-service-db"}

    def create(path, acl=None):
        if path.rpartition("/")[0] not in there:
            raise NoNodeError
        there.add(path)

    client = Mock(create=create, exists=lambda path: path in there or None)
    client.make_path = lambda *given: FailFastClient.make_path(client, *given)
    DcosCommons(client, "/dcos-service-db", Mock()).act(OldSchedulerAction(fence=True))
    assert "/dcos-service-db/lock/leases/holdfast" in there


def test_a_refusal_of_zookeeper_names_the_remedy():
    client = Mock(sync=Mock(side_effect=NoAuthError))
    assert "Change its ACLs" in look("zk://127.0.0.1/dcos-service-db", client)


@pytest.mark.parametrize("data", [b"\x0a", b"\x0a\x05ab", b"\x0b", b"\x09abc", b"\xff" * 11])
def test_a_damaged_record_gives_a_text(data):
    old = look("zk://127.0.0.1/dcos-service-db", zookeeper_with(nodes_with() | {SERVER: data}))
    assert old == "an answer has an unexpected form (ValueError: a protocol buffer is damaged)"


# Marathon -----------------------------------------------------------------------------------------


@pytest.fixture(autouse=True)
def logins(tmp_path, monkeypatch):
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    return tmp_path / "netrc"


@pytest.fixture
def server():
    with answering() as told:
        told.pages = {
            "/v2/info": as_json(MARATHON["info"]),
            APP: as_json({"app": MARATHON["running"]}),
        }
        yield told


def app_with(state="running", **changes):
    return read_app(MARATHON[state] | changes, MARATHON["info"])


@pytest.mark.parametrize(
    ("state", "count", "ports"),
    [("running", 2, [(("client", 3496),), (("client", 2496),)]), ("suspended", 0, [(), ()])],
)
def test_a_recorded_app(state, count, ports):
    cluster = "c06c6693-d06b-4630-aa05-e3bb27c34278"
    volumes = ("8293a66b-063e-11f2-be4d-7f9d42f05878", "8297ec2d-063e-11f2-be4d-7f9d42f05878")
    instances = {
        name: OldInstance(
            name,
            f"{cluster}-S0",
            frozenset({f"db#data#{volume}"}),
            ports=its,
            user="root",
            stopped=not count,
        )
        for name, volume, its in zip((FIRST, SECOND), volumes, ports, strict=True)
    }
    assert app_with(state) == OldService(OldScheduler.MARATHON, f"{cluster}-0000", instances, count)


@pytest.mark.parametrize(
    ("old", "words"),
    [
        (app_with(tasks=[]), "has no persistent volumes"),
        (app_with(deployments=[{"id": "1"}]), "a deployment of /db is under way"),
    ],
)
def test_an_obstacle_of_marathon(old, words):
    (obstacle,) = old.obstacles
    assert words in obstacle


@pytest.mark.parametrize(
    "ids", [(f"{FIRST}._app", f"{FIRST}._app.12"), ("db.821cc8b9-063e", "db.821cc8b9-063e.1")]
)
def test_an_instance_keeps_its_name_when_it_restarts(ids):
    task = MARATHON["running"]["tasks"][0]
    before, after = (app_with(tasks=[task | {"id": each}]).instances for each in ids)
    assert before == after


@pytest.mark.parametrize(("kind", "user"), [("DOCKER", ""), ("MESOS", "nobody")])
def test_an_app_with_an_image(kind, user):
    container = {
        "type": kind,
        "docker": {"image": "db:1"},
        "volumes": [{"containerPath": "data"}, {"containerPath": "/db/", "hostPath": "data"}],
        "portMappings": [{"name": "inner"}, {"name": "outer", "hostPort": 0}],
    }
    found = app_with(container=container, user="nobody").instances[FIRST]
    assert (found.user, found.image) == (user, "db:1")
    assert (found.mounts, found.ports) == ({"/db": "data"}, (("outer", 3496),))


def test_an_app_that_also_writes_outside_of_its_persistent_volumes():
    volumes = [
        {"containerPath": "/a", "hostPath": "/srv/a/", "mode": "RW"},
        {"containerPath": "/b", "hostPath": "/etc/b", "mode": "RO"},
        {"containerPath": "/c", "external": {"name": "c"}, "mode": "RW"},
    ]
    assert app_with(container={"volumes": volumes}).instances[FIRST].outside == {"/srv/a", "c"}


@pytest.mark.parametrize(("alive", "healthy"), [([], False), ([False], False), ([True], True)])
def test_each_health_check_must_have_passed(alive, healthy):
    task = MARATHON["running"]["tasks"][0] | {"healthCheckResults": [{"alive": a} for a in alive]}
    assert app_with(tasks=[task], healthChecks=[{}]).instances[FIRST].healthy is healthy


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(("failed", "healthy"), [("38:09.177Z", True), ("39:00.000Z", False)])
def test_a_health_result_of_an_earlier_version_of_the_app_does_not_count(order, failed, healthy):
    at = "2027-01-04T05:"
    results = [
        {"alive": False, "lastSuccess": f"{at}36:49.017Z", "lastFailure": at + failed},
        {"alive": True, "lastSuccess": f"{at}38:35.863Z"},
    ]
    task = MARATHON["running"]["tasks"][0] | {"healthCheckResults": results[::order]}
    assert app_with(tasks=[task], healthChecks=[{}]).instances[FIRST].healthy is healthy


@pytest.mark.parametrize(
    ("state", "deployments", "query"),
    [
        ("running", [], "scale=true"),
        ("running", [{"id": "waits for an adopted instance"}], "scale=true&force=true"),
        ("one-stopped", [{"id": "stops an instance"}], "scale=true"),
    ],
)
def test_a_kill_overrules_only_a_deployment_that_stops_nothing(
    monkeypatch, state, deployments, query
):
    app = MARATHON[state] | {"deployments": deployments}
    ask = Mock(return_value=Answer(200, {}, as_json({"app": app})))
    monkeypatch.setattr(marathon, "ask", ask)
    Marathon("http://127.0.0.1:1/v2/apps/db", Access()).act(OldSchedulerAction(kill=("task",)))
    sent = ask.call_args.args[1:3]
    assert sent == ("DELETE", f"http://127.0.0.1:1/v2/apps/db/tasks/task?{query}")


@pytest.mark.parametrize(
    ("status", "body", "words"),
    [
        (401, b"", "login in its .netrc"),
        (403, b"", "--marathon-url"),
        (409, b"", "locks the app"),
        (307, b"", "HTTP 307"),
        (503, b"", "HTTP 503"),
        *((200, each, "unexpected form") for each in (b"<html>", b"", b"[]", b'{"app": 1}')),
        pytest.param(200, b"[" * 200_000, "unexpected form", id="nested"),
    ],
)
def test_a_strange_answer_gives_a_text(server, status, body, words):
    del server.pages[APP]
    server.status, server.body = status, body
    assert words in look(f"{server.url}/v2/apps/db")


def test_only_marathon_can_say_that_an_app_is_gone(server):
    server.status, source = 404, f"{server.url}/v2/apps/other"
    assert "the right to read it" in look(source).obstacles[0]
    server.pages = {}
    assert look(source) == f"there is no Marathon at {source}"


def test_the_login_of_netrc_goes_only_to_a_configured_marathon(server, logins):
    server.judge = lambda got: None if got.headers.get("Authorization") == "Basic YTpi" else 401
    source = f"{server.url}/v2/apps/db"
    for entry in ("machine other", "default", "damaged"):
        logins.write_text(f"{entry} login a password b\n")
        assert "HTTP 401" in look(source, marathons=[server.url])
    logins.write_text("machine 127.0.0.1 login a password b\n")
    assert f"--marathon-url {server.url}," in look(source, marathons=["http://127.0.0.1:1"])
    assert look(source, marathons=[server.url]) == app_with()
    logins.write_text("machine 127.0.0.1 login a password wrong\n")
    assert "read /v2/info" in look(source, marathons=[server.url])


@pytest.mark.parametrize(
    ("base", "gets_it"),
    [
        ("https://marathon.mesos:8443", True),
        ("https://master.mesos/service/marathon", True),
        ("https://master.mesos:443/marathon", True),
        ("https://master.mesos/service/anyapp", False),
        ("http://master.mesos/service/marathon", False),
        ("http://marathon.mesos:8443", False),
        ("https://marathon.mesos:8080", False),
        ("http://anyapp.marathon.mesos:8443", False),
        ("http://node-0-server.db.mesos", False),
        ("https://other.invalid\\.marathon.mesos:8443", False),
    ],
)
def test_the_token_goes_only_to_a_configured_marathon(monkeypatch, base, gets_it):
    """Nothing is sent."""
    ask, account = Mock(side_effect=requests.ConnectionError), ServiceAccount(Credential("db", ""))
    monkeypatch.setattr(marathon, "ask", ask)
    monkeypatch.setattr(account, "_current", lambda: "secret")
    configured = ["https://marathon.mesos:8443/"]
    with pytest.raises(NoAnswer):
        Marathon(f"{base}/v2/apps/db", Access(account=account), configured).read()
    session, method, url = ask.call_args.args[:3]
    headers = session.prepare_request(requests.Request(method, url)).headers
    assert (headers.get("Authorization") == "token=secret") is gets_it


@pytest.mark.parametrize(
    ("url", "words"),
    [
        ("zk://a:2181,b:2181/dcos-service-team__db", ""),
        ("https://leader.mesos/service/marathon/v2/apps/team/db", ""),
        ("http://a:b@host/v2/apps/db", "must not contain a login"),
        ("zk://host:2181/mesos", "expected zk://"),
        ("zk://host/a//dcos-service-db", "empty part"),
        ("http://host/v2/pods/db", "can only be copied"),
        ("http://host/v2/apps/db?force=true", "expected zk://"),
        ("http://host/v2/apps/db/../other", "expected zk://"),
        ("http://[/v2/apps/db", "Invalid IPv6 URL"),
    ],
)
def test_which_urls_are_sources(url, words):
    why = why_invalid_source(url) or ""
    assert words in why
    assert bool(why) == bool(words)


# Agents -------------------------------------------------------------------------------------------


def agent_with(server, status=(), attributes=()):
    """The server is both the master and the agent."""
    state = {"id": "S0", "version": "1.11.0", "reserved_resources_full": {}}
    pid = f"slave(1)@{server.url.removeprefix('http://')}"
    listed = state | {"pid": pid, "hostname": "one", "attributes": dict(attributes)}
    task = {"task_id": {"value": "task"}, "state": "TASK_RUNNING"}
    tasks = {"launched_tasks": [task | {"statuses": [task | dict(status)]}]}
    server.pages = {
        "/slaves?slave_id=S0": as_json({"slaves": [listed]}),
        "/state": as_json(state),
        "/api/v1": as_json({"get_tasks": tasks}),
    }
    return ask_agent(Access(), Access(), server.url, "S0")


@pytest.mark.parametrize(
    ("status", "ready"),
    [
        ({}, True),
        ({"healthy": False}, False),
        ({"check_status": {"type": "COMMAND", "command": {}}}, False),
        ({"check_status": {"type": "COMMAND", "command": {"exit_code": 1}}}, False),
        ({"check_status": {"type": "COMMAND", "command": {"exit_code": 0}}}, True),
        ({"check_status": {"type": "HTTP", "http": {"status_code": 200}}}, True),
        ({"check_status": {"type": "TCP", "tcp": {"succeeded": True}}}, True),
    ],
)
def test_when_an_old_task_is_ready(server, status, ready):
    assert [task.ready for task in agent_with(server, status).tasks] == [ready]


def test_attributes_are_written_as_those_of_offers(server):
    agent = agent_with(server, attributes={"rack": 1.0, "row": "a", "slots": "[1-2, 4-5]"})
    assert agent.attributes == {"rack": ("1",), "row": ("a",), "slots": ("[1-2,4-5]",)}
