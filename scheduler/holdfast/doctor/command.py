"""The command `holdfast doctor`. Its options and variables are those of the scheduler."""

import json
import os
import signal
from pathlib import Path
from typing import Any

import click
import structlog

from holdfast.api.server.server import AddressError, ApiServer
from holdfast.daemon import credentials_dir
from holdfast.daemon.command import SchedulerCommand, taken
from holdfast.daemon.command import main as scheduler
from holdfast.daemon.exposed import close_memory, refuse_password
from holdfast.doctor import permissions
from holdfast.doctor.framework import NAME, Framework
from holdfast.doctor.report import ABILITIES, Report
from holdfast.doctor.survey import CONNECT_SECONDS, survey
from holdfast.doctor.task import Probes
from holdfast.inputs.arguments import Amount
from holdfast.inputs.problems import InputError
from holdfast.inputs.units import SECONDS
from holdfast.mesos.calls import framework_info
from holdfast.mesos.detector import detector_for
from holdfast.mesos.leader import MasterAddressError
from holdfast.mesos.settings import MesosSettings, MesosSettingsError
from holdfast.netloc import netloc
from holdfast.runtimes.folder import read_runtimes
from holdfast.service.service_section import DEFAULT_USER
from holdfast.state.zookeeper import service_root
from holdfast.zookeeper.client import ZkAddressError, parse_zk_address
from holdfast.zookeeper.settings import ZkSettings, ZkSettingsError

_OF_THE_SCHEDULER = {
    *("master", "master_ca", "principal_secret_file", "service_account_file", "agent_auth_file"),
    *("host", "api_tls_cert", "api_tls_key", "runtimes"),
}
_BAD_OPTIONS = (
    *(AddressError, InputError, MasterAddressError),
    *(MesosSettingsError, ZkAddressError, ZkSettingsError),
)


@click.command(cls=SchedulerCommand, context_settings=scheduler.context_settings)
@click.option(
    "--zookeeper",
    envvar=["HOLDFAST_ZOOKEEPER", "FRAMEWORK_ZOOKEEPER"],
    required=True,
    callback=refuse_password,
    help="host:port,.../path of the records. On DC/OS: master.mesos:2181.",
)
@click.option("--name", default="holdfast", show_default=True, help="Name of the coming service.")
@click.option("--role", help="Its role; default: NAME-role.")
@click.option("--principal", envvar="FRAMEWORK_PRINCIPAL", help="Default: NAME-principal.")
@click.option(
    "--user",
    envvar="FRAMEWORK_USER",
    allow_from_autoenv=False,
    default=DEFAULT_USER,
    show_default=True,
    help="The user of its tasks.",
)
@click.option(
    "--require",
    type=click.Choice(ABILITIES[1:]),
    multiple=True,
    help="Fail unless each agent can do this, too; may be repeated.",
)
@click.option(
    "--timeout",
    type=Amount(SECONDS),
    default=60.0,
    help="Give up on the remaining agents after so long without progress; default: 60 s.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option(
    "--credentials-dir",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    is_eager=True,
    expose_value=False,
    callback=credentials_dir.use,
    help="The scheduler's folder with files for the options here.",
)
@ZkSettings.options
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    envvar="PORT_API",
    default=0,
    help="The port at which agents must reach this machine; default: any free one.",
)
def doctor(require: tuple[str, ...], as_json: bool, **given: Any) -> None:
    """Check a cluster before its first service.

    Run it where the scheduler will run, with the scheduler's options. It starts a short task on
    each agent, and reserves and stores nothing.

    Exit codes: 0 ready, 1 interrupted, 2 wrong usage, 6 not ready, 11 ready with warnings, 13 not
    all could be checked.
    """
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())  # the report says it all
    close_memory()
    report = Report(("run", *require))
    try:
        _examine(report, **given)
    except _BAD_OPTIONS as error:
        raise click.UsageError(str(error)) from error
    click.echo(json.dumps(report.as_json(), indent=2) if as_json else "\n".join(report.lines()))
    raise SystemExit(report.exit_code)


doctor.params += [each for each in scheduler.params if each.name in _OF_THE_SCHEDULER]


def _examine(report: Report, name: str, host: str, timeout: float, **given: Any) -> None:
    principal = given["principal"] or f"{name}-principal"
    role = given["role"] or f"{name.strip('/').replace('/', '__')}-role"
    mesos, zk = taken(MesosSettings, given | {"ignore_framework": ()}), taken(ZkSettings, given)
    access, agent_access = mesos.access(principal, os.environ), mesos.agent_access(os.environ)
    records = parse_zk_address(given["zookeeper"])
    root, auth = service_root(name, records.path), zk.auth() or records.auth
    login = f"{records.auth}@" if records.auth else ""
    detector = detector_for(given["master"] or f"zk://{login}{records.hosts}/mesos", access)
    tls = given["api_tls_cert"], given["api_tls_key"]
    if any(tls) and not all(tls):
        raise click.UsageError("--api-tls-cert and --api-tls-key must be set together")
    probes = Probes(read_runtimes(given["runtimes"]))
    server = ApiServer(probes.app, host, given["port"], tls if all(tls) else None)
    server.start()
    try:
        probes.url = f"{'https' if all(tls) else 'http'}://{netloc(host, server.port)}"
        report.cluster["zookeeper"] = permissions.of_zookeeper(
            records.hosts, root, auth, zk.tls(), min(timeout, CONNECT_SECONDS)
        )
        info = framework_info(NAME, roles=[role], user=given["user"], principal=principal)
        framework = Framework(info, detector, access, probes)

        def interrupt(number: int, _frame: object) -> None:
            signal.signal(number, signal.SIG_DFL)
            framework.interrupted = True
            click.echo("Waiting for the tasks to delete their files.", err=True)

        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, interrupt)
        survey(report, framework, access, agent_access, timeout)
    finally:
        server.stop()
    if framework.interrupted:
        raise click.Abort
