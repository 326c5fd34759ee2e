"""Reads the drills of a service: the built-in ones, and those of `scenarios`."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from holdfast.inputs.section import Section, open_section
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.units import PERCENT, SECONDS
from holdfast.service import vocabulary
from holdfast.service.model import DrillSpec, Fault, Goal, Hits, PodSpec

MAX_GAP, MAX_RECOVERY, FULL = 60, 600, 95
LONGEST_FAULT, LONGEST_WATCH, LONGEST_WAIT = "1h", "6h", "1d"
MOST_SCENARIOS = 100
ROLES = ("leader", "follower")
BUILT_IN = tuple(fault.value for fault in Fault if fault is not Fault.COMMAND)

_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\Z")
_INSTANCE = re.compile(r"(.+)-(0|[1-9][0-9]{0,5})\Z")
_OF_ALL = ("fault", "max-gap", "max-recovery")
_ONE = ("pod", "target")
_SOME = (*_ONE, "count")

KEYS_OF: Mapping[Fault, tuple[str, ...]] = {
    Fault.KILL_TASK: (*_SOME, "task"),
    Fault.KILL_LEADER: ("pod", "task"),
    Fault.FREEZE_TASK: (*_SOME, "task", "for"),
    Fault.KILL_EXECUTOR: _SOME,
    Fault.FILL_VOLUME: (*_SOME, "for", "volume", "percent"),
    Fault.TAKE_HOST_OUT: (*_SOME, "for"),
    Fault.TAKE_ZONE_OUT: (*_ONE, "for"),
    Fault.FAIL_OVER_SCHEDULER: (),
    Fault.MOVE_INSTANCE: _ONE,
    Fault.FAIL_OVER_VOLUME: _ONE,
    Fault.RESTORE_BACKUP: _ONE,
    Fault.CRASH_AGENT: (*_SOME, "for"),
    Fault.POWER_CUT: (*_SOME, "for"),
    Fault.PARTITION: (*_SOME, "for"),
    Fault.LOSE_DISK: (*_ONE, "for"),
    Fault.LOSE_MASTER: ("for",),
    Fault.LOSE_ZOOKEEPER: ("for",),
    Fault.COMMAND: (*_SOME, "for", "cmd", "undo", "hits"),
    Fault.WATCH: ("for",),
}
"""The keys that have an effect with each fault. Those with `for` last until they are undone."""


def longest(fault: Fault) -> str:
    """Return the most that `for` may be."""
    return LONGEST_WATCH if fault is Fault.WATCH else LONGEST_FAULT


def read_scenarios(
    section: Section, pods: Mapping[str, PodSpec], usual: PodSpec
) -> tuple[DrillSpec, ...]:
    """Return the built-in drills, then the service's own. They hit the `usual` pod by default."""
    gap = duration_up_to(section, "max-gap", MAX_GAP, LONGEST_WAIT)
    recovery = duration_up_to(section, "max-recovery", MAX_RECOVERY, LONGEST_WAIT)

    def plain(name: str, fault: Fault) -> DrillSpec:
        percent = FULL if fault is Fault.FILL_VOLUME else 0
        return DrillSpec(name, fault, usual.type, gap, recovery, percent=percent)

    skipped = set(_skipped(section))
    drills = {name: plain(name, Fault(name)) for name in BUILT_IN if name not in skipped}
    entries = section.named("scenarios", what="drill")
    if len(entries) > MOST_SCENARIOS:
        section.error("scenarios", f"has {len(entries)}; at most {MOST_SCENARIOS} are allowed")
    for entry in entries[:MOST_SCENARIOS]:
        own = open_section(entry, vocabulary.SCENARIO, section.report)
        if own is None:
            continue
        if not _NAME.match(entry.name):
            own.error("", "expected a name of at most 63 small letters, digits and '-'")
        elif entry.name in skipped:
            own.error("", "is also in `skip`; remove it here or there")
        if entry.name in BUILT_IN and not own.has("fault"):
            fault: Fault | None = Fault(entry.name)
        else:
            fault = own.member("fault", Fault, required=True)
        # After an error it still has its name, so that the schedule's is not reported as unknown.
        drill = plain(entry.name, fault or Fault.KILL_TASK)
        drills[entry.name] = _scenario(own, drill, pods) if fault else drill
    return tuple(drills.values())


