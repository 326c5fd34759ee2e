"""`holdfast-scheduler`: the command that runs a scheduler."""

import os
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import fields, replace
from functools import partial
from pathlib import Path
from typing import Any

import click
import structlog

from holdfast import __version__, local_clusters
from holdfast.api.auth.credentials_file import BadCredentials
from holdfast.api.auth.settings import ApiSettings
from holdfast.api.server.server import ApiServer
from holdfast.backup.repositories import BadRepositories, Repositories, read_repositories
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.records.load import predecode_record
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon import credentials_dir
from holdfast.daemon.exposed import close_memory, refuse_password, warnings
from holdfast.daemon.leader import Leader
from holdfast.daemon.leading import lead
from holdfast.daemon.options import MarathonUrl, Options, multi_options
from holdfast.daemon.own_definition import OwnDefinition
from holdfast.daemon.refused_inputs import (
    RefusedInputs,
    has_many_services,
    peeking,
    readable_variables,
    stored_definition,
)
from holdfast.daemon.settings import BadSettings, Settings, ignored, read_settings
from holdfast.daemon.standby import Prepared
from holdfast.daemon.start_folders import with_judged_folders
from holdfast.daemon.start_images import for_update
from holdfast.daemon.start_runtimes import require_runtimes_of
from holdfast.daemon.starting import StandbyLines, announced
from holdfast.daemon.upgrading import UpgradingStore, roll_back
from holdfast.daemon.vitals import Monitor
from holdfast.engine.exit import (
    EXIT_BAD_INPUT,
    EXIT_LEADERSHIP_LOST,
    EXIT_RECORDS,
    EXIT_UNINSTALLING,
    Ending,
    Fatal,
)
from holdfast.images.agents import ask_agents
from holdfast.images.checker import ImageChecker
from holdfast.inputs.arguments import Amount, given_twice
from holdfast.inputs.env_file import read_env_file
from holdfast.inputs.pem import check_pem
from holdfast.inputs.problems import InputError, Problem
from holdfast.inputs.spelling import means_off
from holdfast.inputs.units import SECONDS
from holdfast.logs import log_to_stderr
from holdfast.mesos.detector import detector_for
from holdfast.mesos.leader import MasterAddressError
from holdfast.mesos.service_account import ServiceAccount
from holdfast.mesos.settings import MesosSettings, MesosSettingsError
from holdfast.netloc import netloc
from holdfast.notify.routes import BadRoutes
from holdfast.notify.sender import Sender
from holdfast.notify.targets import open_routes
from holdfast.ready_made import SvcYml
from holdfast.runtimes.folder import NO_RUNTIMES, RuntimeFolder, read_runtimes
from holdfast.secrets.settings import SecretSettings, SettingsError
from holdfast.secrets.store import SecretStore
from holdfast.service.hosted import Hosted
from holdfast.service.identity import Identity, identity_in
from holdfast.service.load import open_file
from holdfast.service.model import ServiceSpec
from holdfast.service.policy.model import NO_POLICY, SitePolicy
from holdfast.service.policy.read import BadPolicy, read_policy
from holdfast.service.problems import ServiceError
from holdfast.service.redact import rendered, without_login
from holdfast.service.runtimes import runtime_variables
from holdfast.service.service_name import why_no_service_name
from holdfast.service.service_section import DEFAULT_USER, DEFAULT_ZOOKEEPER
from holdfast.state.process_lock import ProcessLock, lock_folder
from holdfast.state.store import LeadershipLost, StoreError, Uninstalled
from holdfast.state.zookeeper import ZooKeeperStore, service_root
from holdfast.storage.catalog import Catalog
from holdfast.storage.classes import BadClasses
from holdfast.zookeeper.client import ZkAddress, ZkAddressError, new_client, parse_zk_address
from holdfast.zookeeper.settings import OPEN_RECORDS, ZkSettings, ZkSettingsError

log = structlog.get_logger("holdfast")


ANY_ADDRESS = ("0.0.0.0", "::")

FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


class SchedulerCommand(click.Command):
    """Finds the credentials of a playground by itself."""

    def parse_args(self, context: click.Context, arguments: list[str]) -> list[str]:
        os.environ.update(local_clusters.missing(arguments, os.environ))
        return super().parse_args(context, arguments)


