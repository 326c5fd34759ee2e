"""A command that has no effect says so. It succeeds only if all is as it asks already."""

import shlex
from concurrent.futures import Future
from dataclasses import replace
from typing import NamedTuple

import click
import pytest
from click.testing import CliRunner

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.api.app import create_app
from holdfast.api.context import Context
from holdfast.core.framework.config import framework_of
from holdfast.core.records.catalog import BackupListing, ListingGap
from holdfast.core.records.plan import PlanStatus
from holdfast.engine.event_log import EventLog
from holdfast.mesos.inventory import Inventory
from holdfast.mesos.room import Room
from holdfast.service.load import read_file
from holdfast.service.used_variables import misspelt
from holdfast_cli.main import PLAYGROUND, main
from tests.unit.api.agents import ListedAgents, listed
from tests.unit.api.serving import serving
from tests.unit.core.world import CRASHES, World
from tests.unit.made_up_backups import backup_of

SVC_YML = """\
name: db
pods:
  db:
    count: 2
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 100}
    tasks:
      server:
        goal: RUNNING
        cmd: serve {{#SERVER_FLAGS}}{{SERVER_FLAGS}}{{/SERVER_FLAGS}}
        cpus: 0.1
        memory: 32
      repair: {goal: FINISH, essential: false, cmd: repair, cpus: 0.1, memory: 32}
  spare:
    count: 0
    tasks: {fill: {goal: FINISH, cmd: fill, cpus: 0.1, memory: 32}}
plans:
  deploy: {phases: {db: {pod: db, steps: [{default: [[server]]}]}}}
  repair: {phases: {db: {pod: db, steps: [{default: [[repair]]}]}}}
  serve: {phases: {db: {pod: db, steps: [{default: [[server]]}]}}}
  fill: {phases: {spare: {pod: spare}}}
backups:
  nightly: {pod: db, to: archive, command: dump, restore: load}
"""


class Case(NamedTuple):
    """`line` ends with that exit `code` and `says` this, after the commands `before`."""

    line: str
    code: int
    says: str
    before: tuple[str, ...] = ()


AS_ASKED, USAGE, UNKNOWN, REFUSED, INVALID = 0, 2, 4, 5, 9

