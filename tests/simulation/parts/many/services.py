"""The services of a framework of many."""

from holdfast.service.hosted import Hosted
from holdfast.service.model import PodSpec, ServiceSpec
from tests.simulation.services import SERIAL, _service, _task

SERVER = "goal: RUNNING, cmd: run, cpus: {{CPUS}}, memory: 128, env: {VERSION: '{{VERSION}}'}"
DATA = "volume: {path: data, type: ROOT, size: 100}"
UNIQUE = """placement: '[["hostname", "UNIQUE"]]'"""

DEFINITIONS = {
    "one": f"""
name: one
pods:
  alpha:
    count: {{{{COUNT}}}}
    allow-decommission: true
    {UNIQUE}
    tasks:
      node: {{{SERVER}, {DATA}, ports: {{client: {{port: 1003}}}}}}
""",
    "two": f"""
name: two
pods:
  beta:
    count: 2
    {UNIQUE}
    tasks:
      format: {{goal: ONCE, cmd: finish, cpus: 0.1, memory: 32, resource-set: side}}
      node: {{{SERVER}, {DATA}}}
    resource-sets:
      side: {{cpus: 0.1, memory: 32}}
  gamma:
    count: {{{{COUNT}}}}
    allow-decommission: true
    tasks:
      node: {{{SERVER}, ports: {{client: {{port: 0}}}}}}
plans:
  deploy:
    strategy: serial
    phases:
      beta: {{pod: beta, steps: [default: [[format], [node]]]}}
      gamma: {{pod: gamma, strategy: parallel}}
""",
    "/team/three": f"""
name: /team/three
pods:
  delta:
    count: {{{{COUNT}}}}
    allow-decommission: true
    max-unavailable: 2
    min-serving-copies: 0
    replacement-failure-policy: {{permanent-failure-timeout-secs: 180, min-replace-delay-secs: 30}}
    tasks:
      node: {{{SERVER}, {DATA}}}
      helper: {{goal: RUNNING, essential: false, cmd: run, cpus: 0.1, memory: 32}}
plans:
  deploy:
    phases:
      delta: {{pod: delta, strategy: parallel}}
""",
}


def hosted(name: str, version: int = 0, pick: int = 0) -> Hosted:
    """The service as an operator gives it, in one of its versions."""
    environment = {
        "VERSION": str(version),
        "CPUS": ("0.4", "0.6", "0.8")[pick % 3],
        "COUNT": str(2 + pick // 3 % 3),
    }
    return Hosted(name, DEFINITIONS[name], environment, {})


def prefix(name: str) -> str:
    """How the ids of the service's tasks and executors begin."""
    return name.strip("/").replace("/", ".")


def bystander() -> ServiceSpec:
    """Return a service without instances, for a world that is only about its tenants."""
    return _service((PodSpec("idle", 0, (_task("node"),)),), (SERIAL,))
