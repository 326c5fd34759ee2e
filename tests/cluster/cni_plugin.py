#!/usr/bin/env python3
"""A CNI plugin: a pair of virtual interfaces into the container's network namespace.

Agents of the playground listen on loopback addresses. So only 127.0.0.1 is the container's own, and
the others are routed to this machine. A relay forwards the mapped TCP ports of the agent's address.
It ends with the agent, or when the container's file in the network's folder `state` is deleted.
"""

import ctypes
import json
import os
import select
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Any

CLONE_NEWNET = 0x40000000
PREFIX = "10.213.7"
PIDFD_OPEN = 434  # conda-forge's Python has no function for it


def run(*command: str) -> None:
    path = "/usr/sbin:/usr/bin:/sbin:/bin"
    subprocess.run(command, check=True, env={"PATH": path}, stdout=subprocess.DEVNULL)


def enter(namespace: str) -> None:
    """Have this thread, and what it starts, in that network namespace."""
    with open(namespace) as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def add(name: str, namespace: str, interface: str) -> dict[str, Any]:
    """Connect the namespace. The kernel deletes both interfaces with it."""
    number = claim(name)
    outside, inside = (f"{PREFIX}.{4 * number + i}" for i in (1, 2))
    bring_up(f"hfcni{number}", outside)
    host = os.open("/proc/self/ns/net", os.O_RDONLY)
    give(name, namespace)
    enter(namespace)
    run("ip", "link", "set", name, "name", interface)
    bring_up(interface, inside)
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", "127.0.0.1/32", "dev", "lo")
    run("ip", "address", "delete", "127.0.0.1/8", "dev", "lo")
    run("ip", "route", "add", "default", "via", outside)
    enter(f"/proc/self/fd/{host}")
    return {"cniVersion": "0.2.0", "ip4": {"ip": f"{inside}/30", "gateway": outside}}


def claim(peer: str) -> int:
    """Make a pair of interfaces; return its number, which no other one on this machine has."""
    for number in range(1, 60):
        try:
            run("ip", "link", "add", f"hfcni{number}", "type", "veth", "peer", "name", peer)
        except subprocess.CalledProcessError:
            continue
        return number
    raise SystemExit("no address is left")


def bring_up(interface: str, address: str) -> None:
    Path(f"/proc/sys/net/ipv4/conf/{interface}/route_localnet").write_text("1")
    run("ip", "address", "add", f"{address}/30", "dev", interface)
    run("ip", "link", "set", interface, "up")


def give(interface: str, namespace: str) -> None:
    """Move an interface into the namespace, which `ip` knows by a process in it."""
    here = os.stat("/proc/self/ns/net").st_ino
    pid = os.fork()
    if pid == 0:
        enter(namespace)
        signal.pause()
    try:
        while os.stat(f"/proc/{pid}/ns/net").st_ino == here:
            time.sleep(0.005)
        run("ip", "link", "set", interface, "netns", str(pid))
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def relay(mappings: list[dict[str, Any]], inside: str, alive: Path) -> None:
    """Forward the ports in a new process."""
    agent = ctypes.CDLL(None).syscall(PIDFD_OPEN, os.getppid(), 0)
    assert agent >= 0
    variables = Path(f"/proc/{os.getppid()}/environ").read_text().split("\0")
    ip = dict(each.split("=", 1) for each in variables if each)["LIBPROCESS_IP"]
    servers = {
        socket.create_server((ip, each["host_port"]), reuse_port=True): each["container_port"]
        for each in mappings
        if each.get("protocol", "tcp") == "tcp"
    }
    if not servers or os.fork():
        return
    for descriptor in (0, 1, 2):
        os.dup2(os.open(os.devnull, os.O_RDWR), descriptor)
    while alive.exists() and agent not in (
        ready := select.select([agent, *servers], [], [], 0.1)[0]
    ):
        for server in ready:
            near, _ = server.accept()
            threading.Thread(target=forward, args=(near, (inside, servers[server]))).start()
    os._exit(0)


def forward(near: socket.socket, target: tuple[str, int]) -> None:
    with near, socket.create_connection(target) as far:
        answers = threading.Thread(target=copy, args=(far, near))
        answers.start()
        copy(near, far)
        answers.join()


def copy(source: socket.socket, sink: socket.socket) -> None:
    try:
        while data := source.recv(65536):
            sink.sendall(data)
    finally:
        sink.shutdown(socket.SHUT_WR)


def main() -> None:
    conf = json.load(sys.stdin)
    name = f"hf{os.environ['CNI_CONTAINERID'][:8]}"
    asked = Path(conf["state"], f"asked-{name}")
    if os.environ["CNI_COMMAND"] == "ADD":
        result = add(name, os.environ["CNI_NETNS"], os.environ["CNI_IFNAME"])
        asked.write_text(json.dumps(conf["args"]))
        mappings = conf["args"]["org.apache.mesos"]["network_info"].get("port_mappings", [])
        relay(mappings, result["ip4"]["ip"].partition("/")[0], asked)
        print(json.dumps(result))
    else:
        asked.unlink(missing_ok=True)


def cni_network(folder: Path, name: str) -> dict[str, str]:
    """Define a network with this plugin in the folder; return the settings for its agents."""
    for each in ("plugins", "networks", "state"):
        (folder / each).mkdir(parents=True)
    start = shlex.join([sys.executable, "-I", "-S", __file__])
    (folder / "plugins/pair").write_text(f"#!/bin/sh\nexec {start}\n")
    (folder / "plugins/pair").chmod(0o755)
    network = {"name": name, "type": "pair", "state": str(folder / "state")}
    (folder / f"networks/{name}.conf").write_text(json.dumps(network))
    return {
        "MESOS_NETWORK_CNI_CONFIG_DIR": str(folder / "networks"),
        "MESOS_NETWORK_CNI_PLUGINS_DIR": str(folder / "plugins"),
        # By default all agents of this machine would keep their namespaces in one folder.
        "MESOS_NETWORK_CNI_ROOT_DIR_PERSIST": "true",
    }


if __name__ == "__main__":
    main()