CASES = (
    Case("adopt start", REFUSED, "has no open adoption"),
    Case("adopt undo", REFUSED, "has no open adoption"),
    Case("adopt finish --confirm db", REFUSED, "has no open adoption"),
    Case("plan start repiar", UNKNOWN, "Did you mean 'repair'?"),
    Case("plan start fill", REFUSED, "fill has no steps"),
    Case("plan start repair -p LEVEL=3", REFUSED, "has no parameter LEVEL"),
    Case("plan start repair", AS_ASKED, "is running already", ("plan start repair",)),
    Case("plan start deploy", AS_ASKED, "type `holdfast plan restart deploy`"),
    Case("plan stop repair", AS_ASKED, "repair is not running"),
    Case("plan stop backup-nightly", AS_ASKED, "is not running", ("plan stop backup-nightly",)),
    Case("plan pause deploy", AS_ASKED, "deploy is paused already", ("plan pause deploy",)),
    Case("plan pause deploy dv", UNKNOWN, "There is no phase of deploy 'dv'"),
    Case("plan resume deploy", AS_ASKED, "deploy is complete and not paused"),
    Case("plan resume deploy", AS_ASKED, "plan resume deploy db`", ("plan pause deploy db",)),
    Case("plan resume deploy db", AS_ASKED, "the whole plan waits", ("plan pause deploy",)),
    Case("plan restart repair", REFUSED, "type `holdfast plan start repair`"),
    Case("plan restart recovery", AS_ASKED, "no instance needs recovery"),
    Case("plan force-complete deploy db", AS_ASKED, "deploy db is complete already"),
    Case("plan force backup-nightly db", REFUSED, "backup-nightly has no run"),
    Case("pod restart db-2", UNKNOWN, "There is no pod instance 'db-2'"),
    Case("pod replace dv-1 --yes", UNKNOWN, "Did you mean 'db-1'?"),
    Case("pod failover db-0 --force", REFUSED, "db-0 has no replicated volume"),
    Case("pod move db-0 --to hots-1", UNKNOWN, "Did you mean 'host-1'?"),
    Case("pod move db-0 --cancel", UNKNOWN, "db-0 is not moving"),
    Case("rebalance --yes", AS_ASKED, "All placement rules hold"),
    Case("maintenance start hots-1 --move", UNKNOWN, "Did you mean 'host-1'?"),
    Case("pod pause db-0 -t sever", UNKNOWN, "has no task sever; it has server"),
    Case("pod pause db-0", AS_ASKED, "are paused already", ("pod pause db-0",)),
    Case("pod resume db-0", AS_ASKED, "are not paused"),
    Case("switchover --to db-1", UNKNOWN, "No endpoint of db has a `switchover`"),
    Case("drill run kill-task --really", REFUSED, "Drills are off for db"),
    Case("drill stop", AS_ASKED, "no drill is under way"),
    Case("drill dismiss", AS_ASKED, "no such failed drill is open"),
    Case("drill dismiss kill-task", UNKNOWN, "There is no drill 'kill-task'"),
    Case("endpoints db --leader db-0", UNKNOWN, "There is no"),
    Case("exec db-2 -- true", UNKNOWN, "There is no pod instance 'db-2'"),
    Case("update start svc.yml", AS_ASKED, "db already has that definition"),
    Case("SERVER_FLAG=-v update start svc.yml", INVALID, "Did you mean SERVER_FLAGS?"),
    Case("TASKCFG_DBS_X=1 update start svc.yml", INVALID, "Did you mean TASKCFG_DB_X?"),
    Case("update rollback", UNKNOWN, "db has no earlier revision"),
    Case("update pause", AS_ASKED, "deploy is paused already", ("update pause",)),
    Case("update resume", AS_ASKED, "deploy is complete and not paused"),
    Case("update force-restart dv", UNKNOWN, "There is no phase of deploy 'dv'"),
    Case("update force-complete db", AS_ASKED, "deploy db is complete already"),
    Case("volumes destroy v9 --yes-destroy v9", UNKNOWN, "v9"),
    Case("volumes restore v9 --yes", UNKNOWN, "v9"),
    Case("volumes grow db 100", REFUSED, "has 100 MB already"),
    Case("volumes shrink db 100 --yes", REFUSED, "has 100 MB already"),
    Case("volumes snapshot db-0", REFUSED, "db-0 names none"),
    Case("volumes forget db-0 --yes", UNKNOWN, "There is no retired reservation"),
    Case("orphans --apply v9 --yes-destroy v9", UNKNOWN, "v9"),
    Case("orphans --yes-destroy v9", USAGE, "are for --free"),
    Case("recover --yes --json", AS_ASKED, "nothing needed to be done"),
    Case("maintenance start host-3", REFUSED, "already", ("maintenance start host-3",)),
    Case("maintenance start hots-1", UNKNOWN, "Did you mean 'host-1'?"),
    Case("maintenance start new", REFUSED, "already", ("maintenance start new --force",)),
    Case("maintenance end hots-1", UNKNOWN, "Did you mean host-1?", ("maintenance start host-1",)),
    Case("certificates rotate", REFUSED, "no task here has a certificate"),
    Case("backup now nighlty", UNKNOWN, "Did you mean 'backup-nightly'?"),
    Case("backup verify", REFUSED, "type `holdfast backup now nightly`"),
    Case("backup verify 1a2b3c4d", UNKNOWN, "1a2b3c4d"),
    Case("backup delete 1a2b3c4d --yes-delete 1a2b3c4d", UNKNOWN, "1a2b3c4d"),
    Case("backup change-password other", UNKNOWN, "other"),
    Case("backup times 1a2b3c4d", UNKNOWN, "1a2b3c4d"),
    Case("restore 1a2b3c4d --yes", UNKNOWN, "1a2b3c4d"),
    Case("uninstall --yes-uninstall dv", REFUSED, "not 'dv'; nothing was changed"),
    Case("service add svc.yml", UNKNOWN, "not started with --multi"),
    Case("service remove dv --yes-uninstall dv", UNKNOWN, "not started with --multi"),
    Case("update start svc.yml -o SERVER_FLAG=1", INVALID, "has no setting 'SERVER_FLAG'"),
    Case("run etcd -o NODE_MEMORY=1", INVALID, "has no setting 'NODE_MEMORY'"),
)

CHANGE_NOTHING = {
    *("plan list", "plan show", "plan preview", "pod list", "pod status", "pod info", "explain"),
    *("logs", "top", "health", "status", "events", "decisions", "describe", "update status"),
    *("volumes list", "maintenance show", "maintenance check", "maintenance plan", "validate"),
    *("doctor", "context add", "context use", "context list", "context remove"),
    *("update diff", "update history", "adopt plan", "adopt status"),
    *("debug config list", "debug config show", "debug config target", "debug config target_id"),
    *("debug state framework_id", "debug state properties", "debug state property", "agents"),
    *("debug state refresh_cache", "completion", "access password", "access token", "connect"),
    *("service list", "certificates show", "notify check", "notify test", "backup list"),
    *("backup runs", "backup show", "conditions", "dns", "import", "version"),
    *("volumes snapshots", "storage add", "storage install", "storage check", "storage driver"),
    *("storage accept", "settings", "compliance", "drill list", "drill check", "drill report"),
}
"""Commands that give the scheduler no order that could change a service."""


