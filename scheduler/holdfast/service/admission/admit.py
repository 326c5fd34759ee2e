"""The one check of a definition that comes from a file, from `update start` or for `--multi`.

Stored definitions do not come here: they always open. What they must not do is also refused when
it happens, by `engine.command` and `secrets.store`.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import Enum, auto

from holdfast.inputs.problems import Problem
from holdfast.service.admission.commands import Key, command_ids, scheduler_commands
from holdfast.service.admission.guardrails import guardrail_problems
from holdfast.service.admission.policy import DEFAULT_POLICY, Policy
from holdfast.service.admission.rules import broken_rules
from holdfast.service.changes import KEEP, refusals
from holdfast.service.expansion import beyond_limits
from holdfast.service.external_volumes import forbidden_mount
from holdfast.service.model import ServiceSpec
from holdfast.service.name_clashes import new_endpoint_clashes
from holdfast.service.places import Locate, nowhere
from holdfast.service.policy.limits import Taken
from holdfast.service.problems import ServiceError


class Source(Enum):
    """Who gives a definition."""

    FILE = auto()
    """The operator who starts the scheduler, and who controls its machine anyway."""
    UPDATE = auto()
    """A user of the API, for a service that runs."""
    MULTI = auto()
    """A user of the API, for one of many services. Paths of secrets start with its folder."""


@dataclass(frozen=True, slots=True)
class Former:
    """The service that gets the definition.

    `target` is its present definition. `existing` has the pods and volumes that exist; with None
    the changes to them are not checked. The service can always go back to one of `earlier`.
    `taken` tells the real sizes of its volumes.
    """

    target: ServiceSpec
    existing: ServiceSpec | None = None
    earlier: Collection[ServiceSpec] = ()
    taken: Taken | None = None


def admit(
    definition: ServiceSpec,
    former: Former | None,
    source: Source,
    policy: Policy = DEFAULT_POLICY,
    locate: Locate | None = None,
) -> tuple[Problem, ...]:
    """Return why the definition is refused; empty if it is accepted.

    The reader of svc.yml passes `locate`, which finds lines. Only then are the rules on the text
    checked: they apply to the values as written, before settings of the scheduler replace some.
    """
    target = former.target if former is not None else None
    problems = list(_user(definition, policy))
    if locate is not None:
        problems += (*broken_rules(definition, locate), *_same_files(definition, locate))
    problems += _users_of_tasks(definition, locate or nowhere)
    if source is not Source.FILE:
        problems += _commands(definition, target, source, policy)
        problems += beyond_limits(definition, target)
    if former is not None:
        problems += new_endpoint_clashes(definition, (former.target, *former.earlier))
        mounts = ((f"pods.{p.type}.external-volumes", forbidden_mount(p)) for p in definition.pods)
        problems += (Problem(0, path, why) for path, why in mounts if why)
    elif source is not Source.FILE:  # a file may be that of a service that runs already
        problems += new_endpoint_clashes(definition, ())
    if source is Source.MULTI:
        problems += _foreign_secrets(definition, target)
    if policy.site is not None:
        known = (former.target, former.earlier, former.taken) if former is not None else ()
        problems += guardrail_problems(definition, policy.site, policy.records, *known)
    if former is not None and former.existing is not None:
        problems += refusals(former.existing, definition, former.earlier)
    return tuple(problems)


def require_admission(
    definition: ServiceSpec, former: Former | None, source: Source, policy: Policy
) -> None:
    """Raise ServiceError if `admit` refuses the definition."""
    if problems := admit(definition, former, source, policy):
        raise ServiceError(f"the svc.yml of {definition.name}", problems)


def _user(definition: ServiceSpec, policy: Policy) -> Iterator[Problem]:
    if policy.task_users and definition.user not in policy.task_users:
        text = (
            f"tasks would run as {definition.user!r}, but this scheduler allows only"
            f" {' or '.join(policy.task_users)} (--task-user)"
        )
        yield Problem(0, "scheduler.user", text, f"the svc.yml of {definition.name}")


def _users_of_tasks(definition: ServiceSpec, locate: Locate) -> Iterator[Problem]:
    """Mesos and the operator judge only `scheduler.user`, so only root may become another user."""
    for pod in definition.pods if definition.user != "root" else ():
        for task in (each for each in pod.tasks if each.user not in ("", definition.user)):
            text = (
                f"the service runs as {definition.user!r}, which cannot become {task.user!r}. "
                "Remove this key, or set `scheduler.user: root` if your operator allows that"
            )
            yield Problem(*locate(("pods", pod.type, "tasks", task.name, "user")), text)


def _same_files(definition: ServiceSpec, locate: Locate) -> Iterator[Problem]:
    """Tasks of a pod share the sandbox, so a certificate would overwrite a secret's file."""
    for pod in definition.pods:
        taken = {secret.file: secret.name for secret in pod.secrets if secret.file}
        for task in pod.tasks:
            at = ("pods", pod.type, "tasks", task.name, "transport-encryption")
            for number, wanted in enumerate(task.transport_encryption):
                if file := next((file for file in wanted.files if file in taken), None):
                    text = f"secret {taken[file]} has the file {file}, too; choose another name"
                    yield Problem(*locate((*at, number, "name")), text)


def _commands(
    definition: ServiceSpec, target: ServiceSpec | None, source: Source, policy: Policy
) -> Iterator[Problem]:
    """A command that the service has already is accepted. That does not allow it to run."""
    known = command_ids(target) if target is not None else frozenset()
    for path, command in scheduler_commands(definition):
        if policy.allows(command) or command.id in known:
            continue
        instead = "Use `url`" if command.key in (Key.DISRUPTION_CHECK, Key.ROLE) else "Remove it"
        text = (
            "would run on the scheduler's machine, which users of its API may not do."
            f" {instead}, or start all schedulers with {command.option}"
        )
        if source is Source.UPDATE:
            text += f" or with this svc.yml; {KEEP}"
        yield Problem(0, path, text)


def _foreign_secrets(definition: ServiceSpec, target: ServiceSpec | None) -> Iterator[Problem]:
    """A path that the service has already is accepted. It stays unreadable."""
    known = {each.secret for pod in (target.pods if target else ()) for each in pod.all_secrets}
    for pod in definition.pods:
        owners = {"": pod.secrets} | {f".tasks.{task.name}": task.secrets for task in pod.tasks}
        for owner, secret in ((at, each) for at, secrets in owners.items() for each in secrets):
            folder, _, path = secret.secret.partition("/")
            parts = set(path.split("/")) - {"", "."}
            if secret.secret in known or (parts and ".." not in parts):
                continue
            text = (
                f"{path or '/'!r} could reach secrets of other services or of the scheduler; name"
                f" a file in the folder {folder}, without `..`"
            )
            yield Problem(0, f"pods.{pod.type}{owner}.secrets.{secret.name}.secret", text)
