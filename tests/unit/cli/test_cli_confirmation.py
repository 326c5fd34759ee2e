"""`--confirm`, `--dry-run`, prefixes of ids and `latest`, against a real core and API."""

import json
import shlex
from dataclasses import replace

import click
import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.core import operator_commands as od
from holdfast.core.records.catalog import BackupListing, ListingGap
from holdfast.service.load import loads
from holdfast_cli import ids
from holdfast_cli.client.connection import Connection
from holdfast_cli.errors import NotFound
from holdfast_cli.main import main
from tests.unit.cli import test_cli_no_effect as no_effect
from tests.unit.cli.test_cli_commands import broken
from tests.unit.core.world import ENDS, World
from tests.unit.made_up_backups import backup_of, manifest_of

live, scheduler = no_effect.live, no_effect.scheduler

DRY_RUNS = {
    "pod restart db-0 --force": "db-0 is running, on agent host-",
    "pod restart db": "restarts db-0, db-1",
    "pod replace db-0 --yes-empty db-0": "EMPTY",
    "pod failover db-0": "another agent",
    "pod pause db-0 -t server": "until resumed: server",
    "pod resume db-0": "if they are paused",
    "pod move db-0 --to host-3": "moves to host-3",
    "pod move db-0": "(100 MB): about 0 MB.\nPause: estimated during the copy",
    "pod move db-0 --cancel": "not moving",
    "plan start repair": "db-1:[repair]",
    "plan stop repair": "db-1:[repair]",
    "plan restart deploy db": "db-0:[server]",
    "plan force-complete deploy db": "count as complete",
    "maintenance start host-1": "These stop",
    "maintenance start new --move --unknown-host": "move away",
    "maintenance end host-1": "start again",
    "volumes destroy {old} --yes-destroy {old}": "LAST COPY",
    "volumes destroy {old} --shred --confirm {old}": "Its key is destroyed",
    "volumes restore {old} --yes": "db-1 stops",
    "volumes forget {old} --yes": "never returns",
    "volumes forget nothing": "does not name",
    "volumes grow db 200 --yes": "100 MB -> 200 MB",
    "volumes shrink db-0 50 --yes": "100 MB -> 50 MB",
    "backup now": "db-0:[backup-nightly]",
    "backup delete 1a2b --yes-last db-0": "1a2b3c4d of db-0",
    "backup delete 1a2b --confirm db-0": "1a2b3c4d of db-0",
    "restore latest --yes --watch": "1a2b3c4d: db-0 stops",
    "update start svc.yml --yes": "db would get",
    "update force-restart": "db-0:[server]",
    "update force-complete db": "count as complete",
    "certificates rotate": "next step",
    "adopt start": "restart in turn",
    "adopt undo": "under the old scheduler",
    "adopt finish": "cannot be given back",
    "uninstall --yes-uninstall db": "destroyed",
}
ELSEWHERE = {
    *("recover", "rebalance", "orphans", "switchover", "drill run", "service remove"),
    *("run", "storage accept", "update rollback"),
}
"""These need another state, so their own tests have the dry run."""
HARMLESS = {
    *("plan pause", "plan resume", "update pause", "update resume", "drill stop", "drill dismiss"),
    *("volumes snapshot", "backup verify", "backup times", "backup change-password"),
    *("service add", "endpoints", "exec"),
}
"""These stop, move and destroy nothing."""


@pytest.fixture
def sent(monkeypatch):
    """The requests that could change something, in any release of the scheduler."""
    found, exchange = [], Connection._exchange

    def noting(self, method, path, *more, **named):
        if method != "GET" and path != ("configurations", "check"):
            found.append((method, *path))
        return exchange(self, method, path, *more, **named)

    monkeypatch.setattr(Connection, "_exchange", noting)
    return found


def retire(live):
    (volume,) = live.world.volumes("db-1")
    assert live.world.order(od.CommandVerb.POD_REPLACE, "db-1") == 200
    live.world.settle()
    return volume.id


def printed(result):
    return result.output.rpartition("\n    holdfast ")[2].splitlines()[0]


