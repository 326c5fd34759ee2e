"""Finds the variables that a plan's commands use and that nobody sets when it is started."""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from holdfast.service.model import ServiceSpec
from holdfast.service.plan_parameters import is_possible, tasks_of
from holdfast.service.template_variables import known_variables

_USED = re.compile(r"\$(?:([A-Z][A-Z0-9_]*)|\{([A-Z][A-Z0-9_]*)(:?\?[^}]*)?\})")
"""$NAME, ${NAME} and ${NAME:?...}; whoever gives a default has thought of its absence."""

_LITERAL = re.compile(r"""\\.|"(?:\\.|[^"\\])*"|'[^']*'""", re.DOTALL)
_SET = re.compile(r"\b([A-Z][A-Z0-9_]*)=|\bfor\s+([A-Z][A-Z0-9_]*)\b")
_SETS_ANY = re.compile(r"(?:^|[;&|\s])(?:\(?\.|\(?source|eval|read|getopts)\s")
"""What may set variables that the command does not name."""

_OF_SHELLS = frozenset(
    (
        *("EUID", "GROUPS", "HOME", "HOSTNAME", "HOSTTYPE", "JAVA_HOME", "LANG", "LC_ALL"),
        *("LINENO", "LOGNAME", "MACHTYPE", "OLDPWD", "OPTARG", "OPTIND", "OSTYPE", "PPID", "PWD"),
        *("RANDOM", "REPLY", "SECONDS", "SHLVL", "TERM", "TMPDIR", "TZ", "UID", "USER"),
    )
)


@dataclass(frozen=True, slots=True)
class Missing:
    """`needed` are those without which a command ends at once (`${NAME:?}`); others are empty."""

    needed: tuple[str, ...]
    empty: tuple[str, ...]


def missing_parameters(service: ServiceSpec, plan: str, given: Collection[str]) -> Missing:
    """Return what the commands of a plan of one's own lack if it is started with those given."""
    needed: set[str] = set()
    empty: set[str] = set()
    for pod, task in tasks_of(service, service.plan(plan)):
        # A backup has the variables of its pod's other tasks, too.
        sets = pod.tasks if task.backup is not None else (task,)
        known = {*given, *(name for each in sets for name in known_variables(service, pod, each))}
        for name, is_needed in _used(task.cmd):
            if name not in known:
                (needed if is_needed else empty).add(name)
    return Missing(tuple(sorted(needed)), tuple(sorted(empty - needed)))


def _used(command: str) -> Iterator[tuple[str, bool]]:
    """Yield the variables that a shell puts into the command, and whether it insists on them."""
    if _SETS_ANY.search(command):
        return
    known = {name for found in _SET.findall(command) for name in found} | _OF_SHELLS
    shown = _LITERAL.sub(_expanded, command)
    for plain, braced, insists in _USED.findall(shown):
        name = plain or braced
        if name not in known and is_possible(name):
            yield name, bool(insists)


def _expanded(literal: re.Match[str]) -> str:
    """Return what a shell looks at: nothing of single quotes, nor what is escaped."""
    text = literal[0]
    return re.sub(r"\\.", "", text[1:-1], flags=re.DOTALL) if text[0] == '"' else ""
