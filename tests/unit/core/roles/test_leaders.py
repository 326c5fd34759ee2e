"""Leaders of endpoints in a framework: stored, shown, and settled by an operator."""

import pytest
from click.testing import CliRunner

from holdfast.api.routes.health import health
from holdfast.api.routes.metrics import Metrics
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.roles.election import RoleAnswer
from holdfast.notify.alerts import Level
from holdfast.notify.subjects import Subject, SubjectKind
from holdfast.service.hosted import Hosted
from holdfast_cli.main import main
from tests.unit.api.pictures import Source
from tests.unit.api.serving import app_of, serving
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.notify.told import alerts, reason

YAML = """
name: db
pods:
  node:
    count: 2
    tasks:
      server: {goal: RUNNING, cmd: run, cpus: 0.1, memory: 32, ports: {db: {port: 0}}}
endpoints:
  primary: {pod: node, port: db, role: {url: 'http://${POD_IP}/'}}
"""


def view(world):
    return world.multi.view(world.now).services["db"]


def say(world, *answers):
    tasks = {name: pod.task("server").id for name, pod in sorted(view(world).pods.items())}
    said = (RoleAnswer(*task, leads) for task, leads in zip(tasks.items(), answers, strict=True))
    return world.step(*(ev.RoleAnswered("db", "primary", answer) for answer in said))


def follow(world, *answers):
    say(world, *answers)
    world.round(6.0)
    say(world, *answers)


def settle(world, instance, endpoint="primary"):
    command = od.SetLeader(endpoint, instance, id="c", service="db")
    return world._answered(world.step(command))


@pytest.fixture
def world():
    """node-1 was elected after node-0."""
    world = MultiWorld()
    hosted = Hosted("db", YAML, {}, {})
    world.step(od.DefineService("h", hosted, hosted.spec("ours")))
    world.until(lambda: world.well("db"))
    follow(world, True, False)
    say(world, None, True)
    return world


def test_an_instance_that_joins_a_deployed_service_does_not_replace_its_leader():
    world = MultiWorld()
    for count in (1, 2):
        hosted = Hosted("db", YAML.replace("count: 2", f"count: {count}"), {}, {})
        world.step(od.DefineService("h", hosted, hosted.spec("ours")))
        world.until(lambda: world.well("db"))
    follow(world, True, False)
    say(world, True, True)
    assert view(world).endpoint_roles["primary"].leader == "node-0"


def test_an_instance_of_the_first_deployment_replaces_a_leader_that_it_followed():
    world, hosted = MultiWorld(), Hosted("db", YAML, {}, {})
    world.step(od.DefineService("h", hosted, hosted.spec("ours")))
    world.until(lambda: world.well("db"))
    follow(world, True, False)
    say(world, True, True)
    assert view(world).endpoint_roles["primary"].leader == "node-1"


def test_an_instance_is_starting_only_until_its_next_answer(world):
    def starting(leads, ready):
        answer = RoleAnswer("node-0", view(world).pods["node-0"].task("server").id, leads, ready)
        world.step(ev.RoleAnswered("db", "primary", answer))
        return view(world).endpoint_roles["primary"].starting

    assert starting(False, False) == {"node-0"}
    assert starting(None, False) == set()
    assert starting(False, False) == {"node-0"}
    assert starting(False, True) == set()


def test_a_leader_is_stored_in_the_step_that_shows_it(world):
    assert view(world).endpoint_roles["primary"].leader == "node-1"
    assert world.store.load()["db:roles"]["endpoints"]["primary"]["elected"] == "node-1"
    assert not [e for e in say(world, None, True) if isinstance(e, ef.Write)]


def test_the_next_scheduler_knows_the_former_leader(world):
    world.start()
    assert "primary" not in view(world).endpoint_roles
    say(world, True, None)
    assert view(world).endpoint_roles["primary"].leader is None
    assert "not known whether it was elected after node-1" in health(view(world))[1]["message"]


def test_two_claims_are_an_alarm_until_one_ends(world):
    (line,) = [e for e in say(world, True, True) if isinstance(e, ef.Log) and e.warning]
    code, body = health(view(world))
    assert (code, body["status"], body["message"]) == (207, "waiting", line.text)
    subject, whole = Subject("db", "primary", SubjectKind.ENDPOINT), world.multi.view(world.now)
    assert alerts(whole) == {subject: Level.ACTION_REQUIRED}
    assert "holdfast endpoints primary --leader" in reason(whole, subject)
    metric = b'holdfast_leader_claims_withheld{endpoint="primary",service="db"} 1.0'
    assert metric in Metrics(lambda: [view(world)]).text()
    say(world, False, True)
    assert health(view(world))[0] == 200


def test_an_operator_settles_it(world):
    say(world, True, None)
    assert (settle(world, "node-1"), settle(world, "node-0", "other")) == (409, 404)
    assert settle(world, "node-0") == 200
    world.start()
    say(world, True, True)
    assert view(world).endpoint_roles["primary"].leader == "node-0"


def test_the_command_line_sends_the_decision(world):
    source = Source(view(world))
    with serving(app_of(source)) as url:
        words = [f"--url={url}", "endpoints", "primary", "--leader", "node-0"]
        CliRunner().invoke(main, words)
    (given,) = source.commands
    assert given == od.SetLeader("primary", "node-0")
