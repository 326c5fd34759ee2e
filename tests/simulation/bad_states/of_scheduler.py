"""Bad states of the scheduler, its definition and plans, secrets and certificates."""

import datetime
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import pytest
import requests
from cryptography.hazmat.primitives import serialization

from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.api.auth.credentials_file import CredentialsFile
from holdfast.api.server.server import ApiServer
from holdfast.backup.records import keep_copies
from holdfast.core.conditions import summary
from holdfast.core.conditions.certificates import DAY
from holdfast.core.conditions.codes import ConditionCode
from holdfast.mesos.service_account import LoginFailed, ServiceAccount, parse_credential
from holdfast.secrets import authority
from holdfast.service.admission.commands import digest
from tests.simulation import neighbour
from tests.simulation.bad_states.stage import NAME, definition, soon
from tests.simulation.bad_states.state import OWN_COMMAND, Table
from tests.simulation.clock import START
from tests.simulation.parts.adoption import services as adoption_services
from tests.simulation.parts.adoption.faults import old_replaces
from tests.simulation.parts.adoption.old_schedulers import Marathon
from tests.simulation.parts.adoption.part import Adoption
from tests.simulation.parts.clones.faults import make_clone
from tests.simulation.parts.clones.part import Clones
from tests.unit.mesos.login_server import login_server

STATES = Table()

UPDATED = {"env": {"VERSION": "2"}}
ENDPOINT = {"pod": "db", "port": "client"}
ENCRYPTED = {"pod": {"count": 1}, "task": {"transport-encryption": [{"name": "n", "type": "TLS"}]}}


@STATES.row(ConditionCode.MESOS_DISCONNECTED, health=503)
def no_master_leads(stage):
    stage.install()
    stage.world.fail_over(120.0)
    return lambda: stage.wait(120.0)


@STATES.row(ConditionCode.MESOS_TOO_OLD)
def the_master_has_a_version_that_executors_crash(stage):
    def elect(version):
        stage.world.master.version = version
        stage.world.fail_over(5.0)

    stage.install()
    elect("1.7.0")
    return lambda: elect("1.7.1")


@STATES.row(ConditionCode.ZOOKEEPER_LOST)
def zookeeper_is_away(stage):
    """The notification is sent when ZooKeeper is back, because it is stored first."""
    stage.install()
    stage.world.records.away_until = stage.world.clock.now + 60.0
    return lambda: None


@STATES.row(ConditionCode.INTERNAL_ERROR)
def a_rule_has_a_bug(stage):
    stage.install()
    right = summary.of_cluster
    stage.patch.setattr(summary, "of_cluster", lambda view: view.pods["no such instance"])
    return lambda: stage.patch.setattr(summary, "of_cluster", right)


@STATES.row(ConditionCode.TASKS_UNCONFIRMED)
def an_agent_does_not_register_with_the_new_master(stage):
    stage.install()
    stage.agent().cut_off()
    stage.world.fail_over(1.0)
    stage.wait(60.0)
    return lambda: stage.agent().join(reset=True)


@STATES.row(ConditionCode.RECORDS_OUTDATED)
def zookeeper_is_restored_from_an_old_copy(stage):
    stage.install()
    raw, old = stage.world.records.raw, dict(stage.world.records.raw)
    stage.type("holdfast pod restart db-0")
    stage.until(lambda: not stage.codes())
    stage.scheduler.die()
    raw.clear()
    raw.update(old)


@STATES.row(ConditionCode.RECORDS_NOT_COPIED)
def the_repository_takes_no_records(stage):
    def copy(save):
        stops = iter((False, True))
        archive = SimpleNamespace(save=save, repositories=SimpleNamespace(records="archive"))
        once = SimpleNamespace(wait=lambda seconds: next(stops))
        keep_copies(archive, stage.scheduler.store.load, once, tell=stage.scheduler.monitor.copied)

    def refuse(records, witnesses):
        raise Failed("the disk of the repository is full", FailureCode.FULL)

    stage.install()
    stage.scheduler.monitor.copied()
    copy(refuse)
    return lambda: copy(lambda records, witnesses: None)


@STATES.row(ConditionCode.STANDBY_MISSING)
def the_standby_is_gone(stage):
    stage.install()
    stage.scheduler.monitor.standbys, stage.scheduler.waiting = 1, ()
    return lambda: setattr(stage.scheduler, "waiting", ("two.example:8080",))


@STATES.row(ConditionCode.NOTIFICATIONS_FAIL)
def a_receiver_of_notifications_is_down(stage):
    def mend():
        stage.audit_is_down = False
        soon(lambda: not stage.scheduler.monitor.vitals().failing_routes)

    stage.install()
    stage.audit_is_down = True
    stage.type("holdfast pod restart db-0")
    soon(lambda: stage.scheduler.monitor.vitals().failing_routes)
    return mend


def _write_token(stage, expires):
    file = stage.folder / "credentials.yml"
    file.write_text(f"tokens: {{ci: {{sha256: {'a' * 64}, role: operator, expires: {expires}}}}}")
    return file


