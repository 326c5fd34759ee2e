"""Finds the faults of a RabbitMQ node that serves, of its cluster, and of its quorum queues.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import shlex
import socket
import ssl
import time
from contextlib import suppress
from typing import Any, Collection, Iterator, List, Mapping, Sequence
from urllib.error import HTTPError

import instance
from alerts import NEAR, Alert
from rabbitmq_node import NODE, ask

COLUMNS = (
    "name,running,partitions,mem_alarm,mem_used,mem_limit,disk_free_alarm,disk_free_limit,"
    "fd_used,fd_total,proc_used,proc_total"
)
NEAR_MEMORY = 0.9
"""A small node uses more than NEAR of its limit without any messages."""
QUEUES_SECONDS = 30.0
"""Between two looks at the queues, which cost more than the others."""
BLOCKED = "All publishers of the cluster are blocked"
QUEUES = (
    "type `holdfast connect -- list_queues name messages consumers memory`, with -p for another"
    " virtual host"
)
REVIVE = (
    f"To end that, type `holdfast connect rabbitmq-upgrade --instance {instance.NAME} -- revive`"
)
OF_PROCESSES = {
    "rabbit_stream_coordinator": "coordinator_status",
    "rabbitmq_metadata": "metadata_store_status",
}

Node = Mapping[str, Any]


class Faults:
    """Looks at this instance's node. The first node that runs tells the faults of the cluster."""

    def __init__(self) -> None:
        self._of_queues: List[Alert] = []
        self._next = 0.0

    def __call__(self) -> Iterator[Alert]:
        nodes = ask(instance.HOST, f"nodes?columns={COLUMNS}")
        own = {each["name"]: each for each in nodes}[NODE.read_text()]
        yield from of_resources(own)
        yield from of_clients()
        if own["partitions"]:
            text = (
                f"it is partitioned from {few(own['partitions'])}: their definitions may differ."
                " Repair the network. Then restart the nodes of the smaller side with `holdfast"
                " pod restart`, which drops what only they have"
            )
            yield Alert("partition", text, 30)
        running = sorted(each["name"] for each in nodes if each["running"])
        is_first = running[:1] == [own["name"]]
        yield from (each._replace(tells=is_first) for each in of_strangers(nodes))
        if len(running) < len(nodes):
            # Queues lack members, also in a backup or restore. The scheduler reports that node.
            self._of_queues = []
        elif time.monotonic() >= self._next:
            self._of_queues = [*of_members()]  # if it fails, each look asks again, and fails
            self._next = time.monotonic() + QUEUES_SECONDS
        yield from self._of_queues


def of_resources(node: Node) -> Iterator[Alert]:
    limit = f"its limit of {node['mem_limit'] / 2**20:.0f} MB"
    remedy = f"Let consumers read the long queues, or increase NODE_MEM. To find them, {QUEUES}"
    if node["mem_alarm"]:
        yield Alert("memory alarm", f"memory alarm: it is above {limit}. {BLOCKED}. {remedy}", 10)
    if node["mem_used"] > NEAR_MEMORY * node["mem_limit"]:
        text = f"it uses over {NEAR_MEMORY:.0%} of {limit}, which blocks all publishers. {remedy}"
        yield Alert("memory", text, 300, not node["mem_alarm"])
    if node["disk_free_alarm"]:
        text = (
            f"disk alarm: the disk of its volume has less than"
            f" {node['disk_free_limit'] / 2**20:.0f} MB free. {BLOCKED}. Make room on that disk, or"
            f" let consumers read the long queues: {QUEUES}"
        )
        yield Alert("disk alarm", text, 10)
    for key, what in (("fd", "file descriptors"), ("proc", "Erlang processes")):
        if node[f"{key}_used"] > NEAR * node[f"{key}_total"]:
            text = (
                f"it uses over {NEAR:.0%} of its {node[f'{key}_total']} {what}, and accepts no"
                " connections near that limit. Find the client that leaks connections, channels or"
                " queues: `holdfast connect -- list_connections peer_host user channels`"
            )
            yield Alert(key, text, 30)


