"""Reads the plans of svc.yml."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from holdfast.inputs.document import ListNode, MapNode, Scalar
from holdfast.inputs.section import Entry, Section, open_section
from holdfast.service import vocabulary
from holdfast.service.model import InstanceSteps, PhaseSpec, PlanSpec, PodSpec, Strategy
from holdfast.service.plan_parameters import is_possible
from holdfast.service.size import MOST_LAUNCHES, launches_in
from holdfast.service.trigger_section import read_triggers

DEPLOY = "deploy"
UPDATE = "update"
DECOMMISSION = "decommission"
_DEFAULT = "default"
_INDEX = re.compile(r"(0|[1-9][0-9]{0,8})\Z")
_STEPS = "a list of steps, each a list of task names, such as [[a, b], [c]]"


def generated_plan(pods: Sequence[PodSpec]) -> PlanSpec:
    """Return the plan `deploy` for a file without plans."""
    return PlanSpec(DEPLOY, tuple(PhaseSpec(pod.type, pod.type) for pod in pods))


def read_plans(section: Section, pods: Sequence[PodSpec]) -> tuple[PlanSpec, tuple[PlanSpec, ...]]:
    """Return `deploy`, generated if the file has no plans, and the other plans in their order."""
    deploy = generated_plan(pods)
    plans: list[PlanSpec] = []
    types = {pod.type: pod for pod in pods}
    launches = 0
    entries = section.named("plans", what="plan")
    for entry in entries:
        plan = open_section(entry, vocabulary.PLAN, section.report)
        if plan is None:
            continue
        spec = _plan(plan, entry.name, types)
        launches += sum(
            launches_in(each, types[each.pod]) for each in spec.phases if each.pod in types
        )
        if launches > MOST_LAUNCHES:
            text = (
                f"is too large: together with the plans above it launches {launches} tasks; at "
                f"most {MOST_LAUNCHES} are allowed"
            )
            plan.report.stop(plan.node.lines["phases"], plan.at("phases"), text)
        if entry.name == DEPLOY:
            deploy = spec
        else:
            plans.append(spec)
    if not entries:
        for pod in pods:
            if fault := _all_at_once(pod):
                line = section.node.lines["pods"]
                section.report.error(line, f"pods.{pod.type}.tasks", f"{fault} in a `deploy` plan")
    elif all(entry.name != DEPLOY for entry in entries):
        section.error(
            "plans", "must contain `deploy`; add it, or remove `plans` to have it generated"
        )
    return deploy, tuple(plans)


def _plan(plan: Section, name: str, types: Mapping[str, PodSpec]) -> PlanSpec:
    by_pod: dict[str, list[PhaseSpec]] = {}
    phases: list[PhaseSpec] = []
    for entry in plan.named("phases", what="phase", required=True):
        phase = open_section(entry, vocabulary.PHASE, plan.report)
        if phase is None:
            continue
        type_ = phase.choice("pod", types) if types else phase.text("pod")
        steps = _steps(phase, types.get(type_), name)
        if name in (DEPLOY, UPDATE):
            for other in by_pod.get(type_, ()):
                # With steps, phases can share a pod. Without steps, the first phase already does
                # everything.
                if type_ and not steps and not other.steps:
                    phase.error(
                        "pod",
                        f"pod {type_!r} is already deployed by phase {other.name!r}; remove one or "
                        "give both `steps`",
                    )
        strategy = _strategy(phase, vocabulary.PHASE_STRATEGIES)
        reverse = phase.choice("order", vocabulary.ORDERS, "forward") == "reverse"
        cancellable = phase.boolean("cancellable", False)
        if cancellable and name != "decommission":
            phase.error("cancellable", "applies only to the plan `decommission`; remove it")
        phases.append(
            PhaseSpec(entry.name, type_, strategy, steps, reverse, cancellable=cancellable)
        )
        by_pod.setdefault(type_, []).append(phases[-1])
    strategy = _strategy(plan, vocabulary.PLAN_STRATEGIES)
    missed = {DEPLOY: "will not be deployed", UPDATE: "updates will not change it"}
    for type_ in types if name in missed else ():
        if phases and type_ not in by_pod:
            plan.warn(
                "phases", f"pod {type_!r} is in no phase and {missed[name]}; add a phase for it"
            )
    spec = PlanSpec(name, tuple(phases), strategy, tuple(_parameters(plan)))
    return replace(spec, triggers=read_triggers(plan, spec, types))


def _parameters(plan: Section) -> Iterator[str]:
    for line, path, name in plan.texts("parameters"):
        if not is_possible(name):
            fault = (
                "is not a valid parameter: use the name of a variable that does not control how "
                "programs start"
            )
            plan.report.error(line, path, f"{name!r} {fault}")
        yield name


def _all_at_once(pod: PodSpec) -> str:
    """Return why a phase without steps cannot start all tasks of a pod together; "" if it can."""
    fault = _clash(pod, [task.name for task in pod.tasks])
    return f"{fault}. Without `steps` all tasks start together; add `steps`" if fault else ""


def _strategy(section: Section, known: tuple[str, ...]) -> Strategy:
    node = section.node.entries.get("strategy")
    asked = node.text if isinstance(node, Scalar) else ""
    if asked in vocabulary.PHASE_STRATEGIES and asked not in known:
        section.error(
            "strategy",
            f"{asked!r} is a strategy of phases; set it in each phase that needs a canary",
        )
        return Strategy.SERIAL
    chosen = section.choice("strategy", known, "serial")
    return Strategy.SERIAL_CANARY if chosen == "canary" else Strategy(chosen)


def _steps(phase: Section, pod: PodSpec | None, plan: str) -> tuple[InstanceSteps, ...]:
    found: dict[int | None, InstanceSteps] = {}
    faults = len(phase.report.errors)
    entries = phase.items("steps", "mappings such as default: [[task]]")
    if pod and not entries and len(phase.report.errors) == faults and (fault := _all_at_once(pod)):
        phase.error("", fault)
    for entry in entries:
        match entry.node:
            case MapNode(entries=only) if len(only) == 1:
                ((key, node),) = only.items()
            case _:
                phase.unexpected(entry, "a mapping of one pod index, or default, to its steps")
                continue
        inner = Entry(key, node, entry.node.lines[key], f"{entry.path}.{key}")
        if key != _DEFAULT and not _INDEX.match(key):
            phase.report.error(
                inner.line, inner.path, f"expected {_DEFAULT} or the index of a pod instance"
            )
            continue
        index = None if key == _DEFAULT else int(key)
        if index in found:
            phase.report.error(inner.line, inner.path, "is set twice in this phase; remove one")
        if pod and index is not None and index >= pod.count and plan != DECOMMISSION:
            phase.report.warn(
                inner.line,
                inner.path,
                f"has no effect, because pod {pod.type!r} has only {pod.count} instances",
            )
        steps = _launches(phase, inner, pod)
        found.setdefault(index, InstanceSteps(index, steps))
    for index in range(pod.count if pod and found and None not in found else 0):
        if index not in found:
            text = f"has no steps for instance {index} and no `{_DEFAULT}`"
            if plan in (DEPLOY, UPDATE):
                phase.error(
                    "steps", f"{text}; add `- {_DEFAULT}: []` to leave all others unchanged"
                )
            else:
                phase.warn("steps", f"{text}; it is left unchanged, as with `- {_DEFAULT}: []`")
            break
    return tuple(found.values())


def _launches(phase: Section, entry: Entry, pod: PodSpec | None) -> tuple[tuple[str, ...], ...]:
    if not isinstance(entry.node, ListNode):
        phase.unexpected(entry, _STEPS)
        return ()
    steps: list[tuple[str, ...]] = []
    for number, node in enumerate(entry.node.items):
        inner = Entry("", node, node.line, f"{entry.path}[{number}]")
        step = (
            [item.text for item in node.items if isinstance(item, Scalar)]
            if (isinstance(node, ListNode))
            else []
        )
        if not step or not isinstance(node, ListNode) or len(step) < len(node.items):
            phase.unexpected(inner, "a list of one or more task names")
            continue
        if pod is not None:
            _check_step(phase, inner, pod, tuple(step))
        steps.append(tuple(step))
    return tuple(steps)


def _check_step(phase: Section, entry: Entry, pod: PodSpec, step: tuple[str, ...]) -> None:
    known = [task.name for task in pod.tasks]
    unknown = [name for name in step if name not in known]
    if unknown:
        fault = f"pod {pod.type!r} has no task {unknown[0]!r}; its tasks are {', '.join(known)}"
    elif len(set(step)) < len(step):
        fault = "has the same task twice; remove one"
    else:
        fault = _clash(pod, step)
    if fault:
        phase.report.error(entry.line, entry.path, fault)


def _clash(pod: PodSpec, step: Sequence[str]) -> str:
    """Return why the tasks cannot start together; "" if they can (DefaultStepFactory)."""
    sets: dict[str, str] = {}
    prefixes: dict[str, str] = {}
    tasks = {task.name: task for task in pod.tasks}
    for task in (tasks[name] for name in step):
        if task.resource_set is not None:
            other = sets.setdefault(task.resource_set, task.name)
            if other != task.name:
                return (
                    f"tasks {other!r} and {task.name!r} use the same resource set "
                    f"{task.resource_set!r}, which can run one task at a time"
                )
        if task.discovery is not None:
            other = prefixes.setdefault(task.discovery.prefix, task.name)
            if other != task.name:
                return (
                    f"tasks {other!r} and {task.name!r} have the same discovery prefix "
                    f"{task.discovery.prefix!r}, which can name one running task"
                )
    return ""