def _with_token(stage, expires):
    stage.install(pod={"count": 1})
    stage.scheduler.monitor.credentials = CredentialsFile(_write_token(stage, expires))
    return lambda: _write_token(stage, "null")


@STATES.row(ConditionCode.TOKEN_EXPIRING)
def a_token_of_the_api_expires_in_three_days(stage):
    return _with_token(stage, datetime.datetime.fromtimestamp(START + 3 * DAY, datetime.UTC).date())


@STATES.row(ConditionCode.CREDENTIALS_INVALID)
def the_credentials_file_gets_a_date_that_does_not_exist(stage):
    mend = _with_token(stage, "null")
    _write_token(stage, "2099-02-30")
    return mend


@STATES.row(ConditionCode.LOGIN_FAILING, slow=True)
def the_login_server_gives_no_token(stage):
    stage.install(pod={"count": 1})
    with login_server() as login:
        login.fails = True
        account = ServiceAccount(parse_credential(login.credential()))
        stage.scheduler.monitor.account = account
        with pytest.raises(LoginFailed):
            account(requests.Request("GET", login.url).prepare())
    return stage.restart


@STATES.row(ConditionCode.QUARANTINED)
def a_volume_has_no_record(stage):
    stage.install()
    stage.patch.setattr(neighbour, "NEIGHBOUR", stage.world.master.framework_id)
    neighbour.neighbour(stage.world, 0)
    stage.restart()
    return lambda: stage.type("holdfast volumes destroy foreign-1", "foreign-1")


@STATES.row(ConditionCode.RESERVATION_DUPLICATED)
def a_machine_is_cloned(stage):
    stage.begin(definition(), 6, Clones())
    stage.until(lambda: stage.scheduler.view.deployed_config_id and not stage.codes())
    make_clone(stage.world, 0)

    def destroy():
        (id_,) = stage.scheduler.view.duplicates
        stage.type(f"holdfast volumes destroy {id_}", id_)

    return destroy


@STATES.row(ConditionCode.ADOPTION_TWIN)
def marathon_replaces_an_adopted_instance(stage):
    old = Marathon()
    stage.begin(adoption_services.definition(old), 4, Adoption(old))
    stage.wait(10.0)
    stage.world.adoption.start()
    stage.until(lambda: any("adopt finish" in each.command for each in stage.conditions()))
    old_replaces(stage.world, 0)

    def delete_the_app_and_finish():
        old.tear_down()
        stage.until(lambda: ConditionCode.ADOPTION_TWIN not in stage.codes())
        stage.type("holdfast adopt finish --confirm sim")

    return delete_the_app_and_finish


@STATES.row(ConditionCode.DEFINITION_REFUSED, health=500)
def svc_yml_has_fewer_instances(stage):
    stage.install()
    stage.update(pod={"count": 2})
    return stage.update


@STATES.row(ConditionCode.UPDATE_UNDONE)
def a_changed_svc_yml_lacks_an_earlier_update(stage):
    stage.install()
    stage.world.order_update(definition(endpoints={"all": ENDPOINT}))
    stage.wait(10.0)
    stage.update(pod={"min-ready-secs": 7})
    return lambda: stage.world.order_update(definition(endpoints={"all": ENDPOINT}))


@STATES.row(ConditionCode.COMMAND_NOT_ALLOWED)
def a_scheduler_lacks_the_permission_for_a_command(stage):
    def restart_with(*commands):
        stage.allowed = frozenset(map(digest, commands))
        stage.restart()

    stage.allowed = frozenset({digest("true")})
    stage.install()
    stage.world.order_update(definition(endpoints={"all": {**ENDPOINT, "on-change": "true"}}))
    stage.wait(10.0)
    restart_with()
    return lambda: restart_with("true")


@STATES.row(ConditionCode.NAME_CLASH)
def an_endpoint_has_the_name_of_a_task(stage):
    """An earlier release has accepted that."""
    spec = definition(endpoints={"all": ENDPOINT})
    clashing = tuple(replace(each, name="db-0-server") for each in spec.endpoints)
    stage.begin(replace(spec, endpoints=clashing))
    stage.wait(30.0)
    return stage.update


@STATES.row(ConditionCode.PLAN_WAITING)
def an_update_meets_a_paused_plan(stage):
    stage.install()
    stage.type("holdfast plan pause deploy")
    stage.update(task=UPDATED)
    return OWN_COMMAND


@STATES.row(ConditionCode.PLAN_WAITING)
def a_canary_is_forgotten(stage):
    phases = {"db": {"pod": "db", "strategy": "serial-canary"}}
    plans = {"deploy": {"phases": {"db": {"pod": "db"}}}, "update": {"phases": phases}}
    stage.install(pod={"count": 1}, plans=plans)
    stage.update(pod={"count": 1}, plans=plans, task=UPDATED)
    return OWN_COMMAND


@STATES.row(ConditionCode.STEP_SKIPPED)
def an_update_is_marked_as_complete_and_never_done(stage):
    stage.install(pod={"count": 1})
    stage.type("holdfast plan pause deploy")
    stage.update(pod={"count": 1}, task=UPDATED)
    stage.type("holdfast plan force deploy db")
    stage.type("holdfast plan resume deploy")
    return OWN_COMMAND


