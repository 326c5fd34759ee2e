"""Translates networks, ports and virtual addresses, as Marathon's AppNormalization reads them."""

import re
from typing import Any

from holdfast.service.task_env import env_name
from holdfast.service.writer import Raw
from holdfast_cli.start.marathon.draft import Pod, Task, free_name
from holdfast_cli.start.marathon.fields import Fields
from holdfast_cli.start.marathon.left_out import SERVICE_PORT

_BRIDGE = "mesos-bridge"
_PORT_NAME = re.compile(r"[A-Za-z0-9_.-]+")


def read_networks(pod: Pod) -> None:
    for network in pod.source.children("networks"):
        mode = network.choice("mode", "container", "container/bridge", "host")
        if mode != "host":
            _join(pod, network, network.text("name") if mode == "container" else _BRIDGE)


def read_old_network(pod: Pod, docker: Fields) -> None:
    """Read the form before Marathon 1.5."""
    address = pod.source.child("ipAddress")
    mode = docker.choice("network", "", "HOST", "BRIDGE", "USER")
    if mode == "BRIDGE":
        _join(pod, address, _BRIDGE)
    elif mode == "USER" or (not mode and pod.source.has("ipAddress")):
        _join(pod, address, address.text("networkName"))


def _join(pod: Pod, network: Fields, name: str) -> None:
    if not name:
        network.note("", "names no network, so `dcos` is used; change it if yours is another")
    if pod.under_docker:
        why = f"agents need the CNI network {name or 'dcos'}, because Docker's is not used"
        pod.source.note("", f"{why}. If they lack it, import the app with the host's network")
    labels = ",".join(f"{key}:{value}" for key, value in network.pairs("labels").items())
    pod.origins[f"networks.{name or 'dcos'}"] = (network, "")
    pod.named("networks")[name or "dcos"] = {"labels": labels} if labels else Raw("{}")


def read_app_ports(pod: Pod, task: Task) -> None:
    """Add the ports, with the variables of Marathon's EnvironmentHelper."""
    asked = _mappings(pod, task) if pod.named("networks") else _definitions(task)
    for index, (name, port) in enumerate(task.ports.items()):
        port["env-key"] = key = f"PORT{index}"
        task.offered.setdefault("PORT", f"${key}")
        task.offered["PORTS"] = f"{task.offered['PORTS']},${key}" if index else f"${key}"
        # Marathon keeps a dash in the name. A shell can only read the variable without one.
        for_shells = name != key.lower() and env_name(name)
        own = task.name_in_marathon(name)
        as_in_marathon = _PORT_NAME.fullmatch(own) and own.upper()
        for alias in filter(None, (asked[index], as_in_marathon, for_shells)):
            task.offered[f"PORT_{alias}"] = f"${key}"


def _definitions(task: Task) -> list[int]:
    """Add the ports in the agent's network, and return the numbers that the app has for them."""
    app = task.source
    is_fixed = app.flag("requirePorts")
    if app.has("portDefinitions"):
        app.skip("ports")  # Marathon prints the same numbers in both
        numbers = [port.whole("port") for port in app.children("portDefinitions")]
        for port, number in zip(app.children("portDefinitions"), numbers, strict=True):
            _add(task, port, port.text("protocol"), {"port": number if is_fixed else 0})
    else:
        listed = app.limited("ports")
        numbers = [listed.whole(each) for each in listed.values] if app.has("ports") else [0]
        for index, number in enumerate(numbers):
            name = f"port{index}" if app.has("ports") else "default"
            task.ports[name] = {"port": number if is_fixed else 0, "advertise": True}
    if any(numbers) and not is_fixed:
        key = "portDefinitions" if app.has("portDefinitions") else "ports"
        app.note(key, f"without requirePorts the task gets any free ports. {SERVICE_PORT}")
    return numbers


def _mappings(pod: Pod, task: Task) -> list[int]:
    """Add the ports in a network of the container, and return their numbers there."""
    app = task.source
    container = app.child("container")
    owner = container if container.has("portMappings") else container.child("docker")
    discovered = app.child("ipAddress").child("discovery").children("ports")
    numbers = []
    for port in discovered or owner.children("portMappings"):
        numbers.append(port.whole("number" if discovered else "containerPort"))
        _add(task, port, port.text("protocol"), _numbers(pod, port, numbers[-1]))
    if not numbers and not owner.has("portMappings"):
        task.ports["default"] = {"port": 0, "advertise": True}
    # Marathon adds a mapping for each further port definition.
    defined = app.values.get("portDefinitions") or app.values.get("ports")
    for index in range(len(task.ports), len(defined) if isinstance(defined, list) else 0):
        task.ports[free_name(f"port{index}", task.ports)] = {"port": 0, "advertise": True}
    return numbers + [0] * (len(task.ports) - len(numbers))


