"""Leaders in renewals, in the order of maintenance, in previews, and at the command line.

tests/simulation/parts/leaders has updates, maintenance and the faults of switchovers.
"""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from holdfast.api.app import create_app
from holdfast.api.context import Context
from holdfast.api.routes.drain_order import order
from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import framework_of
from holdfast.core.records.plan import PlanStatus
from holdfast.core.roles.election import RoleAnswer
from holdfast.core.settings import CoreSettings
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.service.hosted import Hosted
from holdfast.service.load import loads
from holdfast.state.format import OldestReader
from holdfast_cli.client import polling
from holdfast_cli.main import main
from tests.commands import command_for, status_of
from tests.old_labels import old_labels
from tests.unit.api.serving import serving
from tests.unit.cli.test_cli_no_effect import Live
from tests.unit.core.test_certificate_renewal import DAY, OURS, signed_by
from tests.unit.core.world import World

SVC_YML = """\
name: db
pods:
  db:
    count: 3
    min-ready-secs: 0
    placement: hostname:UNIQUE
    tasks:
      server:
        goal: RUNNING
        cmd: serve
        cpus: 0.1
        memory: 32
        ports: {sql: {port: 0}}
        transport-encryption: [{name: server, type: TLS}]
endpoints:
  primary:
    pod: db
    port: sql
    role: {url: 'http://$POD_IP/'}
    switchover: {cmd: hand over, timeout: 20}
"""


def read(text=SVC_YML):
    return loads(text, source="svc.yml", read_template=str, environment={})


class Led(World):
    """Servers that tell their roles in each round. The command of a switchover ends with `failure`,
    and without one it moves the lead. Those that are `silent` tell no role."""

    silent = ()

    def __init__(self, text=SVC_YML):
        self.leaders, self.commands, self.failure = ["db-0"], [], ""
        super().__init__(read(text), agents=3)
        self.core_settings = CoreSettings(renew_before=30 * DAY)
        self.start(read(text), signed_by(OURS))
        self.until(lambda: self.status() is PlanStatus.COMPLETE)
        self.settle(8).forget()

    def step(self, *events, after=0.0):
        effects = super().step(*events, after=after)
        self.commands += [each for each in effects if isinstance(each, ef.RunSwitchover)]
        return effects

    def round(self, after=1.0):
        super().round(after)
        while self.commands:
            command = self.commands.pop()
            self.leaders += [] if self.failure else [command.variables["SWITCHOVER_TO"]]
            self.step(ev.SwitchoverEnded(command.id, "db", self.failure, "no standby"))
        tasks = ((name, task) for name, pod in self.core.ledger.pods.items() for task in pod.tasks)
        leads = {self.leaders[-1]: True} | dict.fromkeys(self.silent)
        said = [RoleAnswer(name, task.id, leads.get(name, False), True) for name, task in tasks]
        self.step(*(ev.RoleAnswered("db", "primary", answer) for answer in said))


def test_a_renewal_changes_the_leader_once_although_its_certificate_is_due_first():
    world = Led()
    world.now += 3600
    for name in ("db-1", "db-2"):
        assert world.order(od.CommandVerb.POD_RESTART, name) == 200
        world.settle(8)
    world.forget()
    world.now = world.task("db-0", "server").certificates.ends - 30 * DAY
    world.settle(60)
    assert world.names_launched() == ["db-1-server", "db-2-server", "db-0-server"]
    assert world.leaders == ["db-0", "db-1"]


@pytest.mark.parametrize(("silence", "leaders"), [(5, ["db-0", "db-1"]), (20, ["db-0"])])
def test_a_leader_waits_for_a_new_follower_although_it_has_waited_before(silence, leaders):
    world = Led(SVC_YML.replace("count: 3", "count: 2"))
    host, world.silent = world.pod("db-0").reservation.hostname, ["db-1"]
    for verb, target, seconds in (
        (od.CommandVerb.POD_RESTART, "db-1", 40),
        (od.CommandVerb.MAINTENANCE_START, host, 5),
        (od.CommandVerb.MAINTENANCE_END, host, 5),
        (od.CommandVerb.POD_RESTART, "db-1", 40),
        (od.CommandVerb.MAINTENANCE_START, host, silence),
    ):
        assert world.order(verb, target) == 200
        world.settle(seconds)
    world.silent = []
    world.settle(10)
    assert (world.leaders, world.pod("db-0").has_live_tasks) == (leaders, False)


