"""Reads the scheduler's environment variables, which have the names of dcos-commons.

All are read and checked here once, and all errors are reported together. Variables without a
meaning here are in `IGNORED`, with the reason; docs/reference/options.md has the table.
"""

import math
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime

from holdfast.core.launch.paused import SLEEP
from holdfast.core.placement.owner import DEFAULT_EXECUTOR_SHARE, ExecutorShare
from holdfast.core.settings import DEFAULT_CORE_SETTINGS, CoreSettings
from holdfast.core.tasks.reconciler import PERIOD
from holdfast.core.tasks.status import DEFAULT_BACKOFF, CrashBackoff
from holdfast.inputs.units import CPUS, MEGABYTES, MILLISECONDS, SECONDS, Unit, hint
from holdfast.service.model import ServiceSpec
from holdfast.service.redact import has_login
from holdfast.service.service_section import ROLE, SHOWN
from holdfast.service.task_env import USUAL_DOMAINS, Domains

LEGACY_ROLES = ("slave_public", "*")
"""Marathon's value for apps without a group role."""

_DOMAIN = re.compile(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*\Z")

IGNORED = {
    "API_SERVER_TIMEOUT_S": "the API answers before anything else starts",
    "BOOTSTRAP_URI": "the executor does the work of ./bootstrap",
    "DISABLE_DEADLOCK_EXIT": "one thread decides, so no lock is needed",
    "DISABLE_STATE_CACHE": "the records in memory always match ZooKeeper",
    "EXECUTOR_DISK_MB": "no disk is reserved for sandboxes",
    "FRAMEWORK_PRERESERVED_ROLES": "the roles follow from pre-reserved-role in svc.yml",
    "IMPLICIT_RECONCILIATION_DELAY_MS": "the first reconciliation starts at once",
    "JAVA_HOME": "Holdfast does not use Java",
    "JAVA_URI": "Holdfast does not use Java",
    "LIBMESOS_URI": "Holdfast always uses Mesos' HTTP API",
    "MARATHON_NAME": "tasks reach the scheduler at its --host",
    "MESOS_API_VERSION": "Holdfast always uses the v1 API",
    "USE_LEGACY_KILL_UNNEEDED_TASKS": "tasks that belong to no plan are always stopped",
}
"""Variables of dcos-commons that have no effect here, and why."""


ESSENTIAL = ("EXECUTOR_CPUS", "EXECUTOR_MEM_MB", "SERVICE_TLD", "VIP_TLD", "MARATHON_APP_VERSION")
"""A default cannot replace these: they decide reservations, names, and which start is newer."""


class BadSettings(Exception):
    """Invalid variables; `problems` has one line for each.

    `usable` are the settings without those variables, and None if one of them is essential.
    """

    def __init__(self, problems: tuple[str, ...], usable: Settings | None) -> None:
        super().__init__("; ".join(problems))
        self.problems, self.usable = problems, usable


@dataclass(frozen=True, slots=True)
class StatsdTarget:
    """The address for metrics, and the seconds between two reports."""

    host: str
    port: int
    interval: float


@dataclass(frozen=True, slots=True)
class Package:
    """The package that installed the scheduler, as it names itself; only for display."""

    name: str = ""
    version: str = ""
    built_ms: int = 0


NO_PACKAGE = Package()


@dataclass(frozen=True, slots=True)
class Settings:
    """The checked settings; None or the default for those that are not set.

    `user`, `principal`, `zookeeper` and `web_url` override svc.yml. `region`: for pods that name
    none. `group_role`: the role that the service uses instead of its own. `space`: the folder of
    the service in the secret store of DC/OS. `app`: the id of the scheduler's Marathon app;
    `app_version`: when that version of it was created, in seconds since the epoch.
    `removal_timeout`: seconds after which resources that a removed service still holds are given up
    (one of many services).
    """

    user: str | None = None
    principal: str | None = None
    zookeeper: str | None = None
    web_url: str | None = None
    region: str | None = None
    group_role: str | None = None
    space: str = "/"
    app: str | None = None
    app_version: float = 0.0
    executor: ExecutorShare = DEFAULT_EXECUTOR_SHARE
    domains: Domains = USUAL_DOMAINS
    core_settings: CoreSettings = DEFAULT_CORE_SETTINGS
    pause_command: str = SLEEP
    package: Package = NO_PACKAGE
    statsd: StatsdTarget | None = None
    removal_timeout: float | None = None

    @property
    def of_one_service(self) -> list[str]:
        """Return the variables that are set but do not apply to a framework of many services."""
        return ["MESOS_ALLOCATION_ROLE"] if self.group_role is not None else []

    def applied_to(self, service: ServiceSpec) -> ServiceSpec:
        """Return the service of svc.yml with the overrides of this environment."""
        return replace(
            service,
            user=self.user or service.user,
            principal=self.principal or service.principal,
            zookeeper=self.zookeeper or service.zookeeper,
            web_url=self.web_url or service.web_url,
            region=self.region,
            group_role=self.group_role,
        )


def read_settings(environment: Mapping[str, str]) -> Settings:
    """Return the settings of that environment. Raises BadSettings with all errors."""
    read = _Reader(environment)
    if read.truth("ENABLE_ROLE_MIGRATION", False):
        read.wrong(
            "ENABLE_ROLE_MIGRATION is not supported: a service must keep the role that its "
            "volumes are reserved for. Unset it"
        )
    region = read.text("SERVICE_REGION") or None
    settings = Settings(
        user=read.text("FRAMEWORK_USER") or None,
        principal=read.text("FRAMEWORK_PRINCIPAL") or None,
        zookeeper=read.text("FRAMEWORK_ZOOKEEPER") or None,
        web_url=read.public_url("FRAMEWORK_WEB_URL") or None,
        region=region if read.truth("ALLOW_REGION_AWARENESS", True) else None,
        group_role=_group_role(read),
        space=read.text("DCOS_SPACE") or read.text("MARATHON_APP_ID") or "/",
        app=read.text("MARATHON_APP_ID") or None,
        app_version=read.moment("MARATHON_APP_VERSION"),
        executor=ExecutorShare(
            read.number("EXECUTOR_CPUS", DEFAULT_EXECUTOR_SHARE.cpus, CPUS, above=0.0),
            read.number("EXECUTOR_MEM_MB", DEFAULT_EXECUTOR_SHARE.memory_mb, MEGABYTES, above=0.0),
        ),
        domains=Domains(
            read.domain("SERVICE_TLD", USUAL_DOMAINS.tasks),
            read.domain("VIP_TLD", USUAL_DOMAINS.vips),
        ),
        core_settings=_core_settings(read),
        pause_command=read.text("PAUSE_OVERRIDE_CMD") or SLEEP,
        package=Package(
            read.text("PACKAGE_NAME"),
            read.text("PACKAGE_VERSION"),
            read.whole("PACKAGE_BUILD_TIME_EPOCH_MS", 0, 2**63 - 1),
        ),
        statsd=_statsd(read),
        removal_timeout=_removal_timeout(read),
    )
    if read.problems:
        is_essential = any(problem.startswith(ESSENTIAL) for problem in read.problems)
        raise BadSettings(tuple(read.problems), None if is_essential else settings)
    return settings


def _removal_timeout(read: _Reader) -> float | None:
    """An invalid value counts as none, so that no volume is given up because of it."""
    if not read.text("SERVICE_REMOVAL_TIMEOUT_S"):
        return None
    return read.number("SERVICE_REMOVAL_TIMEOUT_S", 0.0, SECONDS, above=0.0) or None


def ignored(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that are set but have no effect, and why."""
    return {name: why for name, why in IGNORED.items() if name in environment}


def _core_settings(read: _Reader) -> CoreSettings:
    # Read even if unused, so that errors are reported now.
    asked = CrashBackoff(
        first=read.number("FRAMEWORK_INITIAL_BACKOFF", 60.0, SECONDS, above=0.0),
        factor=read.number("FRAMEWORK_BACKOFF_FACTOR", 1.15, least=1.0),
        most=read.number("FRAMEWORK_MAX_LAUNCH_DELAY", 300.0, SECONDS, above=0.0),
        at_once=False,
    )
    period = read.number(
        "IMPLICIT_RECONCILIATION_PERIOD_MS", PERIOD * 1000.0, MILLISECONDS, least=1000.0
    )
    return CoreSettings(
        backoff=asked if read.truth("ENABLE_BACKOFF", False) else DEFAULT_BACKOFF,
        reconciliation_seconds=period / 1000.0,
        suppress=not read.truth("DISABLE_SUPPRESS", False),
    )


def _statsd(read: _Reader) -> StatsdTarget | None:
    host, port = read.text("STATSD_UDP_HOST"), read.whole("STATSD_UDP_PORT", 1, 65535)
    interval = read.number("STATSD_POLL_INTERVAL_S", 10.0, SECONDS, above=0.0)
    if bool(host) != bool(read.text("STATSD_UDP_PORT")):
        read.wrong("STATSD_UDP_HOST and STATSD_UDP_PORT must be set together")
    return StatsdTarget(host, port, interval) if host and port else None


def _group_role(read: _Reader) -> str | None:
    """Return the role of the Marathon group, if DC/OS requires it for the service
    (SchedulerConfig).

    That is if Marathon enforces it, or if there is a role other than the legacy one.
    """
    found = read.text("MESOS_ALLOCATION_ROLE")
    role = found.strip("/").replace("/", "__")
    enforced = read.truth("MARATHON_APP_ENFORCE_GROUP_ROLE", False)
    if enforced and not role:
        read.wrong(
            "MARATHON_APP_ENFORCE_GROUP_ROLE is set, so MESOS_ALLOCATION_ROLE must be set, too"
        )
    if not enforced and role in LEGACY_ROLES:
        return None
    if role and not ROLE.match(role):
        read.wrong(
            f"MESOS_ALLOCATION_ROLE: expected a role that can have reservations, found {found!r}"
        )
        return None
    return role or None


class _Reader:
    """Reads variables one by one and collects errors. An empty variable counts as not set."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        self.problems: list[str] = []

    def wrong(self, text: str) -> None:
        self.problems.append(text)

    def text(self, name: str) -> str:
        return self._environment.get(name, "").strip()

    def public_url(self, name: str) -> str:
        found = self.text(name)
        if has_login(found):
            self.wrong(f"{name} {SHOWN}")
            return ""
        return found

    def truth(self, name: str, default: bool) -> bool:
        found = self.text(name)
        if found.lower() not in ("", "true", "false"):
            self.wrong(f"{name}: expected true or false, found {found!r}")
            return default
        return found.lower() == "true" if found else default

    def number(
        self,
        name: str,
        default: float,
        unit: Unit | None = None,
        *,
        above: float = -math.inf,
        least: float = -math.inf,
    ) -> float:
        found = self.text(name)
        value = self._parsed(unit.bare(found) if unit else found, float) if found else default
        if value is None or not math.isfinite(value) or value <= above or value < least:
            bound = f"of at least {least:g}" if least > above else f"above {above:g}"
            self.wrong(f"{name}: expected a number {bound}, found {found!r}{hint(unit, found)}")
            return default
        return value

    def whole(self, name: str, least: int, most: int) -> int:
        """Return a whole number; 0 if it is not set."""
        found = self.text(name)
        value = self._parsed(found, int) if found else 0
        if value is None or (found and not least <= value <= most):
            self.wrong(f"{name}: expected a whole number from {least} to {most}, found {found!r}")
            return 0
        return int(value)

    def moment(self, name: str) -> float:
        """Return a time from Marathon, in seconds since the epoch; 0 if it is not set."""
        found = self.text(name)
        try:
            return datetime.fromisoformat(found).timestamp() if found else 0.0
        except ValueError:
            self.wrong(f"{name}: expected a time such as 2026-03-01T10:12:44.123Z, found {found!r}")
            return 0.0

    def domain(self, name: str, default: str) -> str:
        found = self.text(name)
        if found and not _DOMAIN.match(found):
            remedy = "use only letters, digits and -, with dots between the parts"
            self.wrong(f"{name}: expected a DNS domain, found {found!r}; {remedy}")
        return found or default

    @staticmethod
    def _parsed(found: str, kind: Callable[[str], float]) -> float | None:
        try:
            return kind(found)
        except ValueError:
            return None