def of_clients() -> Iterator[Alert]:
    """Yield why the node turns clients away."""
    control = f"holdfast connect --instance {instance.NAME} --"
    try:
        address = (instance.HOST, int(os.environ["CLIENT_PORT"]))
        with socket.create_connection(address, instance.SECONDS) as connection:
            greet(connection)
    except socket.timeout:
        text = (
            "its API answers, but new clients wait in vain, as at connection_max. Raise that in"
            f" SETTINGS, or find who leaks connections: `{control} list_connections peer_host user`"
        )
        yield Alert("full", text, 60)
    except ConnectionRefusedError:  # if the API is closed too, the health check warns
        text = f"its API answers, but its port for clients is closed, as after `drain`. {REVIVE}"
        yield Alert("closed", text, 30)
    for name in failure_of("virtual-hosts").get("virtual-hosts", ()):
        text = (
            f"its virtual host {name!r:.40} is down, and takes no clients. Its log has the cause."
            f" Then type `{control} restart_vhost -p {shlex.quote(name)}`"
        )
        yield Alert(f"virtual host {name}", text, 60)


def greet(connection: socket.socket) -> None:
    """Return when the node takes the connection. The kernel does so also while the node is full."""
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations("server.ca")
    with suppress(ssl.SSLError, ConnectionResetError):  # a refusal is an answer, too
        trust.wrap_socket(connection, server_hostname=instance.HOST).close()


def of_strangers(nodes: Sequence[Node]) -> Iterator[Alert]:
    """Yield the nodes that are down, and that no instance will start again."""
    pod = instance.NAME.rpartition("-")[0]
    running = {each["name"].partition("@")[2] for each in nodes if each["running"]}
    for name in (each["name"] for each in nodes if not each["running"]):
        host = name.partition("@")[2]
        if host in running or not re.fullmatch(rf"{pod}-\d+", host):
            text = (
                f"the node {name} is down and belongs to no instance, but counts for the majority."
                f" If it is gone for good, type `holdfast connect -- forget_cluster_node {name}`"
            )
            yield Alert(f"stranger {name}", text, 60)


def of_members() -> Iterator[Alert]:
    """Yield what has no majority, or would lose it with this node.

    Besides quorum queues, later versions list streams, their coordinator, and the metadata store.
    """
    queues = failure_of("node-is-quorum-critical").get("queues", ())
    if queues:
        first = min(queues, key=lambda each: each["name"])  # the one that `few` names
        text = (
            f"all nodes run, but these have no majority without this one, so it may not"
            f" stop: {few([each['name'] for each in queues])}. Add or restart their members:"
            f" {status_command(first)}"
        )
        yield Alert("members", text, 600)  # a new node gets its members one after the other


def failure_of(check: str) -> Mapping[str, Any]:
    """Return what a health check of the node says if it fails. Raises OSError."""
    try:
        ask(instance.HOST, f"health/checks/{check}")
    except HTTPError as error:
        if error.code != 503:
            raise
        return dict(json.load(error))
    return {}


def status_command(queue: Mapping[str, Any]) -> str:
    """Return the command that shows the members of a queue, a stream or a part of RabbitMQ."""
    if queue["type"] == "process":
        command = OF_PROCESSES.get(queue["name"], "cluster_status")
        return f"`holdfast connect rabbitmq-diagnostics -- {command}`"
    command = "stream_status" if "stream" in queue["type"] else "quorum_status"
    words = shlex.join((command, "-p", queue["virtual_host"], queue["name"]))
    return f"`holdfast connect rabbitmq-queues -- {words}`"


def few(names: Collection[str]) -> str:
    first = min(names)[:40]
    return first if len(names) == 1 else f"{first} and {len(names) - 1} more"
