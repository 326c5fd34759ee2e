"""Finds variables of config templates that are not set. Used by `holdfast validate`."""

import re
from collections.abc import Collection, Iterator, Mapping

from holdfast.inputs.problems import Kind, Problem
from holdfast.inputs.spelling import means_off
from holdfast.service.disruption_section import is_known, place_variables
from holdfast.service.filled_variables import in_small_letters, switched_on, unit_twice
from holdfast.service.model import PodSpec, ServiceSpec, TaskSpec
from holdfast.service.places import Locate, Path
from holdfast.service.plan_parameters import is_possible
from holdfast.service.problems import also
from holdfast.service.task_env import common_variables, task_environment
from holdfast.service.template_lines import KEEP_BRACES
from holdfast_executor import contract
from holdfast_executor.contract import mustache

MOST_REMARKS = 100
"""For one definition: a large template for another program can have thousands of tags."""

OF_THE_AGENT = (
    *(contract.ENV_TASK_ID, contract.ENV_SANDBOX, contract.ENV_CONTAINER_IP, contract.ENV_LAUNCH),
    *("LIBPROCESS_IP", "PATH", "POD_HOSTNAME", "REPLACED_IP", "REPLACED_HOSTNAME"),
)
"""Variables that the agent and the executor set."""

Names = tuple[str, str]
"""The type of a pod, and the name of one of its tasks."""

_FOR_OTHERS = f"if the tag is for another program: {KEEP_BRACES}"


def template_remarks(spec: ServiceSpec, locate: Locate) -> Iterator[Problem]:
    """Yield a warning for each tag that does not do what it seems to; `source` is the template.

    If tasks share a template, a warning that applies to all of them appears once.
    """
    tasks = frozenset((pod.type, task.name) for pod in spec.pods for task in pod.tasks)
    found: dict[tuple[str, int, str], list[tuple[str, str]]] = {}
    for pod in spec.pods:
        for task in pod.tasks:
            configs = [config for config in task.configs if config.render]
            values = _values(spec, pod, task) if configs else {}
            by_plan = not _is_updated(spec, pod, task)
            set_by_cmd = frozenset(re.findall(r"\b(\w+)=", task.cmd)) if configs else frozenset()
            for config in configs:
                _, path = locate(("pods", pod.type, "tasks", task.name, "configs", config.name))
                markup = config.content.lstrip().startswith("<")
                for remark in mustache.fill(config.content, values, mustache.CONFIG).remarks:
                    later = remark.name in set_by_cmd or (by_plan and is_possible(remark.name))
                    text = None if later else _said(remark, tasks, markup)
                    if text:
                        key = (config.template, remark.line, text)
                        if key not in found and len(found) == MOST_REMARKS:
                            break
                        found.setdefault(key, []).append((path, f"{pod.type}.{task.name}"))
    for (template, line, text), ((path, _), *others) in found.items():
        elsewhere = also([task for _, task in others])
        yield Problem(line, path, text + elsewhere, template, Kind.WARNING)
    known = {**place_variables(spec.pods), **dict.fromkeys(common_variables(spec), 0)}
    for endpoint in spec.endpoints:
        _, path = locate(("endpoints", endpoint.name))
        for remark in mustache.fill(endpoint.content, {}, mustache.CONFIG).remarks:
            if remark.what == mustache.EMPTY and not is_known(remark.name, known):
                text = f"there is no variable {remark.name}, so {{{{{remark.name}}}}} is empty"
                yield Problem(remark.line, path, text, endpoint.template or "", Kind.WARNING)


def misread_switches(spec: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield each config that fills in `False` in small letters, or takes `no` for true."""
    for pod in spec.pods:
        for task in pod.tasks:
            off = {
                name: value
                for name, value in task.env.items()
                if value.strip() and means_off(value)
            }
            lowered = {name for name, value in off.items() if value in ("False", "FALSE")}
            for config in (each for each in task.configs if each.render and off):
                at = ("pods", pod.type, "tasks", task.name, "configs", config.name)
                used = {tag.name for tag in mustache.tags(config.content) if tag.kind in ("", "&")}
                for name in sorted(lowered & used):
                    yield at, in_small_letters(name, "false")
                yield from ((at, warning) for _, warning in switched_on(config.content, off))


def doubled_units(spec: ServiceSpec) -> Iterator[tuple[Path, str]]:
    """Yield each config that writes a unit after a variable that has one."""
    for pod in spec.pods:
        for task in pod.tasks:
            for config in (each for each in task.configs if each.render):
                at = ("pods", pod.type, "tasks", task.name, "configs", config.name)
                yield from ((at, warning) for _, warning in unit_twice(config.content, task.env))


def _said(remark: mustache.Remark, tasks: Collection[Names], markup: bool) -> str | None:
    """Return the warning about a tag; None if there is none."""
    name = remark.name
    tag = f"{{{{{name}}}}}"
    if remark.what == mustache.EMPTY:
        return (
            f"variable {name} is not set, so {tag} is empty: set it in the task's `env`, or set "
            f"TASKCFG_ALL_{name} in the scheduler's environment; {_FOR_OTHERS}"
        )
    if remark.what == mustache.KEPT and re.fullmatch(r"\w+", name):
        return f"variable {name} is not set, so {tag} is not replaced"
    is_usual = mustache.USUAL_NAME.match(name)  # conditions on optional variables are common
    if remark.what == mustache.UNSET_SECTION and not is_usual and not _is_instance(name, tasks):
        return f"variable {name} is not set, so its section counts as false; {_FOR_OTHERS}"
    if remark.what == mustache.ESCAPED and not markup:
        return (
            f"{tag} escapes special characters as HTML (&amp; for &); to prevent that, write"
            f" {{{{{{{name}}}}}}}"
        )
    return None


def _is_updated(spec: ServiceSpec, pod: PodSpec, task: TaskSpec) -> bool:
    """Return True if updates start the task. Other plans can too, and may have parameters."""
    return any(
        not phase.steps or any(task.name in step for each in phase.steps for step in each.steps)
        for phases in (spec.deploying_phases, spec.updating_phases)
        for phase in phases.get(pod.type, ())
    )


def _values(spec: ServiceSpec, pod: PodSpec, task: TaskSpec) -> Mapping[str, object]:
    """A secret is not known here, and may have characters that are escaped."""
    secrets = {each.env_key: "&" for each in pod.secrets_of(task) if each.env_key}
    variables = {**known_variables(spec, pod, task), **secrets}
    return mustache.env_values(variables, booleans=mustache.ONLY_FALSE)


def known_variables(spec: ServiceSpec, pod: PodSpec, task: TaskSpec) -> Mapping[str, str]:
    """Return the variables of the task in the first instance, with sample values for those that
    agents set.
    """
    secrets = [each.env_key for each in pod.secrets_of(task) if each.env_key]
    return dict.fromkeys((*OF_THE_AGENT, *secrets), "value") | sample_environment(spec, pod, task)


def sample_environment(spec: ServiceSpec, pod: PodSpec, task: TaskSpec) -> dict[str, str]:
    """Return only those of them that the scheduler sets."""
    return task_environment(
        spec,
        pod,
        0,
        task,
        ports={port.name: port.port or 1025 for port in pod.resources(task).ports},
        hostname="value",
        region="region",
        zone="zone",
        scheduler_host="scheduler",
        scheduler_port=8080,
        peers="",
    )


def _is_instance(name: str, tasks: Collection[Names]) -> bool:
    """Return True if the name is that of a task in an instance, such as `node-0-server`."""
    return any(
        (name[: index.start()], name[index.end() :]) in tasks
        for index in re.finditer("-[0-9]+-", name)
    )