@click.command(
    cls=SchedulerCommand,
    context_settings={"help_option_names": ["-h", "--help"], "auto_envvar_prefix": "HOLDFAST"},
)
@click.argument("svc_yml", required=False, type=SvcYml())
@credentials_dir.option
@multi_options
@click.option(
    "--master",
    callback=refuse_password,
    help="The Mesos master: zk://host:port/mesos or host:port. Default: /mesos in ZooKeeper.",
)
@click.option(
    "--zookeeper",
    callback=refuse_password,
    help="ZooKeeper for the scheduler state: host:port,.../path. Default: scheduler.zookeeper.",
)
@click.option(
    "--host",
    default="127.0.0.1",
    callback=lambda _context, _parameter, host: host.strip("[]"),
    help="IP address or host name of the API. Agents fetch the executor from it.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    envvar="PORT_API",
    default=8080,
    help="Port of the API.",
)
@click.option(
    "--session-timeout",
    type=Amount(SECONDS),
    default=10.0,
    help="ZooKeeper session timeout, after which a standby replaces a failed scheduler.",
)
@click.option(
    "--standbys",
    type=click.IntRange(0),
    default=0,
    help="Warn if fewer standby schedulers than this wait to take over.",
)
@click.option(
    "--supervised",
    is_flag=True,
    help="A supervisor restarts this scheduler, so a drill may end it. Implied under Marathon.",
)
@click.option(
    "--playground",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    envvar="HOLDFAST_DRILL_PLAYGROUND",
    allow_from_autoenv=False,
    help="The cluster is this playground, so drills may cut its power and kill its servers.",
)
@click.option(
    "--task-user",
    metavar="USER",
    multiple=True,
    help="Run tasks as this user alone; may be repeated. Default: any, or --user unless root.",
)
@ApiSettings.options
@MesosSettings.options
@ZkSettings.options
@SecretSettings.options
@click.option(
    "--env-file",
    type=FILE,
    help="More variables for SVC_YML, a NAME=VALUE a line; they win over the environment's.",
)
@click.option("--notify", type=FILE, help="Routes of notifications: mail, chat, tickets, webhooks.")
@click.option(
    "--rebuild",
    metavar="NAME",
    help="Rebuild the lost scheduler state of the service or framework NAME from Mesos.",
)
@click.option(
    "--rebuild-lost",
    metavar="POD",
    multiple=True,
    help="With --rebuild: this instance is lost for good, and starts with EMPTY volumes.",
)
@click.option(
    "--rebuild-use",
    metavar="VOLUME",
    multiple=True,
    help="With --rebuild: its instance continues with this volume, where Mesos does not tell.",
)
@click.option(
    "--rebuild-services",
    metavar="FOLDER",
    type=click.Path(path_type=Path),
    help="With --rebuild and --multi: has a folder for each service, with svc.yml and service.env.",
)
@click.option("--backup-repositories", type=FILE, help="Where the backups of svc.yml go.")
@click.option(
    "--runtimes",
    metavar="FOLDER",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Serve Python, rsync and servers from this folder, so that agents need none installed.",
)
@click.option("--storage", type=FILE, help="The storage classes for replicated volumes.")
@click.option(
    "--policy",
    type=click.Path(path_type=Path, readable=False),
    help="Guardrails: classes of data, limits, allowed hosts. Read again when it changes.",
)
@click.option(
    "--restore-records",
    metavar="latest|ID",
    help="If the scheduler state is lost, restore its latest backup, or the backup ID.",
)
@click.option(
    "--from-backup",
    metavar="SERVICE/ID",
    help="The first start begins with this backup of another service; ID: of this one, if lost.",
)
@click.option(
    "--from-time",
    metavar="TIME",
    help="With --from-backup: return to this time after the backup, in ISO 8601, or `latest`.",
)
@click.option(
    "--adopt",
    is_flag=True,
    help="At the first start or a rebuild, missing instances wait for `holdfast adopt start`.",
)
@click.option(
    "--marathon-url",
    type=MarathonUrl(),
    multiple=True,
    help="An adoption may log in to the Marathon at exactly this URL; may be repeated.",
)
@click.option(
    "--roll-back",
    is_flag=True,
    help="Convert the records back for the release before the last upgrade, and exit.",
)
@click.version_option(__version__, prog_name="holdfast-scheduler", allow_from_autoenv=False)
def main(**given: Any) -> None:
    """Run the scheduler of the service in SVC_YML, rendered with this environment.

    The first start installs the service. `holdfast update start` changes it, and so does a start
    with a changed SVC_YML; any other start goes on with what is stored.

    With --multi instead, run that of a framework to which services are added while it runs.

    Each option can be given as a variable: HOLDFAST_API_CREDENTIALS for --api-credentials.

    Stopping it, in whatever way, leaves the service's tasks running. With SDK_UNINSTALL in the
    environment it uninstalls the service instead, its data included, for good.
    """
    log_to_stderr()
    log.info("the Holdfast scheduler starts", version=__version__)
    close_memory()
    unused = credentials_dir.unused(click.get_current_context())
    for warning in (*unused, *given_twice(main, sys.argv[1:]), *warnings(given, os.environ)):
        log.warning(warning)
    try:
        api, secrets = taken(ApiSettings, given), taken(SecretSettings, given)
        mesos, zk = taken(MesosSettings, given), taken(ZkSettings, given)
        refused, uninstall = RefusedInputs(), False
        with refused.collecting():
            uninstall = _uninstalls(os.environ.get("SDK_UNINSTALL"))
        options = Options(
            api=api, mesos=mesos, zk=zk, secrets=secrets, **given, uninstall=uninstall
        )
        _run(options, refused)
    except Fatal as fatal:
        click.echo(f"Error: {fatal}", err=True)
        raise SystemExit(fatal.code) from None