@pytest.mark.parametrize("line", DRY_RUNS)
def test_a_dry_run_says_what_would_happen_and_only_reads(live, sent, line):
    live.found = BackupListing((backup_of("1a2b3c4d"),))
    words = line.format(old=retire(live))
    told, document = live.run(f"{words} --dry-run"), live.run(f"{words} --dry-run --json")
    assert (told.exit_code, DRY_RUNS[line] in told.stdout, sent) == (0, True, []), told.output
    assert json.loads(document.stdout)["dry_run"] is True


def test_each_command_has_a_dry_run_or_is_harmless():
    commands = dict(no_effect._commands(main))
    tested = {c for name, c in commands.items() if any(e.startswith(name) for e in DRY_RUNS)}
    for name, command in commands.items():
        options = [each for each in command.params if isinstance(each, click.Option)]
        shown = {word for each in options if not each.hidden for word in each.opts}
        assert not [each for each in shown if each.startswith("--yes")], name
        if "--dry-run" in shown:
            assert command in tested or name in ELSEWHERE, name
        else:
            assert name in HARMLESS | no_effect.CHANGE_NOTHING, name


@pytest.mark.parametrize("wrong", ["", "--confirm other", "--confirm ''"])
@pytest.mark.parametrize(
    "line",
    [
        *("pod replace db-0", "volumes destroy --retired", "volumes restore {old}", "uninstall"),
        *("volumes forget {old}", "volumes shrink db 50", "backup delete 1a2b"),
        "restore latest --force",
    ],
)
def test_a_refusal_prints_the_command_that_goes_ahead(live, sent, line, wrong):
    live.found = BackupListing((backup_of("1a2b3c4d"),))
    refused = live.run(f"{line.format(old=retire(live))} {wrong}")
    assert (refused.exit_code, sent) == (2 if wrong else 1, []), refused.output
    live.run(printed(refused))
    assert len(sent) == 1


@pytest.mark.parametrize("line", ["--token s3cret uninstall", "plan start repair -p KEY=s3cret"])
def test_no_secret_is_printed(live, line):
    told = live.run(f"{line} --dry-run").output
    assert ("s3cret" in told, "repeat the command without --dry-run" in told) == (False, True)


@pytest.mark.parametrize("risk", [None, "empty", "stopped"])
def test_the_name_of_an_instance_alone_accepts_no_greater_risk(run, source, risk):
    broken(source)
    run("pod", "replace", "etcd-0", "--confirm", f"etcd-0:{risk}" if risk else "etcd-0")
    assert source.commands == [od.ReplacePod("etcd-0", **({risk: ("etcd-0",)} if risk else {}))]


def test_recover_needs_the_name_of_the_only_copy(run, source, sent):
    broken(source)
    assert "only copy" in run("recover", "--yes", "--yes-empty", "etcd-0", "--dry-run").stdout
    refused = run("recover", "--confirm", source.view.service.name)
    assert (refused.exit_code, sent) == (5, [])
    assert run(*shlex.split(printed(refused))).exit_code == 0
    assert source.commands[0].empty == ("etcd-0",)


def test_the_last_backup_needs_the_name_of_its_instance(live):
    live.found = BackupListing((backup_of("1a2b3c4d"),))
    refused = live.run("backup delete 1a2b --confirm 1a2b")
    assert (refused.exit_code, "--confirm db-0" in refused.stderr) == (5, True)
    assert live.run("backup delete latest --confirm db-0").exit_code == 4


def test_several_volumes_are_destroyed_only_if_each_is_named_and_unused(live, sent):
    one, two, used = retire(live), retire(live), live.world.volumes("db-0")[0].id
    assert live.run(f"volumes destroy --retired --confirm {one}").exit_code == 2
    assert live.run(f"volumes destroy {one} {used} --confirm {one},{used}").exit_code == 5
    assert sent == []
    assert live.run(f"volumes destroy --retired --confirm {one},{two}").exit_code == 0
    assert set(live.world.core.ledger.destroy_intents) == {one, two}