def with_job(plan, command, **pod):
    """Return the keys of a service whose `plan` runs a task with that command."""

    def running(task):
        return {"phases": {"db": {"pod": "db", "steps": [{"default": [[task]]}]}}}

    job = {"goal": "FINISH", "cmd": command, "cpus": 0.1, "memory": 32, "essential": False}
    plans = {"deploy": running("server"), plan: running("job")}
    return {"pod": pod, "tasks": {"job": job}, "plans": plans}


def with_triggers(triggers, command="finish", **pod):
    """Return the keys of a service whose plan `job` starts by itself."""
    keys = with_job("job", command, **pod)
    keys["plans"]["job"] |= triggers
    return keys


@STATES.row(ConditionCode.PLAN_LATE)
def a_repair_takes_longer_than_its_schedule_allows(stage):
    stage.install(**with_triggers({"schedule": "* * * * *", "late-after": "2m"}, "run", count=1))
    stage.wait(120.0)
    return lambda: stage.update(**with_triggers({"schedule": "@yearly"}, count=1))


@STATES.row(ConditionCode.PLAN_SUSPENDED)
def a_schedule_is_left_paused(stage):
    stage.install(**with_triggers({"schedule": "@yearly"}, count=1))
    stage.type("holdfast plan pause job")
    return OWN_COMMAND


@STATES.row(ConditionCode.PLAN_TIMED_OUT)
def the_task_for_users_hangs(stage):
    triggers = {"after-change": ["job"], "timeout": "1m"}
    stage.install(**with_triggers(triggers, "run", count=1))
    return lambda: stage.update(**with_triggers(triggers, count=1))


@STATES.row(ConditionCode.PLAN_STUCK, slow=True)
def a_repair_never_ends(stage):
    stage.install(**with_job("repair", "run", count=1))
    stage.type("holdfast plan start repair")
    stage.wait(3600.0)
    return lambda: stage.type("holdfast plan stop repair")


@STATES.row(ConditionCode.PLAN_DELAYED, task_fails=True, slow=True)
def the_last_step_of_an_instance_fails(stage):
    leaves = {"allow-decommission": True}
    stage.install(**with_job("decommission", "needs PEER", **leaves))
    stage.update(**with_job("decommission", "needs PEER", count=2, **leaves))
    stage.wait(180.0)


@STATES.row(ConditionCode.RECOVERY_PAUSED)
def recovery_is_left_paused(stage):
    stage.install()
    stage.type("holdfast plan pause recovery")
    return OWN_COMMAND


@STATES.row(ConditionCode.RUNTIME_MISSING)
def a_start_names_a_runtime_that_the_scheduler_lacks(stage):
    stage.install()
    running = stage.scheduler.view.pods["db-0"].tasks[0].id
    stage.update(pod={"runtimes": ["db-2.0"]})

    def mend():
        task = stage.scheduler.view.pods["db-0"].tasks[0]
        assert (task.id, task.running) == (running, True)
        stage.update()

    return mend


@STATES.row(ConditionCode.SECRET_MISSING)
def the_file_of_a_secret_is_deleted(stage):
    file = stage.folder / "password"
    file.write_text("the password")
    stage.install(pod={"secrets": {"p": {"secret": "password", "env-key": "PASSWORD"}}})
    file.unlink()
    return lambda: file.write_text("the password")


@cache
def _authority():
    return authority.create(NAME, datetime.datetime.now(datetime.UTC))


def _days_before_the_authority_ends(stage, days):
    stage.authority = _authority()
    stage.ahead = stage.authority.signer.ends - days * DAY - START


@STATES.row(ConditionCode.CERTIFICATE_EXPIRING, slow=True)
def a_task_has_run_for_as_long_as_its_certificate_lasts(stage):
    _days_before_the_authority_ends(stage, 3600)
    stage.install(**ENCRYPTED)
    stage.ahead += authority.VALIDITY.total_seconds() - 20 * DAY
    stage.restart()
    return OWN_COMMAND


@STATES.row(ConditionCode.AUTHORITY_EXPIRING, slow=True)
def the_authority_is_ten_years_old(stage):
    _days_before_the_authority_ends(stage, 100)
    stage.install(**ENCRYPTED)
    _days_before_the_authority_ends(stage, 80)
    stage.restart()


@STATES.row(ConditionCode.API_CERTIFICATE_EXPIRING, slow=True)
def the_certificate_of_the_api_ends_soon(stage):
    _days_before_the_authority_ends(stage, 20)
    stage.install()
    certificate, key = stage.folder / "api.pem", stage.folder / "api.key"
    certificate.write_bytes(authority.to_pem(stage.authority.chain[0]))
    pem, plain = serialization.Encoding.PEM, serialization.NoEncryption()
    key.write_bytes(
        stage.authority.key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain)
    )
    server = stage.scheduler.monitor.server = ApiServer(_no_app, "127.0.0.1", 0, (certificate, key))
    server.start()
    server.stop()
    return stage.restart


async def _no_app(scope, receive, send):
    """Nobody connects."""