def _uninstalls(value: str | None) -> bool:
    """dcos-commons takes any value for yes. One that says no must not destroy data."""
    if value is not None and means_off(value):
        raise Fatal(
            f"SDK_UNINSTALL is {value!r}, which is ambiguous. Nothing was changed, and tasks keep"
            " running. To run the service, remove the variable. To uninstall it and DESTROY its"
            " data, set SDK_UNINSTALL=true",
            EXIT_BAD_INPUT,
        )
    return value is not None


def taken[S: (ApiSettings, MesosSettings, SecretSettings, ZkSettings)](
    settings: type[S], given: dict[str, Any]
) -> S:
    """Return the settings that are among the options, and remove them there."""
    return settings(**{field.name: given.pop(field.name) for field in fields(settings)})


def _run(options: Options, refused: RefusedInputs) -> None:
    runtimes = NO_RUNTIMES
    with refused.collecting():
        runtimes = _runtimes(options.runtimes)
    environment, zk_login = without_login(
        {**_environment(options.env_file, refused), **runtime_variables(runtimes.digests)}
    )
    has_lost_variables = bool(refused)
    rendered.add(environment)
    settings = _settings(environment, refused)
    if (options.svc_yml is None) == (options.multi is None):
        found = "neither" if options.multi is None else "both"
        raise refused.fatal(f"expected either SVC_YML or --multi NAME, found {found}")
    storage = Catalog(None, many=options.multi is not None)
    with refused.collecting():
        storage = _storage(options)
    own = None
    if options.svc_yml is not None:
        with refused.collecting():
            own = OwnDefinition(options.svc_yml, environment, settings, _warn)
            _check_own(options, storage, own.service)
    service = own.service if own else None
    identity = _identity(options, environment, service)
    if has_lost_variables and options.multi is None:  # the name may depend on one of them
        identity = identity._replace(is_sure=False)
    policy = _check_policy(options.policy)
    sender = repositories = None
    with refused.collecting():
        sender = _sender(options.notify, identity.name)
    with refused.collecting():
        repositories = _repositories(options.backup_repositories, runtimes)
    try:
        zk_auth, zk_tls = options.zk.auth(), options.zk.tls()
        agent_access = options.mesos.agent_access(os.environ)
        credentials = options.api.credentials()
        for file in options.api.tls or ():
            check_pem(file)
    except (BadCredentials, InputError, MesosSettingsError, ZkSettingsError) as error:
        raise refused.fatal(str(error)) from error
    address = netloc(options.host, options.port)
    scheduler = f"Marathon app {settings.app}" if settings.app else address
    if refused:
        own = None
        service = _stored_instead(options, settings, identity, scheduler, zk_login, refused)
    framework = replace(_framework(options, settings, service), runtimes=tuple(runtimes.digests))
    try:
        access = options.mesos.access(framework.principal, os.environ)
    except (InputError, MesosSettingsError) as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error
    ending = Ending()
    ending.install_signal_handlers()
    usual = _zookeeper(framework.zookeeper)
    records = _zookeeper(options.zookeeper or framework.zookeeper)
    zk_login = zk_login or (records.auth if records.hosts == usual.hosts else None)
    try:
        at = f"{zk_login}@{usual.hosts}" if zk_login else usual.hosts
        detector = detector_for(options.master or f"zk://{at}/mesos", access)
    except MasterAddressError as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error
    if not (zk_auth := zk_auth or records.auth or zk_login):
        log.warning(OPEN_RECORDS)
    if options.host in ANY_ADDRESS:
        log.warning(
            f"--host {options.host}: agents on other machines cannot fetch the executor from "
            "this address. Set --host to an address of this machine that they can reach"
        )
    if options.api.tls:
        log.warning(
            "The API uses TLS: the machine of each agent must trust the authority of its "
            "certificate. If not, the agent cannot fetch the executor, and its next task fails"
        )
    lock = _process_lock(f"{records.hosts}{service_root(framework.name, records.path)}")
    store = ZooKeeperStore(
        records.hosts,
        framework.name,
        address=address,
        path=records.path,
        on_lost=lambda reason: ending(Fatal(reason, EXIT_LEADERSHIP_LOST)),
        session_timeout=options.session_timeout,
        auth=zk_auth,
        tls=zk_tls,
        lock=lock,
        prepare=predecode_record,
    )
    account = access.account if isinstance(access.account, ServiceAccount) else None
    monitor = Monitor(
        store,
        sender,
        credentials=credentials,
        account=account,
        standbys=options.standbys,
        refused=refused,
    )
    secrets = SecretStore(options.secrets.secrets_dir, os.environ, many=service is None)
    prepared = Prepared(
        framework,
        service is None,
        access,
        agent_access,
        credentials,
        monitor.vitals,
        partial(_given, options, settings, storage),
        (options.host, options.port, bool(options.api.tls)),
        (options.host, *options.api.api_name),
        repositories,
        own.variables if own else {},
        partial(_check, options, storage) if service else storage.check,
        ImageChecker(
            ending.stop,
            partial(ask_agents, detector, access, agent_access),
            None if options.secrets.secret_references else secrets,
        ),
        runtimes,
        options.mesos.ignore_framework,
        # The login goes to no other ZooKeeper that an operator names.
        lambda hosts: (
            new_client(hosts, auth=zk_auth, tls=zk_tls)
            if hosts == records.hosts
            else new_client(hosts)
        ),
        options.marathon_url,
    )

    def check_update(start: SchedulerStart) -> SchedulerStart:
        require_runtimes_of(start, store.peek, framework.runtimes)
        start = with_judged_folders(start, store.peek, prepared.backup_store.lister.find, policy)
        return for_update(start, store.peek, prepared.images, policy)

    server = ApiServer(prepared.app, options.host, options.port, options.api.tls)
    monitor.server, monitor.announcer = server, prepared.announcer
    try:
        if options.roll_back:
            store.start(ending.stop, _tell)
            roll_back(store, ending.stop)  # it fails if a signal has ended the wait
        elif store.start(ending.stop, _tell) and store.elect(
            ending.stop,
            StandbyLines(
                store.peek, _announce(options, own, scheduler, store, check_update, refused), _tell
            ),
            prepared.app.build,
        ):
            if lock is not None:
                lock.sweep()
            leader = Leader(
                options,
                settings,
                framework,
                scheduler,
                own,
                store,
                UpgradingStore(store),
                detector,
                access,
                agent_access,
                ending,
                prepared,
                server,
                sender,
                monitor,
                storage,
                refused,
            )
            lead(leader)
    except Uninstalled as error:
        ending(Fatal(str(error), EXIT_UNINSTALLING))
    except LeadershipLost as error:
        ending(Fatal(str(error), EXIT_LEADERSHIP_LOST))
    except StoreError as error:
        if not ending.stop.is_set():
            raise Fatal(str(error), EXIT_RECORDS) from error
    finally:
        store.close()
    if ending.fatal:
        raise ending.fatal


