"""Checks the parameters of plans, which become environment variables of their tasks.

A variable can change how a program starts. So a plan accepts only parameters that its tasks mention
or that it lists itself, and never those that control how programs start.
"""

import re
from collections.abc import Iterator

from holdfast.service.model import PhaseSpec, PlanSpec, PodSpec, ServiceSpec, TaskSpec

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NEVER = re.compile(
    r"(LD|DYLD|BASH|MESOS|LIBPROCESS|HOLDFAST|CONFIG_TEMPLATE|POD_INSTANCE|GLIBC|GCONV|PERL5)_?.*"
    r"|PYTHON.*|RUBY(OPT|LIB)|NODE_(OPTIONS|PATH)|(_|JDK_)?JAVA_(TOOL_)?OPTIONS|CLASSPATH"
    r"|PATH|ENV|IFS|PS4|SHELL|SHELLOPTS|PERLLIB|POD_PEERS|TASK_NAME"
)
_FOR_CLIENTS = frozenset(
    (
        *("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_SESSION_ID"),
        *("AWS_REGION", "AWS_DEFAULT_REGION", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"),
        *("http_proxy", "https_proxy", "no_proxy"),
    )
)
"""Read by clients of cloud storage; the backup guides of dcos-commons use them."""


def is_possible(name: str) -> bool:
    """Return True if a plan may have a parameter of that name."""
    return bool(_NAME.fullmatch(name)) and not _NEVER.fullmatch(name)


def refused_parameter(service: ServiceSpec, plan: str, name: str) -> str | None:
    """Return why the plan does not accept the parameter; None if it does."""
    if not is_possible(name):
        return f"{name} cannot be a parameter, because it controls how programs start"
    spec = service.plan(plan)
    if name in _FOR_CLIENTS or name in spec.parameters:
        return None
    tasks = (task for _, task in tasks_of(service, spec))
    if any(name in _NAME.findall(text) for task in tasks for text in _texts(task)):
        return None
    return (
        f"plan {plan} has no parameter {name}: none of its tasks mentions it. If a program that "
        f"they run reads it, add `parameters: [{name}]` to the plan in svc.yml"
    )


def tasks_of(service: ServiceSpec, plan: PlanSpec) -> Iterator[tuple[PodSpec, TaskSpec]]:
    """Yield the tasks that a plan launches, with their pods."""
    for phase in plan.phases:
        yield from tasks_in(phase, service.pod(phase.pod))


def tasks_in(phase: PhaseSpec, pod: PodSpec) -> Iterator[tuple[PodSpec, TaskSpec]]:
    """Yield the same of one phase, whose pod that is."""
    names = {name for entry in phase.steps for step in entry.steps for name in step}
    yield from ((pod, task) for task in pod.tasks if not phase.steps or task.name in names)


def _texts(task: TaskSpec) -> Iterator[str]:
    yield task.command_line
    yield from (*task.env, *task.derived_env)
    yield from task.env.values()
    yield from (config.content for config in task.configs if config.render)