def test_the_host_of_the_leader_is_serviced_last():
    world = Led()
    hosts = sorted(pod.reservation.hostname for pod in world.core.ledger.pods.values())
    planned = order(world.scheduler.view(world.now).services, hosts)
    assert [batch.pods[0][-1] for batch in planned.batches][-1] == "0"


def test_an_operator_stops_no_instance_during_a_switchover_without_force():
    world = Led()
    assert world.order(od.CommandVerb.SWITCHOVER, "primary", to="db-1") == 200
    assert world.order(od.CommandVerb.POD_RESTART, "db-1") == 409
    assert world.order(od.CommandVerb.POD_RESTART, "db-1", force=True) == 200


def test_a_switchover_is_refused_in_the_step_in_which_the_server_of_the_leader_ends():
    watch = "      watch: {goal: RUNNING, cmd: watch, cpus: 0.1, memory: 32}\nendpoints:"
    world = Led(SVC_YML.replace("endpoints:", watch))
    agent = world.pod("db-0").reservation.agent_id
    ended = TaskStatus(world.task("db-0", "server").id, TaskState.FAILED, agent_id=agent, uuid="u")
    order = command_for(od.CommandVerb.SWITCHOVER, "primary", id="c")
    world.step(ev.EchoWanted())  # or the order would wait for a later step
    effects = world.step(ev.StatusReceived(ended), order)
    (reply,) = (each for each in effects if isinstance(each, ef.Reply))
    assert (status_of(reply), world.commands) == (409, [])
    assert "the leader db-0 has ended" in reply.body["message"]


@old_labels()
def test_only_a_definition_with_a_switchover_keeps_earlier_releases_from_the_records():
    plain = SVC_YML.replace("    switchover: {cmd: hand over, timeout: 20}\n", "")
    world = Led(plain)
    world.start(read(plain.replace("cmd: serve", "cmd: serve more")), signed_by(OURS))
    world.settle(40)
    assert world.names_launched() == ["db-1-server", "db-2-server", "db-0-server"]
    assert world.records()["update-order"]["last"] == ["db-0"]
    assert OldestReader(list(world.records().items())).format < 8
    assert OldestReader(list(Led().records().items())).format == 8


def test_a_new_switchover_restarts_nothing():
    world = Led(SVC_YML.replace("hand over", "hand"))
    world.start(read(), signed_by(OURS))
    world.settle(40)
    assert (world.core.ledger.service, world.killed) == (read(), [])


@pytest.fixture(scope="module")
def served():
    live = Live()
    live.world = Led()
    context = Context(live, framework_of(read()), read=lambda hosted: read(hosted.yaml))
    with serving(create_app(context, None, ())) as url:
        yield live, url


@pytest.fixture
def typed(served, monkeypatch):
    live, url = served
    live.world = world = Led()
    monkeypatch.setattr(polling, "sleep", lambda seconds: world.round())

    def run(*words):
        return CliRunner().invoke(main, [f"--url={url}", *words])

    run.world = world
    return run


@pytest.mark.parametrize("strategy", ["serial", "parallel"])
def test_a_rolling_restart_takes_one_at_a_time_and_the_leader_last(typed, served, strategy):
    other = "  web: {count: 1, tasks: {ui: {goal: RUNNING, cmd: ui, cpus: 0.1, memory: 32}}}\n"
    phases = f"{{nodes: {{pod: db, strategy: {strategy}}}, web: {{pod: web}}}}"
    text = SVC_YML.replace("endpoints:", f"{other}endpoints:")
    served[0].world = world = Led(f"{text}plans: {{deploy: {{phases: {phases}}}}}")
    told = typed("pod", "restart", "db")
    assert told.exit_code == 0
    assert "db-0, db-1, db-2" in told.output
    assert "chooses the order as it goes" in told.output
    assert typed("pod", "restart", "db").exit_code == 5
    for _ in range(60):
        world.round()
        assert len(world.running()) >= 3
    assert world.names_launched() == ["db-1-server", "db-2-server", "db-0-server"]
    assert (len(world.leaders), world.status()) == (2, PlanStatus.COMPLETE)