def _process_lock(group: str) -> ProcessLock | None:
    """Return a lock that this process holds until the command ends."""
    try:
        lock = ProcessLock(lock_folder(os.environ), group)
    except OSError as error:
        log.warning(
            f"This scheduler cannot lock a file: {error}. If it crashes, the next one on this"
            " machine waits for its ZooKeeper session. Set TMPDIR to a folder that it may write"
        )
        return None
    click.get_current_context().call_on_close(lock.close)
    return lock


def _identity(
    options: Options, environment: Mapping[str, str], service: ServiceSpec | None
) -> Identity:
    """Return the name of the framework, and the ZooKeeper that its svc.yml names."""
    if options.svc_yml is None:
        return Identity(options.multi or "", "", is_sure=True)
    if service is not None:
        named = "" if service.zookeeper == DEFAULT_ZOOKEEPER else service.zookeeper
        return Identity(service.name, named, is_sure=True)
    if options.svc_yml.is_file():  # a pipe can be read only once
        with suppress(ServiceError):  # it is among the refusals
            return identity_in(open_file(options.svc_yml)[0], environment)
    return Identity("", "", is_sure=False)


def _stored_instead(
    options: Options,
    settings: Settings,
    identity: Identity,
    scheduler: str,
    zk_login: str | None,
    refused: RefusedInputs,
) -> ServiceSpec | None:
    """Return the stored definition; None for many services. Raises Fatal if nothing is stored."""
    # Only under Marathon is the default address likely to be meant.
    usual = settings.zookeeper or identity.zookeeper or (DEFAULT_ZOOKEEPER if settings.app else "")
    if not (options.zookeeper or usual) or not identity.name or why_no_service_name(identity.name):
        raise refused.fatal()
    try:
        records = parse_zk_address(options.zookeeper or usual)
    except ZkAddressError as error:
        raise refused.fatal(str(error)) from error
    store = ZooKeeperStore(
        records.hosts,
        identity.name,
        address=netloc(options.host, options.port),
        path=records.path,
        session_timeout=options.session_timeout,
        auth=options.zk.auth() or records.auth or zk_login,
        tls=options.zk.tls(),
    )
    with peeking(store, refused) as peek:
        if options.multi is not None and has_many_services(peek):
            return None
        service = stored_definition(peek, identity.name, scheduler, identity.is_sure)
    if service is None or options.multi is not None:
        raise refused.fatal()
    _check_secrets(options, service)
    return service


