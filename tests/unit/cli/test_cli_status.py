"""`holdfast status` and `holdfast conditions`: their screens, exit codes and --watch."""

import json
import os
from dataclasses import replace
from types import SimpleNamespace

import click
import pytest
from fastapi import FastAPI
from fastapi.responses import JSONResponse

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.uninstall import Uninstalling
from holdfast.mesos.messages import TaskState
from holdfast.service.model import BackupSpec, Goal, TaskSpec
from holdfast_cli.display import conditions
from holdfast_cli.observe import status
from tests.unit.api.agents import ListedAgents
from tests.unit.api.pictures import NOW, SERVICE, all_well, plan, pod, task, well
from tests.unit.api.serving import app_of, serving, single_app
from tests.unit.core.moves import test_rebalance
from tests.unit.core.moves.test_zone_majority import SPREAD, quorum

HOST = "ip-10-200-100-104.a-long-name-of-a-region.compute.internal"


@pytest.fixture
def body(run, source):
    """The API's answer for a healthy service."""
    source.view = all_well()
    return json.loads(run("status", "--json").stdout)


def screen(body):
    lines = click.unstyle("\n".join(status.screen(body))).splitlines()
    assert [line for line in lines if len(line) > 80] == []
    return lines


def listed(code, name, **changes):
    return {
        "code": code.value,
        "severity": str(code.severity),
        "service": "db",
        "since": NOW,
        "text": f"{name} has a trouble",
        "data": code.data,
        "command": f"holdfast explain {name}",
        **changes,
    }


def watch(run, monkeypatch, *between, options=(), **where):
    """Return what --watch prints if each of `between` happens in one pause, and then Ctrl-C."""
    steps = iter(between)

    def pause(seconds):
        step = next(steps, None)
        if step is None:
            raise KeyboardInterrupt
        step()

    monkeypatch.setattr(status, "sleep", pause)
    return run("status", "--watch", *options, **where).stdout


@pytest.mark.parametrize(
    ("changes", "verdict", "code"),
    [
        ({}, "healthy", 0),
        ({"plans": (plan("deploy", PlanStatus.COMPLETE, PlanStatus.PENDING),)}, "changing", 0),
        ({"quarantined": well().quarantined}, "attention", 11),
        ({"connected": False}, "failing", 6),
        ({"definition_errors": ("no",)}, "critical", 6),
    ],
)
@pytest.mark.parametrize("command", ["status", "conditions"])
def test_the_verdict_is_first_and_sets_the_exit_code(run, source, command, changes, verdict, code):
    source.view = replace(all_well(), **changes)
    shown, for_programs = run(command), run(command, "--json")
    answer = json.loads(for_programs.stdout)
    assert (answer["verdict"], shown.exit_code, for_programs.exit_code) == (verdict, code, code)
    first = f"{answer['availability']['text']} " if command == "status" else ""
    assert " ".join(shown.stdout.split()).startswith(first + answer["summary"])
    for each in answer["conditions"]:
        assert f"{each['severity'].upper()} {each['code']}, for " in shown.stdout


def test_a_healthy_service(body):
    first, *lines = screen(body)
    assert first == "Serving: 3 of 3 running (no readiness check); one failure may affect clients"
    assert lines[0].split() == ["/team/etcd.prod", "is", "healthy", "2023-11-14", "22:14:20", "UTC"]
    assert lines[2:5] == [
        "Ready: etcd 3 of 3",
        "INSTANCE  STATE    READY  ZONE    AGENT   VOLUME",
        "etcd-0    running  yes    zone-1  host-1  39% of 512 MB",
    ]
    assert lines[5].endswith("? of 512 MB")


@pytest.mark.parametrize("name", ["etcd-0", "journal-node-of-the-east-100"])
def test_long_names_fit_and_the_zone_stays(body, name):
    volume = {"size_mb": 2 * 1024**2, "used_mb": 1024**2}
    changes = {"name": name, "state": "unreachable", "role": "follower", "volumes": [volume]}
    body["instances"][0] |= {**changes, "agent": HOST, "zone": "europe-north-1-zone-a"}
    body["summary"] = f"{'/a-folder' * 7} waits for an operator"
    lines = screen(body)
    (row,) = (line for line in lines if line.startswith(f"{name} "))
    assert row.split()[:4] == [name, "unreachable", "yes", "follower"]
    assert row.split()[4].endswith("-a")
    assert "2023-11-14 22:14:20 UTC" in lines


def test_an_outage_keeps_all_columns(body):
    volume = {"size_mb": 1024, "used_mb": 122, "used_as_of": body["at"] - 64}
    changes = {"state": "unreachable", "role": "follower", "agent": "127.172.100.111"}
    body["instances"][0] |= {**changes, "volumes": [volume]}
    lines = screen(body)
    assert any(line.endswith("zone-1  127.172.100.111  12% of 1 GB*") for line in lines)
    assert any(line.startswith("* last measured up to ") for line in lines)


def test_a_long_failure_keeps_its_cause(body):
    text = f"db-0: Failed to launch: {'/a-long-path' * 80}: Operation not permitted"
    body["conditions"] = [listed(ConditionCode.INSTANCE_CRASHING, "db-0", text=text)]
    assert "Operation not permitted" in " ".join(" ".join(screen(body)).split())


