"""Translates Marathon's three kinds of checks into one health check and one readiness check."""

import shlex
from copy import copy
from typing import Any

from holdfast_cli.start.marathon.draft import Task
from holdfast_cli.start.marathon.fields import Fields

_RUN_BY_MARATHON = ("HTTP", "HTTPS", "TCP")
_PROTOCOLS = (*_RUN_BY_MARATHON, "COMMAND", "MESOS_HTTP", "MESOS_HTTPS", "MESOS_TCP")
_HEALTH, _READINESS = "health-check", "readiness-check"


def read_app_checks(task: Task) -> None:
    source = task.source
    for check in source.children("readinessChecks"):
        times = _times(check, interval=30, timeout=10)
        _set(task, _READINESS, check, {"http": _readiness_request(task, check), **times})
    for check in source.children("healthChecks"):
        by_marathon = check.choice("protocol", *_PROTOCOLS) in _RUN_BY_MARATHON
        _health(task, check, _by_protocol(task, check), by_marathon)
    _complete_readiness(task)


def read_container_checks(task: Task) -> None:
    if task.source.has("healthCheck"):
        check = task.source.child("healthCheck")
        _health(task, check, _by_key(task, check), by_marathon=False)
    _complete_readiness(task)


def _complete_readiness(task: Task) -> None:
    """Let `check`, or else the health check, decide whether the task is ready."""
    source = task.source
    if source.has("check"):
        check = source.child("check")
        times = _times(check, interval=60, timeout=20, delay=15)
        _set(task, _READINESS, check, _by_key(task, check) | times)
    if health := task.keys.get(_HEALTH):  # Marathon's deployments wait for it
        probe = {key: copy(health[key]) for key in ("cmd", "http", "tcp") if key in health}
        task.keys.setdefault(_READINESS, probe | {"timeout": health["timeout"]})
        task.origins.setdefault(_READINESS, task.origins[_HEALTH])


def _set(task: Task, kind: str, check: Fields, keys: dict[str, Any]) -> None:
    task.origins.setdefault(kind, (check, ""))
    if task.keys.setdefault(kind, keys) is not keys:
        check.leave_out(f"left out: a task has one `{kind}`; to test more, write it as a `cmd`")


def _times(check: Fields, **defaults: int) -> dict[str, int]:
    return {key: check.whole(f"{key}Seconds", default) for key, default in defaults.items()}


def _health(task: Task, check: Fields, probe: dict[str, Any], by_marathon: bool) -> None:
    keys = probe | _times(check, interval=60, timeout=20, delay=15)
    grace = check.whole("gracePeriodSeconds", 300)
    # With 0 failures Marathon never kills the task, but Mesos kills it at the first failure.
    failures = max(check.whole("maxConsecutiveFailures", 3), 0 if by_marathon else 1)
    if failures:
        keys |= {"grace-period": grace, "max-consecutive-failures": failures}
    _set(task, _HEALTH if failures else _READINESS, check, keys)


def _by_protocol(task: Task, check: Fields) -> dict[str, Any]:
    protocol = check.choice("protocol", *_PROTOCOLS)
    if protocol == "COMMAND":
        command = check.child("command").required("value")
        if r"\"" in command:
            why = r'older Mesos versions read \" as " in the checks of Docker containers'
            check.note("command", f"{why}; if you rely on that, remove the backslashes in svc.yml")
        return {"cmd": command}
    port = _port(task, check)
    if from_outside := protocol in _RUN_BY_MARATHON:  # Marathon itself asks the agent's port
        port = next((name for name, each in task.ports.items() if each["port"] == port), port)
    if protocol.endswith("TCP"):
        return {"tcp": port}
    return {"http": _request(check, port, protocol, ["200-399"] if from_outside else [])}


def _by_key(task: Task, check: Fields) -> dict[str, Any]:
    if check.has("tcp"):
        return {"tcp": _port(task, check.child("tcp"))}
    if check.has("http"):
        http = check.child("http")
        scheme = http.choice("scheme", "HTTP", "HTTPS")
        return {"http": _request(http, _port(task, http), scheme, [])}
    command = check.child("exec").child("command")
    return {"cmd": shlex.join(command.texts("argv")) or command.required("shell")}


def _readiness_request(task: Task, check: Fields) -> dict[str, Any]:
    if check.text("name"):
        check.note("name", "left out: a check has no name; nothing to do")
    codes = check.items("httpStatusCodesForReady")
    status = [codes.whole(each) for each in codes.values] or [200]
    scheme = check.choice("protocol", "HTTP", "HTTPS")
    return _request(check, _named(task, check.text("portName", "http-api")), scheme, status)


def _request(check: Fields, port: int | str, protocol: str, status: list[Any]) -> dict[str, Any]:
    path = "/" + check.text("path").removeprefix("/")
    scheme = "https" if protocol.endswith("HTTPS") else None
    return {"port": port, "path": path, "scheme": scheme, "status": status}


def _named(task: Task, name: str) -> str:
    """Return the name in svc.yml of the port that has this name in Marathon."""
    return next((each for each in task.ports if task.name_in_marathon(each) == name), name)


def _port(task: Task, check: Fields) -> int | str:
    if name := check.text("endpoint"):
        return _named(task, name)
    if port := check.whole("port"):
        return port
    if (index := check.whole("portIndex")) < len(task.ports):
        return list(task.ports)[index]
    check.error("portIndex", f"the app has no port with the index {index}; give the check a `port`")
    return 0