def _framework(options: Options, settings: Settings, service: ServiceSpec | None) -> Framework:
    """Return the framework of the service, or the one that `--multi` names."""
    if service is not None:
        try:
            return framework_of(service, options.task_user)
        except ServiceError as error:
            raise Fatal(str(error), EXIT_BAD_INPUT) from error
    assert options.multi is not None
    principal = options.principal or f"{options.multi}-principal"
    zookeeper = str(_zookeeper(options.zookeeper or settings.zookeeper or DEFAULT_ZOOKEEPER))
    users = options.task_user or (() if options.user == DEFAULT_USER else (options.user,))
    return Framework(
        options.multi,
        options.user,
        principal,
        zookeeper,
        region=settings.region,
        task_users=users,
    )


def _zookeeper(address: str) -> ZkAddress:
    try:
        return parse_zk_address(address)
    except ZkAddressError as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error


def _environment(env_file: Path | None, refused: RefusedInputs) -> Mapping[str, str]:
    if env_file is None:
        return os.environ
    try:
        return {**os.environ, **read_env_file(env_file, _warn)}
    except InputError as error:
        if (readable := readable_variables(env_file)) is None:
            raise refused.fatal(str(error)) from error
        refused.add(str(error))
        return {**os.environ, **readable}


def _runtimes(folder: Path | None) -> RuntimeFolder:
    try:
        return read_runtimes(folder)
    except InputError as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error