@pytest.mark.parametrize("volume", ["", "volume: {path: data, type: ROOT, size: 100}"])
def test_a_rolling_restart_covers_all_phases_and_repeats_no_finished_step(live, volume):
    text = f"""
name: db
pods:
  db:
    count: 1
    min-ready-secs: 0
    {volume}
    tasks:
      init: {{goal: ONCE, cmd: init, cpus: 0.1, memory: 32}}
      server: {{goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32}}
      proxy: {{goal: RUNNING, essential: false, cmd: proxy, cpus: 0.1, memory: 32}}
plans:
  deploy:
    phases:
      one: {{pod: db, steps: [{{default: [[init]]}}]}}
      two: {{pod: db, steps: [{{default: [[server]]}}]}}
      three: {{pod: db, steps: [{{default: [[proxy]]}}]}}
"""
    live.world = World(loads(text, source="svc.yml", read_template=str, environment={}))
    live.world.behaviour["init"] = ENDS
    live.world.settle(20).forget()
    assert live.run("pod restart db").exit_code == 0
    assert live.world.settle(20).names_launched() == ["db-0-server", "db-0-proxy"]


def test_only_the_generated_part_of_an_id_can_be_cut():
    known = ["1a2b3c4d", "1a2bffff", "data-10", "5e6f7a8b@good2", "db-0-server__9c8d7e6f"]
    cut = ["1a2b3", "5e6f@good2", "db-0-server__9c8d"]
    assert [ids.expand(each, known) for each in cut] == [known[0], *known[3:]]
    for other in ("", "5e6", "data-1", "5e6f7a8b@good", "db-0"):
        assert ids.expand(other, known) == other
    with pytest.raises(NotFound, match="1a2b3c4d, 1a2bffff"):
        ids.expand("1a2b", known)


OLD, NEW = backup_of("aaaaaaaa", at=10.0), backup_of("bbbbbbbb", at=100.0)
OF_OTHER = backup_of("cccccccc", instance="db-1", at=200.0)


def new(**changes):
    return replace(NEW, stored=NEW.stored._replace(**changes))


@pytest.mark.parametrize(
    ("backups", "words", "code", "said"),
    [
        ((NEW, OLD), "latest", 0, "Backup bbbbbbbb:"),
        ((NEW, OLD), "latest --time 1970-01-01T00:01:00Z", 0, "Backup aaaaaaaa:"),
        ((new(damaged=True), OLD), "latest", 0, "damaged\nBackup aaaaaaaa:"),
        ((new(verified=False), OLD), "latest", 0, "test restore\nBackup aaaaaaaa:"),
        ((new(manifest=manifest_of("b" * 8, installation="x")), OLD), "latest", 5, "ANOTHER"),
        ((OF_OTHER, NEW), "latest", 4, "latest:db-0, latest:db-1"),
        ((OF_OTHER, NEW), "latest:db-0", 0, "Backup bbbbbbbb:"),
        ((), "latest", 4, "No good backup"),
        ((NEW,), "12345678", 4, "There is no backup"),
    ],
)
def test_which_backup_is_restored(live, backups, words, code, said):
    live.found = BackupListing(backups)
    result = live.run(f"restore {words} --dry-run")
    assert (result.exit_code, said in result.output) == (code, True), result.output


def test_the_command_that_goes_ahead_names_the_backup_that_was_shown(live):
    live.found = BackupListing((NEW, OLD))
    result = live.run("restore --time latest latest --dry-run")
    assert "restore --time latest bbbbbbbb --confirm db-0" in result.output


def test_latest_needs_all_repositories(live):
    live.found = BackupListing(
        (OLD,), gaps=(ListingGap("second", FailureCode.UNREACHABLE, "no answer"),)
    )
    assert live.run("restore latest --confirm db-0").exit_code == 6


def test_latest_skips_a_run_that_lacks_an_instance(live):
    text = no_effect.SVC_YML.replace("count: 2", "count: 2\n    min-serving-copies: 1")
    live.world.start(loads(text, source="svc.yml", read_template=str, environment={}))
    made = [("cccccccc", "db-0", 2), ("bbbbbbbb", "db-1", 1), ("aaaaaaaa", "db-0", 1)]
    own = {"count": 2, "installation": live.world.settle().core.view(0).framework_id}
    live.found = BackupListing(
        tuple(
            backup_of(id_, instance=p, at=n, run=n, manifest=manifest_of(id_, p, run=n, **own))
            for id_, p, n in made
        )
    )
    told = live.run("restore latest --dry-run").output
    assert "no good backup of db-1\nBackup bbbbbbbb: ALL instances" in told
