"""The services whose backups are simulated: one pod type `db`, with one section in `backups`."""

import random
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache

from holdfast.service.load import loads
from holdfast.service.model import ServiceSpec, backup_task, trial_plan
from tests.simulation.secret_store import PATH

POD, NAME, REPOSITORY = "db", "data", "archive"

BACK_UP, VERIFY = backup_task(NAME), trial_plan(NAME)
"""The plans."""

TIMEOUT = 60
"""The seconds that the backup of one instance may take."""

PREPARATION = "init: {goal: ONCE, cmd: finish, cpus: 0.1, memory: 32}"

SECRETS = f"secrets: {{password: {{secret: {PATH}, env-key: PASSWORD}}}}"

DEFINITION = """
name: sim
scheduler: {{principal: sim-principal, user: nobody, zookeeper: "zk:2181"}}
pods:
  db:
    count: {count}
    allow-decommission: true
    min-ready-secs: 0
    {copies}
    volume: {{path: data, type: ROOT, size: {volume_mb}}}
    {secrets}
    tasks:
      server: {{goal: RUNNING, cmd: {server}, cpus: 0.5, memory: 128, kill-grace-period: 30}}
      {preparation}
backups:
  data:
    pod: db
    to: archive
    timeout: {timeout}s
    keep: {{last: {keep}}}
    verify: {{every: 4m, command: inspect}}
    check-every: 5m
    restore-check: can-restore
    prune: drop-logs
    {more}
"""


class Kind(StrEnum):
    """How the data is spread over the instances."""

    SINGLE = "single"
    APART = "apart"
    """Each instance has data of its own, and is restored alone."""
    SHARDS = "shards"
    """Each instance has a part of the data, and all are restored together."""
    COPIES = "copies"
    """All have the same data, and one backs up for all."""


@dataclass(frozen=True, slots=True)
class Settings:
    """What operators change in svc.yml. `snapshot` is "" for a `command`."""

    kind: Kind
    count: int
    keep: int
    snapshot: str
    schedule: str
    server: str = "run"
    prepares: bool = False
    """Whether a task prepares empty volumes."""
    volume_mb: int = 100
    secret: bool = False
    """Whether the pod has one."""


def definition_text(settings: Settings) -> str:
    more = [f"snapshot: {settings.snapshot}"]
    if not settings.snapshot:
        more = ["command: dump", "restore: load"]
    if settings.schedule:
        more.append(f'schedule: "{settings.schedule}"')
    if settings.kind is Kind.COPIES:
        more.append("member: is-standby")
    return DEFINITION.format(
        count=settings.count,
        copies="min-serving-copies: 1" if settings.kind in (Kind.SHARDS, Kind.COPIES) else "",
        volume_mb=settings.volume_mb,
        secrets=SECRETS if settings.secret else "",
        server=settings.server,
        preparation=PREPARATION if settings.prepares else "",
        timeout=TIMEOUT,
        keep=settings.keep,
        more="\n    ".join(more),
    )


@cache
def definition(settings: Settings) -> ServiceSpec:
    return loads(definition_text(settings), source="svc.yml", read_template=str, environment={})


def settings_of(seed: int) -> Settings:
    chance = random.Random(f"backups {seed}")
    kind = list(Kind)[seed % len(Kind)]
    return Settings(
        kind,
        count=1 if kind is Kind.SINGLE else 2,
        keep=chance.choice((1, 1, 2)),
        snapshot=chance.choice(("", "", "stop", "clone")),
        schedule=chance.choice(("", "", "*/2 * * * *", "* * * * *")),
    )


def with_settings(service: ServiceSpec, settings: Settings) -> ServiceSpec:
    """Return a service that has other parts too, with the count and backups of these settings."""
    (pod,), own = service.pods, definition(settings).pods[0]
    tasks = (own.task(task.name) if task.name in (BACK_UP, VERIFY) else task for task in pod.tasks)
    return replace(service, pods=(replace(pod, count=settings.count, tasks=tuple(tasks)),))
