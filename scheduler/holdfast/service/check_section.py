"""Reads the health check and the readiness check of a task."""

import re
from collections.abc import Iterator

from holdfast.inputs.section import Section
from holdfast.inputs.units import SECONDS
from holdfast.service import vocabulary
from holdfast.service.model import HealthCheckSpec, PortCheckSpec, ReadinessCheckSpec
from holdfast.service.resource_section import HIGHEST_PORT

_PATH = re.compile(r"/[!-~]{0,2000}\Z")
_STATUS = re.compile(r"([2-5][0-9][0-9])(?:-([2-5][0-9][0-9]))?\Z")


def read_health_check(task: Section) -> HealthCheckSpec | None:
    check = task.child("health-check", vocabulary.HEALTH_CHECK)
    if check is None:
        return None
    return HealthCheckSpec(
        cmd=_command(check),
        interval=_seconds(check, "interval", 10.0),
        grace_period=check.number("grace-period", 300.0, unit=SECONDS),
        max_consecutive_failures=check.whole("max-consecutive-failures", 3, least=1),
        delay=check.number("delay", 0.0, unit=SECONDS),
        timeout=_seconds(check, "timeout", 20.0),
        port_check=_port_check(check),
    )


def read_readiness_check(task: Section) -> ReadinessCheckSpec | None:
    check = task.child("readiness-check", vocabulary.READINESS_CHECK)
    if check is None:
        return None
    return ReadinessCheckSpec(
        cmd=_command(check),
        interval=_seconds(check, "interval", 5.0),
        delay=check.number("delay", 0.0, unit=SECONDS),
        timeout=_seconds(check, "timeout", 20.0),
        port_check=_port_check(check),
    )


def _seconds(check: Section, key: str, default: float) -> float:
    """Only a command may have 0, which means no pause or no limit."""
    return check.number(key, default, above=None if check.has("cmd") else 0.0, unit=SECONDS)


def _command(check: Section) -> str:
    given = list(filter(check.has, vocabulary.CHECK_KINDS))
    if not given:
        check.error("cmd", "is required, unless the check has `http` or `tcp`")
    for key in given[1:]:
        check.error(key, f"cannot be used together with `{given[0]}`; remove one")
    return check.words("cmd", "")


def _port_check(check: Section) -> PortCheckSpec | None:
    http = check.child("http", vocabulary.HTTP_CHECK)
    if http is None:
        return PortCheckSpec("tcp", _port(check, "tcp")) if check.has("tcp") else None
    path = http.text("path", "/")
    if not _PATH.match(path):
        expected = "expected / and up to 2000 ASCII characters, such as /health"
        http.error("path", f"{expected}; encode others as in a URL, and a space as %20")
    scheme = http.choice("scheme", ("http", "https"), "http")
    return PortCheckSpec(scheme, _port(http, "port"), path, tuple(_statuses(http)))


def _port(section: Section, key: str) -> int | str:
    name = section.words(key)
    return section.whole(key, least=1, most=HIGHEST_PORT) if name.isdecimal() else name


def _statuses(http: Section) -> Iterator[tuple[int, int]]:
    for line, path, text in http.texts("status"):
        found = _STATUS.match(text)
        if found and found[1] <= (last := found[2] or found[1]):
            yield int(found[1]), int(last)
        else:
            expected = "expected a status code from 200 to 599, or a range such as 200-399"
            http.report.error(line, path, f"{expected}; found {text!r}")