def test_availability_does_not_rely_on_a_member_that_stopped_answering(typed, served):
    world = served[0].world

    def after(seconds, *silent):
        world.silent = silent
        for _ in range(seconds):
            world.round()
        return json.loads(typed("status", "--json").stdout)["availability"]["state"]

    assert after(2, "db-1") == "serving", "one missed answer"
    assert after(1, "db-1") == "degraded"
    assert "db-1 runs, but has not answered" in typed("status").output
    assert after(1) == "serving"
    assert world.order(od.CommandVerb.POD_RESTART, "db-1") == 200
    assert after(15, "db-1") == "serving", "a new task has time for its first answer"


def test_the_command_waits_for_the_proof(typed):
    assert "db-1 is the leader after" in typed("switchover", "--to", "db-1", "--dry-run").output
    result = typed("switchover", "--to", "db-2")
    assert (result.exit_code, result.output.splitlines()) == (
        0,
        ["db-0 hands primary over to db-2", "db-2 leads primary now, instead of db-0"],
    )
    again = typed("switchover", "primary", "--to", "db-2", "--json")
    assert (again.exit_code, json.loads(again.output)["switchover"]) == (0, None)
    assert json.loads(typed("switchover", "--json").output)["switchover"]["leader"] == "db-0"


def test_the_command_tells_a_failure(typed):
    typed.world.failure = "has ended with exit code 1"
    result = typed("switchover")
    assert result.exit_code == 6
    assert "exit code 1: no standby. db-0 still leads" in result.output


@pytest.mark.parametrize(
    ("words", "code", "told"),
    [
        (("--to", "db-7"), 4, "There is no pod instance 'db-7'"),
        (("primry",), 4, "Did you mean 'primary'?"),
        (("--to", "db-1"), 5, "db-1 is paused. Nothing was changed"),
    ],
)
def test_the_command_is_refused(typed, words, code, told):
    assert typed.world.order(od.CommandVerb.POD_PAUSE, "db-1") == 200
    typed.world.settle(8)
    result = typed("switchover", *words)
    assert (result.exit_code, typed.world.core.ledger.switchovers) == (code, ())
    assert told in result.output


def test_the_preview_has_the_leader_last(typed, tmp_path):
    (tmp_path / "svc.yml").write_text(SVC_YML.replace("cmd: serve", "cmd: serve more"))
    pods = json.loads(typed("plan", "preview", str(tmp_path / "svc.yml"), "--json").stdout)["pods"]
    assert [each["name"] for each in pods] == ["db-1", "db-2", "db-0"]
    assert pods[-1]["reason"].endswith("last, because it leads primary; it hands over first")


def test_an_update_in_the_midst_does_not_repeat_the_command():
    world = Led()
    assert world.order(od.CommandVerb.SWITCHOVER, "primary") == 200
    (command,), world.commands = world.commands, []
    other = replace(read(), web_url="http://db.example/")
    world.step(od.DefineService("u", Hosted("db", "", {}, {}), other))
    world.settle(15)
    assert (world.core.ledger.service.web_url, world.leaders) == (other.web_url, ["db-0"])
    world.commands = [command]
    world.settle(3)
    assert world.core.ledger.switchovers[-1].state == "done"


def test_an_instance_can_take_the_lead_as_soon_as_its_move_has_ended():
    world = Led()
    assert world.order(od.CommandVerb.POD_MOVE, "db-1") == 200
    assert world.order(od.CommandVerb.SWITCHOVER, "primary", to="db-1") == 409
    assert "db-1 is about to stop for its move" in world.answer
    assert world.order(od.CancelMove.verb, "db-1") == 200
    assert world.order(od.CommandVerb.SWITCHOVER, "primary", to="db-1") == 200


def test_the_owed_restart_of_a_leader_does_not_wait_for_a_follower_that_cannot_grow():
    more = "after-replace: [{restart: db}]\n    volume: {path: data, type: ROOT, size: 50}"
    world = Led(SVC_YML.replace("    tasks:", f"    {more}\n    tasks:"))
    assert world.order(od.CommandVerb.VOLUMES_GROW, "db-1", size=50_000) == 200
    assert world.order(od.CommandVerb.POD_REPLACE, "db-2") == 200
    assert world.settle(80).killed == ["db-2-server", "db-1-server", "db-0-server"]