class Live:
    """Lets the API command the scheduler of a world."""

    def __init__(self):
        self.events = EventLog()
        self.world = None
        self.found = BackupListing()

    @property
    def view(self):
        return self.world.scheduler.view(self.world.now)

    def events_of(self, _service):
        return self.events

    def command(self, command):
        return self.order(lambda id_: replace(command, id=id_))

    def order(self, make):
        future = Future()
        self.world.step(make("order"))
        future.set_result(self.world.replied.pop("order"))
        return future


@pytest.fixture(scope="module")
def scheduler(tmp_path_factory):
    folder = tmp_path_factory.mktemp("service")
    (folder / "svc.yml").write_text(SVC_YML)
    spec, live = read_file(folder / "svc.yml", {}).spec, Live()
    context = Context(
        live,
        framework_of(spec),
        agents=ListedAgents(*map(listed, (1, 2, 3))),
        ask_master=lambda _roles: Inventory((), (), frozenset(), (), Room(())),
        find_backups=lambda _service, _other: live.found,
    )
    live.world = World(spec)
    with serving(create_app(context, None, ())) as url:
        yield live, spec, folder, url


@pytest.fixture
def live(scheduler, monkeypatch):
    live, spec, folder, url = scheduler
    live.world, live.found = World(spec, agents=2), BackupListing()
    live.world.until(lambda: live.world.status() is PlanStatus.COMPLETE)
    live.world.settle(2)
    monkeypatch.chdir(folder)

    def run(line):
        words = shlex.split(line)
        variables = dict([words.pop(0).split("=")]) if "=" in words[0] else {}
        return CliRunner(env={"HOLDFAST_URL": url, **variables}).invoke(main, words)

    live.run = run
    return live


def records(world):
    """An update that changes nothing still gives its svc.yml to the current revision."""
    found = world.records().items()
    return {path: {**data, "recipe": ""} for path, data in found if not path.startswith("journal")}


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.line)
def test_it_says_so_and_changes_nothing(live, case):
    for line in case.before:
        assert live.run(line).exit_code == 0
    before = records(live.world)
    result = live.run(case.line)
    assert (result.exit_code, case.says in result.output) == (case.code, True), result.output
    assert case.code != AS_ASKED or "nothing " in result.output
    assert records(live.world) == before


def _commands(group, above=()):
    for name, command in group.commands.items():
        if isinstance(command, click.Group) and name != PLAYGROUND:
            yield from _commands(command, (*above, name))
        elif name != PLAYGROUND and not command.hidden and not group.hidden:
            yield " ".join((*above, name)), command


def test_each_command_is_in_the_table_or_changes_nothing():
    lines = [" ".join(w for w in case.line.split() if "=" not in w) + " " for case in CASES]
    commands = dict(_commands(main))
    known = {
        command
        for name, command in commands.items()
        if name in CHANGE_NOTHING or any(line.startswith(f"{name} ") for line in lines)
    }
    assert len(known) > 60
    assert [name for name, command in commands.items() if command not in known] == []


def test_a_plan_whose_tasks_run_already_says_so(live):
    live.world.forget()
    assert "all tasks of serve run already" in live.run("plan start serve").output
    assert live.world.settle().launched == []


def test_an_update_that_has_stopped_by_itself_is_not_resumed(live):
    live.world.behaviour["server"] = CRASHES
    assert live.run("SERVER_FLAGS=-v update start svc.yml").exit_code == 0
    live.world.until(
        lambda: live.world.status() is PlanStatus.DELAYED and live.world.plan().stopped
    )
    result = live.run("update resume")
    assert result.exit_code == REFUSED
    assert "no operator paused deploy" in result.output


def test_backups_that_the_records_do_not_know_or_that_may_exist_are_verified(live):
    for found in (
        BackupListing((backup_of("1a2b3c4d"),)),
        BackupListing(gaps=(ListingGap("archive", FailureCode.UNREACHABLE, "no answer"),)),
    ):
        live.found = found
        assert live.run("backup verify").exit_code == 0


def test_other_variables_of_a_shell_are_no_mistake():
    used = {"NODE_COUNT", "NODE_MEM", "BACKUP_MEM", "FRAMEWORK_USER"}
    others = {"DATA_NODE_COUNT", "NODE_ENV", "USER", "TASKCFG_ALL_X", "TASKCFG_MY_POD_X"}
    assert misspelt(others, used, ["my-pod"]) == {}
    assert misspelt({"NODE_MEMORY", "NODE_MEM"}, used, []) == {}
    assert misspelt({"node_mem", "TASKCFG_X"}, used, []) == {
        "node_mem": "NODE_MEM",
        "TASKCFG_X": "TASKCFG_ALL_X",
    }