def _skipped(section: Section) -> Iterator[str]:
    for line, at, name in section.texts("skip"):
        if name not in BUILT_IN:
            near = did_you_mean(name, BUILT_IN)
            why = f"{name!r} is no built-in drill{near}; there are {', '.join(BUILT_IN)}"
            section.report.error(line, at, why)
        yield name


def _scenario(section: Section, drill: DrillSpec, pods: Mapping[str, PodSpec]) -> DrillSpec:
    allowed = (*_OF_ALL, *KEYS_OF[drill.fault])
    strange = [key for key in vocabulary.SCENARIO.allowed if key not in allowed]
    for key in filter(section.has, strange):
        takes = ", ".join(allowed[1:])
        section.error(key, f"has no effect with {drill.fault}, which takes {takes}; remove it")
    if any(map(section.has, strange)):
        return drill
    drill = replace(
        _aimed(section, drill, pods),
        max_gap=duration_up_to(section, "max-gap", drill.max_gap, LONGEST_WAIT),
        max_recovery=duration_up_to(section, "max-recovery", drill.max_recovery, LONGEST_WAIT),
        seconds=duration_up_to(section, "for", 0, longest(drill.fault)),
        percent=section.whole("percent", drill.percent, least=1, most=100, unit=PERCENT),
    )
    return _with_commands(section, drill) if drill.fault is Fault.COMMAND else drill


def _aimed(section: Section, drill: DrillSpec, pods: Mapping[str, PodSpec]) -> DrillSpec:
    """Return the drill with what it hits. Whether that exists is decided when it is to run."""
    target = section.text("target", "")
    named = pod_of_instance(target, pods)
    pod = pods.get(section.choice("pod", pods, named.type if named else drill.pod), pods[drill.pod])
    if target and target not in ROLES and named is not pod:
        expected = f"leader, follower or an instance such as {pod.type}-0"
        section.error("target", f"expected {expected}, found {target!r}")
    elif named is not None and int(target.rpartition("-")[2]) >= pod.count:
        section.warn("target", f"there is no instance {target}: `count` is {pod.count}")
    count = section.whole("count", 1, least=1, most=100)
    if count > 1 and named is not None:
        section.error("count", f"`target` names one instance, not {count}; remove one of the two")
    running = [task.name for task in pod.tasks if task.goal is Goal.RUNNING]
    return replace(
        drill,
        pod=pod.type,
        target=target,
        count=count,
        task=_part(section, "task", running, f"{pod.type!r} has no task with goal RUNNING"),
        volume=_volume(section, pod),
    )


def _volume(section: Section, pod: PodSpec) -> str:
    sets = {None, *(each.id for each in pod.resource_sets)}
    if any(task.resource_set not in sets for task in pod.tasks):
        return ""  # which is an error of the pod, whose volumes are not known then
    paths = [*pod.volume_paths, *(m.target for m in pod.mounts if m.source in pod.volume_paths)]
    return pod.volume_named(_part(section, "volume", paths, f"{pod.type!r} has no volume"))


def _part(section: Section, key: str, options: list[str], without: str) -> str:
    if section.has(key) and not options:
        section.error(key, f"pod {without}; name another `pod`")
    return section.choice(key, options) if section.has(key) and options else ""


def _with_commands(section: Section, drill: DrillSpec) -> DrillSpec:
    hits = section.member("hits", Hits) or Hits.INSTANCE
    if hits is not Hits.NOTHING and not section.has("undo"):
        section.error(
            "undo",
            "is required, because every fault must end by itself; expected a command that undoes"
            " `cmd`. If `cmd` takes nothing down, write `hits: nothing`",
        )
    idle = {Hits.NOTHING: _SOME, Hits.ZONE: ("count",)}.get(hits, ())
    for key in filter(section.has, idle):
        section.error(key, f"has no effect with `hits: {hits}`; remove it")
    return replace(drill, cmd=section.words("cmd"), undo=section.words("undo", ""), hits=hits)


def pod_of_instance(name: str, pods: Mapping[str, PodSpec]) -> PodSpec | None:
    """Return the pod of an instance such as `node-0`, whatever its `count` is."""
    found = _INSTANCE.match(name)
    return pods.get(found[1]) if found else None


def duration_up_to(section: Section, key: str, default: int, most: str) -> int:
    """Return the seconds of an optional duration."""
    seconds = section.duration(key, default)
    if seconds > (SECONDS.convert(most) or 0):
        section.error(key, f"must be at most {most}, found {section.text(key)!r}")
        return default
    return seconds
