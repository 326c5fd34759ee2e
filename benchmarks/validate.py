"""What reading a long svc.yml costs: rendering, YAML, every rule, the model.

python -m benchmarks validate
"""

import re
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from benchmarks.report import Report, Row
from holdfast.service.advice import advice
from holdfast.service.encode import config_id
from holdfast.service.load import Definition, read_definition
from holdfast_cli.definition import is_valid, problems_of

LINES = 600
LIMIT_MS = 150.0
TRIES = 5
POD_TYPES = 20
TINY = {"lines": 1, "pod_types": 1}
LIMIT_GROWTH = 12.0

_POD = """\
  pod-{n}:
    count: {{{{COUNT}}}}
    placement: '{{{{{{PLACEMENT}}}}}}'
    allow-decommission: true
    uris:
      - http://files.example/a.tgz
    rlimits:
      RLIMIT_NOFILE: {{soft: 10000, hard: 20000}}
    resource-sets:
      server-resources:
        cpus: 1
        memory: 2048
        ports:
          client-{n}: {{port: 0, env-key: PORT_CLIENT, advertise: true}}
          peer-{n}: {{port: 0, env-key: PORT_PEER}}
        volume:
          path: data
          type: ROOT
          size: 10240
    tasks:
      server:
        goal: RUNNING
        cmd: ./bootstrap && exec ./server --data data
        resource-set: server-resources
        env:
          LEVEL: info
          CACHE_MB: "512"
        {{{{#CHECKED}}}}
        readiness-check:
          cmd: curl --silent --fail "http://$MESOS_CONTAINER_IP:$PORT_CLIENT/health"
          interval: 5
          delay: 0
          timeout: 10
        {{{{/CHECKED}}}}
        kill-grace-period: 30
      repair:
        goal: ONCE
        cmd: ./repair
        cpus: 0.5
        memory: 256
"""
_PHASE = """\
      pod-{n}:
        pod: pod-{n}
        strategy: serial
        steps:
          - default: [[server]]
"""


def definition(lines: int) -> str:
    """A service of at least so many lines, with as many pods as that takes."""
    pods = 0
    text = ""
    while text.count("\n") < lines:
        pods += 1
        text = "name: data\npods:\n" + "".join(_POD.format(n=n) for n in range(pods))
        text += "plans:\n  deploy:\n    phases:\n"
        text += "".join(_PHASE.format(n=n) for n in range(pods))
    return text


def read(text: str) -> Definition:
    """The definition in `text`, with settings."""
    settings = {"COUNT": "3", "PLACEMENT": '[["hostname", "UNIQUE"]]', "CHECKED": "true"}
    return read_definition(
        text, source="svc.yml", read_template=lambda name: name, environment=settings
    )


def with_pod_types(number: int, folder: Path) -> Path:
    """Write a service in which each pod type has all that could be compared with the others."""
    parts = {
        "pods": "pN: {count: 1, volume: {path: d, type: ROOT, size: 1}, disruption-check: {url:"
        " 'http://$PEER_IP/'}, tasks: {s: {goal: RUNNING, cmd: a, ports: {wN: {port: 0,"
        " advertise: true} }, discovery: {prefix: dN} } } }",
        "plans:\n deploy:\n  phases": "hN: {pod: pN}",
        "endpoints": "eN: {pod: pN, port: wN, role: {url: 'http://$POD_IP/$P0_0_IP'} }",
        "clients": "cN: {pod: pN, cmd: a $@}",
        "backups": "bN: {pod: pN, to: a, snapshot: stop}",
        "validation": "- {path: pods.pN.count, at-least: 1}",
    }
    lines = ["name: data"]
    for key, item in parts.items():
        lines += [f"{key}:", *("   " + re.sub(r"N\b", str(n), item) for n in range(number))]
    file = folder / f"{number}.yml"
    file.write_text("\n".join(lines))
    return file


def validate(file: Path) -> None:
    """Do the work of `holdfast validate`."""
    problems = problems_of(file, {})
    assert is_valid(problems), problems


def milliseconds(run: Callable[[], object]) -> float:
    """The best of some tries, after one that warms up."""
    run()
    times = []
    for _ in range(TRIES):
        start = time.perf_counter()
        run()
        times.append(time.perf_counter() - start)
    return min(times) * 1000


def report(lines: int = LINES, pod_types: int = POD_TYPES) -> Report:
    """Measure reading a long svc.yml."""
    text = definition(lines)
    found = read(text)
    with tempfile.TemporaryDirectory() as folder:
        few, many = (
            milliseconds(partial(validate, with_pod_types(number, Path(folder))))
            for number in (pod_types, 10 * pod_types)
        )
    rows = [
        Row(f"{10 * pod_types} pod types, beside {pod_types}", many / few, "times", LIMIT_GROWTH),
        Row(
            f"reading {text.count(chr(10))} lines, {len(found.spec.pods)} pods",
            milliseconds(lambda: read(text)),
            "ms",
            LIMIT_MS,
            headline=True,
        ),
        Row("advice", milliseconds(lambda: advice(found.spec, found.locate)), "ms"),
        Row("identity", milliseconds(lambda: config_id(found.spec)), "ms"),
    ]
    return Report(f"svc.yml, best of {TRIES} tries", rows)