def read_endpoints(pod: Pod, task: Task) -> None:
    """Add the ports of a pod's container, with the variables of Marathon's TaskGroupBuilder."""
    for endpoint in task.source.children("endpoints"):
        inside, name = endpoint.whole("containerPort"), env_name(endpoint.required("name"))
        keys = {**_numbers(pod, endpoint, inside), "env-key": f"EP_HOST_{name}"}
        _add(task, endpoint, ",".join(endpoint.texts("protocol")), keys)
        listens = inside if pod.named("networks") else keys["port"]
        for each in pod.tasks.values() if listens else [task]:
            each.offered[f"ENDPOINT_{name}"] = str(listens or f"$EP_HOST_{name}")
            each.offered |= {f"EP_CONTAINER_{name}": str(inside)} if inside else {}
        if not listens and len(pod.tasks) > 1:
            endpoint.note("", "only this task gets the number; if others need it, set a `hostPort`")


def join_protocols(task: Task) -> None:
    """Make one port of a TCP port and a UDP port that have the same numbers."""

    def numbers(port: dict[str, Any]) -> tuple[int, int | None]:
        return port["port"], port.get("container-port")

    of_tcp = {numbers(port): name for name, port in task.ports.items() if "protocol" not in port}
    for name, port in list(task.ports.items()):
        if port["port"] and port.get("protocol") == "udp" and numbers(port) in of_tcp:
            twin = task.ports[of_tcp[numbers(port)]]
            twin |= task.ports.pop(name) | twin | {"protocol": "tcp,udp"}
            task.rename_ports({name: of_tcp[numbers(port)]})
            task.rename_variable(port["env-key"], twin["env-key"])
            task.offered[port["env-key"]] = f"${twin['env-key']}"


def name_ports(task: Task, prefix: str, in_group: bool) -> None:
    """Rename the ports whose names are not possible in svc.yml. Virtual addresses keep theirs."""
    # The names must be unique in a service, and a check would take 80 for the port's number.
    if in_group or any(map(str.isdigit, task.ports)):
        task.rename_ports({name: f"{prefix}-{name}" for name in task.ports})
    vips = {name: port["vip"]["prefix"] for name, port in task.ports.items() if "vip" in port}
    of_others = {vip for name, vip in vips.items() if vip != name}
    for name in [each for each in task.ports if each in of_others]:
        new = free_name(f"{name}-port", dict.fromkeys((*task.ports, *vips.values())))
        why = f"because the VIP of another port is called {name}"
        (task.port_source(name) or task.source).note("", f"the endpoint is called {new}, {why}")
        task.rename_ports({name: new})


def _numbers(pod: Pod, port: Fields, inside: int) -> dict[str, Any]:
    networks, outside = pod.named("networks"), port.whole("hostPort")
    if not networks:
        return {"port": outside}
    if _BRIDGE in networks:
        return {"port": outside, "container-port": inside or None}
    if port.has("hostPort"):
        port.note("hostPort", f"left out: only {_BRIDGE} maps ports; use the container's address")
    return {"port": inside}


def _add(task: Task, port: Fields, protocol: str, keys: dict[str, Any]) -> None:
    name = free_name(port.text("name") or f"port{len(task.ports)}", task.ports)
    if port.text("name") not in ("", name):
        port.note("name", f"is now {name}, because a name is unique, of letters, digits and dashes")
    if "udp" in protocol.lower():
        keys["protocol"] = "tcp,udp" if "tcp" in protocol.lower() else "udp"
    task.ports[name] = keys = {**keys, "advertise": True}
    task.origins[f"ports.{name}"] = (port, "")
    labels = port.child("labels")
    for label, value in port.pairs("labels").items():
        found = re.fullmatch(r"([\w./-]+):([0-9]{1,5})", value)
        if not found or not label.upper().startswith("VIP") or "vip" in keys:
            labels.note(label, "left out: a port has one `vip` and no labels; label the task")
            continue
        keys["vip"] = {"prefix": found[1].replace("/", ""), "port": int(found[2])}
        if re.fullmatch("[0-9.]+", found[1]):
            labels.note(label, "DC/OS sends clients to the old app, too; stop that app first")
        else:
            labels.note(
                label,
                "the address now has the service's name instead of `marathon`; give"
                " clients the address from `holdfast endpoints`",
            )