def test_a_zone_with_the_majority_is_a_warning_that_keeps_the_exit_code(run, source):
    source.view = quorum("a1 a2 c1", SPREAD)
    master = ListedAgents(*map(test_rebalance.listed, ("a1", "a2", "b1", "c1")))
    with serving(single_app(source, agents=master)) as url:
        result = run("status", at=url)
    assert "Warning: zone a has 2 of 3" in result.stdout
    assert result.exit_code == run("status").exit_code == 0


def test_the_service_can_be_named(run):
    named = run("status", "/team/etcd.prod").stdout
    assert named.replace(" -s /team/etcd.prod", "") == run("status").stdout
    wrong = run("status", "redis")
    assert (wrong.exit_code, "etcd.prod" in wrong.stderr) == (4, True)


def test_of_a_thousand_instances_ten_are_shown_and_all_on_request(run, source):
    service = replace(SERVICE, pods=(replace(SERVICE.pods[0], count=1000),))
    pods = {f"etcd-{index}": pod(index) for index in range(1000)}
    source.view = replace(all_well(), service=service, configs={"config-1": service}, pods=pods)
    shown = run("status").stdout
    assert len(shown.splitlines()) <= 24
    assert "and 990 more: `holdfast status --all` lists all" in shown
    assert "\netcd-999 " in run("status", "--all").stdout
    assert len(json.loads(run("status", "--json").stdout)["instances"]) == 1000


def test_a_thousand_conditions_leave_room_for_the_rest(body):
    codes = [code for code in ConditionCode if code.name.startswith(("INSTANCE", "BACKUP"))][:10]
    body["conditions"] = [listed(code, f"db-{n}") for code in codes for n in range(20)]
    body["conditions"][0]["text"] = "it has crashed: " + "much output " * 160
    body["counts"] = dict.fromkeys(codes, 100)
    body["instances"] = body["instances"][:1] * 10
    body["work"] = [{"text": f"backup of db-{n}"} for n in range(100)]
    body["endpoints"] *= 20
    lines = screen(body)
    assert len(lines) <= 50
    shown = "\n".join(lines)
    assert "  and 99 more: `holdfast conditions` lists all\n" in shown
    assert "  Type: holdfast explain db-0\n" in shown
    assert [code for code in codes if code not in shown] == []


def test_conditions_that_are_not_listed_are_not_shown_as_the_worst():
    code = ConditionCode.CERTIFICATE_EXPIRING
    found = [listed(code, "db-0", severity="error"), listed(code, "db-1")]
    shown = "\n".join(conditions.lines({"conditions": found, "counts": {code: 50}}, 3, 80))
    error, warning = shown.strip().split("\n\n")
    assert "more" not in error
    assert "and 48 more" in warning


def test_the_whole_list_has_the_command_of_each_subject():
    found = [listed(ConditionCode.INSTANCE_DOWN, f"db-{n}") for n in range(30)]
    body = {"conditions": found, "counts": {"instance-down": 30}, "services": ()}
    shown = click.unstyle("\n".join(conditions.lines(body, None, 80)))
    assert "  db: db-29 has a trouble\n    Type: holdfast explain db-29\n" in shown
    assert shown.count(ConditionCode.INSTANCE_DOWN.data) == 1


def test_many_services_have_a_line_each_and_the_worst_is_first(body):
    services = [{**body, "service": f"/a-team/a-long-service-name-{n}"} for n in range(30)]
    services[20] |= {
        "verdict": "attention",
        "leaders": {"primary": "journal-node-100"},
        "conditions": [listed(ConditionCode.API_CERTIFICATE_EXPIRING, "db-0")],
        "counts": {"api-certificate-expiring": 1, "backup-late": 3},
    }
    rows = [line for line in screen({**body, "services": services}) if line.startswith("/a-team")]
    assert len(rows) == 30
    assert rows[0].split()[:4] == [services[20]["service"], "serving", "attention", "3"]
    assert "api-certificate" in rows[0]
    assert "holdfast service add" in screen({**body, "services": []})[-1]


def test_in_a_pipe_watch_prints_only_changes(run, source, monkeypatch):
    def change(**changes):
        return lambda: setattr(source, "view", replace(source.view, **changes))

    source.view = all_well()
    shown = watch(run, monkeypatch, change(taken_at=NOW + 62), change(connected=False), change())
    assert "\x1b" not in shown
    heads = [line.split("  ")[0] for line in shown.splitlines() if line.startswith("/team")]
    assert heads == ["/team/etcd.prod is healthy", "/team/etcd.prod has failures"]


@pytest.mark.parametrize("options", [(), ("--json",)])
def test_watch_says_once_that_the_scheduler_is_away_and_goes_on(run, source, monkeypatch, options):
    source.view, away, app = all_well(), [], app_of(source)

    async def scheduler(scope, receive, send):
        await (JSONResponse("a proxy", 502) if away else app)(scope, receive, send)

    steps = (lambda: away.append(True), lambda: None, away.clear)
    with serving(scheduler) as url:
        shown = watch(run, monkeypatch, *steps, options=options, at=url)
    if options:
        verdicts = [json.loads(line)["verdict"] for line in shown.splitlines()]
        assert verdicts == ["healthy", None, "healthy"]
    else:
        _, lost, _ = shown.split(" is healthy")
        assert lost.count("The status is not known since ") == 1