def _settings(environment: Mapping[str, str], refused: RefusedInputs) -> Settings:
    for name, why in ignored(environment).items():
        log.warning(f"{name} is set but has no effect: {why}")
    try:
        return read_settings(environment)
    except BadSettings as error:
        listed = "".join(f"\n  {problem}" for problem in error.problems)
        text = f"the scheduler's environment is invalid; nothing was changed:{listed}"
        if error.usable is None:
            raise refused.fatal(text) from error
        refused.add(text)
        return error.usable


def _check_own(options: Options, storage: Catalog, service: ServiceSpec) -> None:
    """Raise Fatal if this scheduler lacks something that the service of its svc.yml needs."""
    _check_secrets(options, service)
    try:
        framework_of(service, options.task_user)
        if not options.roll_back:
            storage.check(service, str(options.svc_yml))
    except ServiceError as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error


def _check_secrets(options: Options, service: ServiceSpec) -> None:
    try:
        options.secrets.check(service, os.environ)
    except SettingsError as error:
        raise Fatal(f"{options.svc_yml}: {error}", EXIT_BAD_INPUT) from error


def _announce(
    options: Options,
    own: OwnDefinition | None,
    scheduler: str,
    store: ZooKeeperStore,
    check_update: Callable[[SchedulerStart], SchedulerStart],
    refused: RefusedInputs,
) -> SchedulerStart | None:
    """Return this scheduler's start, and let the leader hear of it unless it orders no update."""
    if own is not None:
        with refused.collecting():
            start = own.early_start(scheduler, store.peek)
            if start is not None:
                _check_secrets(options, start.definition)
                if not options.uninstall:
                    store.announce(announced(check_update(start)))
            return start
    refused.log()
    return None


def _sender(path: Path | None, framework: str) -> Sender | None:
    """Return the sender of notifications. Its settings are checked before anything else starts."""
    if path is None:
        return None
    try:
        sender = Sender(*open_routes(path, framework))
    except BadRoutes as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error
    for warning in warnings({str(file): file for file in sender.routes.files}, {}):
        log.warning(warning)
    for warning in sender.routes.warnings():
        log.warning(warning)
    return sender


def _repositories(path: Path | None, runtimes: RuntimeFolder) -> Repositories | None:
    if path is None:
        return None
    try:
        repositories = read_repositories(path, runtimes.restic)
    except BadRepositories as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error
    for problem in repositories.warnings:
        _warn(problem)
    env_files = {str(each.env_file): each.env_file for each in repositories.repositories}
    for warning in warnings(env_files, {}):
        log.warning(warning)
    return repositories


def _storage(options: Options) -> Catalog:
    try:
        catalog = Catalog(options.storage, many=options.multi is not None)
    except BadClasses as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error
    for problem in catalog.warnings:
        _warn(problem)
    for warning in warnings({name: each.keyring for name, each in catalog.classes.items()}, {}):
        log.warning(warning)
    return catalog


def _check_policy(path: Path | None) -> SitePolicy:
    """A bad file must not keep a standby from taking over: the records may have the former one."""
    try:
        if path is not None:
            return read_policy(path)[0]
    except BadPolicy as error:
        log.warning(f"{error}\nThis scheduler leads only if the records have a former policy")
    return NO_POLICY


def _warn(problem: Problem) -> None:
    log.warning(str(problem))


def _given(options: Options, settings: Settings, storage: Catalog, hosted: Hosted) -> ServiceSpec:
    """Read a definition as at the start of the scheduler. It is a `definition_bodies.Read`."""
    service = settings.applied_to(hosted.read(_warn))
    _check(options, storage, service)
    return service


def _check(options: Options, storage: Catalog, service: ServiceSpec) -> None:
    framework_of(service, options.task_user)
    options.secrets.check(service, os.environ)
    storage.check(service)


def _tell(line: str) -> None:
    log.warning(line)
