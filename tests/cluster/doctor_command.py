"""Runs `holdfast doctor` on a cluster, and looks for what it has left there."""

import json
import os
import subprocess
import sys

import requests

from holdfast.zookeeper.client import new_client


def start(cluster, *options):
    command = [sys.executable, "-m", "holdfast_cli.main", "doctor", "--json", *options]
    variables = {**os.environ, **cluster.variables, "HOLDFAST_HOST": cluster.state.block.zookeeper}
    return subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True)


def doctor(cluster, *options):
    """Return the exit code, the checks of the cluster, and the agents."""
    with start(cluster, *options) as process:
        report = json.loads(process.communicate(timeout=200)[0])
    return process.returncode, report["cluster"], report["agents"]


def results(checks):
    return {name: check["result"] for name, check in checks.items()}


def leftovers(cluster):
    state = requests.get(f"{cluster.leader()}/state", timeout=10).json()
    client = new_client(cluster.zookeeper_address)
    client.start()
    nodes = set(client.get_children("/")) - {"mesos", "zookeeper"}
    client.stop()
    client.close()
    reserved = [role for agent in state["slaves"] for role in agent["reserved_resources"]]
    names = (name for _, folders, _ in os.walk(cluster.directory) for name in folders)
    stores = [name for name in names if name.startswith("holdfast-runtimes")]
    return [*state["frameworks"], *nodes, *reserved, *stores]
