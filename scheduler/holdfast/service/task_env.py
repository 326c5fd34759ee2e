"""Builds the environment of tasks, with the names of dcos-commons and two variables of our own."""

import re
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from string import Template

from holdfast.service.model import PodSpec, ServiceSpec, TaskSpec
from holdfast_executor import contract

SETTING = "TASKCFG_"
"""The prefix of scheduler variables that are passed to tasks."""
MOST_OF_PEERS = 100_000
"""Characters. With thousands of instances a longer list would keep programs from starting."""
_NOT_IN_ENV_NAME = re.compile(r"[^A-Z0-9_]")


@dataclass(frozen=True, slots=True)
class Domains:
    """The DNS domains of tasks and virtual addresses (settings SERVICE_TLD and VIP_TLD)."""

    tasks: str = "autoip.dcos.thisdcos.directory"
    vips: str = "l4lb.thisdcos.directory"


USUAL_DOMAINS = Domains()


def env_name(text: str) -> str:
    """Return `text` as part of a variable's name: upper case, with _ for all but A-Z, 0-9 and _."""
    return _NOT_IN_ENV_NAME.sub("_", text.upper())


def routed_settings(settings: Mapping[str, str], pod_type: str) -> dict[str, str]:
    """Return the variables that the scheduler's environment sets for the tasks of a pod type.

    `TASKCFG_ALL_X=1` sets X in all tasks, `TASKCFG_<POD TYPE>_X=1` in those of one type; the latter
    wins. They are part of the service: changing one is an update, as in dcos-commons.
    """
    routed = {}
    for prefix in (f"{SETTING}ALL_", f"{SETTING}{env_name(pod_type)}_"):
        for key in sorted(settings):
            if key.startswith(prefix) and key != prefix:
                routed[key.removeprefix(prefix)] = settings[key]
    return routed


def common_variables(service: ServiceSpec) -> dict[str, str]:
    """Return the variables that all tasks have with the same value, such as those of
    `TASKCFG_ALL_X`. Templates of endpoints can use them.
    """
    tasks = [task.env.items() for pod in service.pods for task in pod.tasks]
    return dict(set(tasks[0]).intersection(*tasks[1:]))


def asked_peers(service: ServiceSpec, pod: PodSpec) -> dict[str, str]:
    """Return the other pod types whose addresses a task of `pod` asks for, by their variable."""
    others = {f"POD_PEERS_{env_name(p.type)}": p.type for p in service.pods if p.type != pod.type}
    return {
        name: pod_type
        for name, pod_type in others.items()
        if any(task.env.get(name) == "" for task in pod.tasks)
    }


def task_instance_name(pod: PodSpec, index: int, task: TaskSpec) -> str:
    """Return `<pod type>-<index>-<task>`, the name of a task for operators and other tasks."""
    return f"{pod.type}-{index}-{task.name}"


def discovered_name(pod: PodSpec, index: int, task: TaskSpec) -> str:
    """Return the name under which a task is discovered: from its `discovery` section, or its
    own.
    """
    if task.discovery is not None:
        return f"{task.discovery.prefix}-{index}"
    return task_instance_name(pod, index, task)


def task_host(
    service: ServiceSpec, pod: PodSpec, index: int, task: TaskSpec, domains: Domains
) -> str:
    """Return the name of a task in DC/OS's DNS: no slashes, and dashes instead of dots."""
    label = discovered_name(pod, index, task).replace(".", "-").replace("/", "")
    return f"{label}.{service_domain(service, domains)}"


def task_environment(
    service: ServiceSpec,
    pod: PodSpec,
    index: int,
    task: TaskSpec,
    *,
    ports: Mapping[str, int],
    region: str | None,
    zone: str | None,
    scheduler_host: str,
    scheduler_port: int,
    peers: str,
    other_peers: Mapping[str, str] | None = None,
    parameters: Mapping[str, str] | None = None,
    domains: Domains | None = None,
    hostname: str | None = None,
) -> dict[str, str]:
    """All variables of one task. `ports` are the numbers assigned to the task's ports by name.

    A port's number is that on the agent, also where a bridge leads it to another in the container,
    and that in the container on other networks (dcos-commons' PortEvaluationStage).
    `parameters` are those its plan was started with, for the task's command alone: its checks get
    the variables without them. Variables made of secrets are not here, as Mesos fills those in.

    `peers` are the other placed instances of the pod type in their order, and their IP addresses:
    they become POD_PEERS (`etcd-0=10.0.0.5,etcd-2=10.0.0.7`). POD_INSTANCE is
    this one's own name. Where names clash the injected ones win over svc.yml's, port keys over all.
    `other_peers` fill those variables of `asked_peers` that this task has.

    SCHEDULER_API_HOSTNAME is `scheduler_host`, an address at which the API answers. dcos-commons
    puts a name of DC/OS's own DNS there, which resolves nowhere else; FRAMEWORK_HOST and
    FRAMEWORK_VIP_HOST keep their DC/OS form, and resolve on DC/OS only.
    """
    name = task_instance_name(pod, index, task)
    flat = service.name.replace("/", "")
    domains = domains or Domains()
    fields = pod.placement_fields
    instance = f"{pod.type}-{index}"
    env = dict(task.env)
    for variable, addresses in (other_peers or {}).items():
        if env.get(variable) == "" and len(addresses) < MOST_OF_PEERS:
            env[variable] = addresses
    env |= {
        "POD_INSTANCE": instance,
        "POD_INSTANCE_INDEX": str(index),
        "POD_PEERS": peers if len(peers) < MOST_OF_PEERS else "",
        "FRAMEWORK_NAME": service.name,
        "FRAMEWORK_HOST": service_domain(service, domains),
        "FRAMEWORK_VIP_HOST": f"{flat}.{domains.vips}",
        "SCHEDULER_API_HOSTNAME": scheduler_host,
        "SCHEDULER_API_PORT": str(scheduler_port),
        "TASK_NAME": name,
        name: "true",
        "PLACEMENT_REFERENCED_REGION": str("@region" in fields).lower(),
        "PLACEMENT_REFERENCED_ZONE": str("@zone" in fields).lower(),
    }
    if hostname is not None:
        env.setdefault("POD_HOSTNAME", hostname)
    if region is not None:
        env["REGION"] = region
    if zone is not None:
        env["ZONE"] = zone
    for config in task.configs:
        if not config.render:
            continue  # `bootstrap` fills in the variables listed here
        key = f"{contract.CONFIG_TEMPLATE_PREFIX}{env_name(config.name)}"
        env[key] = f"{contract.CONFIG_TEMPLATE_FOLDER}/{config.name},{config.dest}"
    env |= parameters or {}
    for port in pod.resources(task).ports:
        if port.env_key is not None:
            env[port.env_key] = str(ports[port.name])
        else:  # the name in early dcos-commons
            env.setdefault(f"PORT_{env_name(port.name)}", str(ports[port.name]))
    known = defaultdict(str, env)  # an agent may have no region or zone
    return {key: Template(text).substitute(known) for key, text in task.derived_env.items()} | env


def service_domain(service: ServiceSpec, domains: Domains) -> str:
    """Return DC/OS's domain for the tasks: no slashes, and dashes instead of dots
    (EndpointUtils).
    """
    return f"{service.name.replace('/', '').replace('.', '-')}.{domains.tasks}"