def test_on_a_short_terminal_the_verdict_stays_in_sight(body, monkeypatch):
    monkeypatch.setattr(status.shutil, "get_terminal_size", lambda **_: os.terminal_size((80, 6)))
    lines = screen(body)
    assert status._top(lines) == [*lines[:4], f"... and {len(lines) - 4} lines more"]


def test_an_older_scheduler_is_named_with_the_commands_that_it_has(run):
    older = FastAPI()
    older.get("/v1/health")(lambda: JSONResponse({"status": "waiting"}, 207))
    older.get("/v1/{other}")(lambda other: JSONResponse({"message": "no such path"}, 404))
    with serving(older) as url:
        for command in ("status", "conditions"):
            result = run(command, at=url)
            assert result.exit_code == 6
            assert "older than 0.5.0" in result.stderr
            assert "`holdfast health`" in result.stderr


def test_another_code_comes_before_more_subjects_of_the_first(body):
    text = "its backup has failed, " * 8
    failed = [listed(ConditionCode.BACKUP_FAILED, f"db-{n}", text=text) for n in range(3)]
    body["conditions"] = [*failed, listed(ConditionCode.BACKUP_IMPOSSIBLE, "the repository")]
    body["counts"] = {"backup-failed": 3, "backup-impossible": 1}
    assert "  the repository has a trouble" in screen(body)


@pytest.mark.parametrize(("done", "words"), [(False, "is changing"), (True, "is uninstalled")])
def test_an_uninstall_shows_nothing_as_still_to_come(run, source, done, words):
    source.view = replace(well(), pods={}, plans=(), uninstalling=Uninstalling(NOW, done=done))
    result = run("status")
    assert result.exit_code == 0
    assert words in result.stdout.splitlines()[0]
    assert [e for e in ("unplaced", "Ready:", "Backups:", "Connect:") if e in result.stdout] == []


def test_the_scheduler_of_one_service_says_that_it_has_no_others(run):
    result = run("service", "list")
    assert result.exit_code == 4
    assert "was not started with --multi" in " ".join(result.output.split())


def test_connect_says_if_none_of_the_addresses_is_ready(run, source):
    lost = pod(0, task(TaskState.UNREACHABLE))
    source.view = replace(all_well(), pods={"etcd-0": lost})
    assert "client: none is ready; clients still get 10.0.0.1:2379\n" in run("status").stdout
    source.view = replace(all_well(), pods={"etcd-0": lost, "etcd-1": pod(1)})
    assert "client: 10.0.0.2:2379\n" in run("status").stdout


@pytest.mark.parametrize(
    ("backup", "told"),
    [
        (None, "none of etcd: svc.yml has no `backups` for its volumes"),
        ({}, "nightly: none yet; no test restore yet; svc.yml has no `verify` for it"),
        ({"verify_every": 3600}, "nightly: none yet; no test restore yet"),
    ],
)
def test_backups_says_what_svc_yml_lacks(run, source, backup, told):
    (spec,) = SERVICE.pods
    if backup is not None:
        nightly = BackupSpec("nightly", "archive", "restore", **backup)
        job = TaskSpec("backup-nightly", Goal.FINISH, "dump", 0.1, 32, backup=nightly)
        spec = replace(spec, tasks=(*spec.tasks, job))
    source.view = replace(all_well(), service=replace(SERVICE, pods=(spec,)))
    (section,) = (each for each in run("status").stdout.split("\n\n") if "Backups:" in each)
    assert " ".join(section.split()) == f"Backups: {told}"


def test_a_backup_in_a_client_may_have_the_data_of_other_pods(run, source):
    (spec,) = SERVICE.pods
    job = TaskSpec("backup-all", Goal.FINISH, "dump", 0.1, 32, backup=BackupSpec("all", "a", "b"))
    pods = (spec, type(spec)("client", 1, (job,)))
    source.view = replace(all_well(), service=replace(SERVICE, pods=pods))
    told = " ".join(run("status").stdout.split())
    assert "none runs in etcd: data there is saved only if a backup above reads it" in told


def test_connect_says_if_only_some_of_the_addresses_are_ready():
    endpoint = {"name": "db", "addresses": ["a:1", "b:1"], "count": 2, "ready": 1}
    assert status._endpoint(endpoint) == "db: a:1, b:1 (1 of them ready)"


def test_backups_names_the_setting_that_turns_them_on(run, source, monkeypatch):
    recipe = SimpleNamespace(yaml="{{#BACKUP_REPOSITORY}}\nbackups: {}\n{{/BACKUP_REPOSITORY}}")
    monkeypatch.setattr("holdfast.api.routes.status.recipe_of", lambda _: recipe)
    assert "`holdfast update start -o BACKUP_REPOSITORY=NAME`" in run("status").stdout
