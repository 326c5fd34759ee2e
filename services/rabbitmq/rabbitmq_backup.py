"""Makes one cluster again of nodes that were backed up at different times.

Holdfast stops one node after the other, and saves its volume. Each backup has a manifest of the
whole cluster at its time. After a restore, the cluster is that of the latest manifest.

The node with the latest backup starts first, and the others follow one by one, the oldest last. To
RabbitMQ they are nodes that were down for a while. If they started together, two older nodes could
elect a leader that lacks entries which the latest has applied, and Raft cannot repair that.

It needs Python 3.8 or later and nothing else but RabbitMQ.
"""

import json
import os
import re
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any, Dict, List, Mapping, Set

import instance
from rabbitmq_node import (
    DATABASE,
    FEATURE_FLAGS,
    NODE,
    START_COORDINATOR,
    ask,
    evaluate,
    release,
    require_caught_up,
    use_node,
    without_clients,
)

MANIFEST = Path("data/manifest.json")
"""Has the `time` of this volume's last backup, and the `nodes` and `copies` of all instances."""
RESTORING = Path("data/restoring")  # the node has not caught up since the restore
FORCE_LOAD = DATABASE / "force_load"  # the node starts without waiting for others, once
MEMBERS = DATABASE / "cluster_nodes.config"
LOAD_SECONDS = 3600.0

Volumes = Mapping[str, Mapping[str, Any]]
"""The results of `describe`, by instance."""

UNREGISTER_DELETED = """
[begin
    {ok, T} = dets:open_file(File),
    [ok = dets:delete(T, Name) || [{Name, Id}] <- dets:match(T, '$1'),
        not filelib:is_dir(filename:join(filename:dirname(File), Id))],
    ok = dets:close(T)
end || File <- filelib:wildcard("*/*/names.dets")],
halt().
"""
"""Removes the Raft members without a folder from the list of those that the node restarts."""

UNREADABLE = """
Loaded = fun(Q) -> case amqqueue:get_pid(Q) of
    {Id, _} ->
        not lists:member(node(), maps:get(nodes, amqqueue:get_type_state(Q))) orelse
        element(1, ra:local_query({Id, node()}, fun erlang:is_atom/1, 3600000)) =:= ok;
    Pid -> node(Pid) =/= node() orelse rabbit_mnesia:is_process_alive(Pid)
end end,
[rabbit_misc:rs(amqqueue:get_name(Q)) || Q <- ets:tab2list(rabbit_durable_queue),
    amqqueue:get_type(Q) =/= rabbit_stream_queue, not Loaded(Q)].
"""
"""Returns the classic and quorum queues of the node that it could not load."""


def copies() -> Set[str]:
    """Return the folders of this node's copies of quorum queues and streams.

    A queue that is deleted and declared again gets a folder with another name.
    """
    found = (*DATABASE.glob("quorum/*/*"), *DATABASE.glob("stream/*"))
    return {str(each) for each in found if each.is_dir()}


def describe() -> str:
    """Return what other instances need to know of this volume, as JSON."""
    return json.dumps(
        {
            "node": NODE.read_text(),
            "copies": sorted(copies()),
            "restoring": RESTORING.exists(),
            "manifest": json.loads(MANIFEST.read_text()) if MANIFEST.exists() else {"time": 0},
        }
    )


def all_volumes() -> Volumes:
    """Ask all placed instances about their volumes. Raises OSError."""
    found = {instance.NAME: json.loads(describe())}
    for name, host in instance.peers().items():
        try:
            found[name] = instance.get_json(f"http://{host}:{os.environ['WATCH_PORT']}/volume")
        except OSError as error:
            raise ConnectionError(f"{name} does not describe its volume: {error}") from error
    return found


# Backup --------------------------------------------------------------------------------------


def write_manifest() -> None:
    """Add the manifest to the volume of the stopped node."""
    if FEATURE_FLAGS.exists() and "khepri_db" in FEATURE_FLAGS.read_text():
        instance.fail(
            "the feature flag khepri_db is on, so a backup could not be restored, and none was"
            " made. Save the definitions with `rabbitmqctl export_definitions`."
        )
    advice = "No backup was made. `holdfast explain` tells what they wait for."
    volumes = all_volumes()
    nodes = set(re.findall(r"[\w-]+@[\w-]+", MEMBERS.read_text()))
    if changing := nodes ^ {each["node"] for each in volumes.values()}:
        instance.fail(f"nodes are joining or leaving: {', '.join(sorted(changing))}. {advice}")
    if any(each["restoring"] for each in volumes.values()):
        instance.fail(f"some nodes are still being restored. {advice}")
    draft = MANIFEST.with_suffix(".new")
    with draft.open("w") as file:
        json.dump(manifest_of(volumes, time.time()), file)
        file.flush()
        os.fsync(file)
    draft.replace(MANIFEST)


def before() -> None:
    """Write the manifest, and note the release in that of Holdfast."""
    write_manifest()
    with open(os.environ["BACKUP_NOTES"], "a") as notes:
        notes.write(f"VERSION={'.'.join(map(str, release()))}\n")


def manifest_of(volumes: Volumes, now: float) -> Dict[str, Any]:
    """Return a new manifest. It is later than all others, also if this agent's clock is slow."""
    return {
        "time": max(now, *(each["manifest"]["time"] + 1 for each in volumes.values())),
        "nodes": {name: each["node"] for name, each in volumes.items()},
        "copies": {name: each["copies"] for name, each in volumes.items()},
    }


def verify() -> None:
    """Start the restored node alone, and fail if it cannot load a queue."""
    node = NODE.read_text()
    use_node(node)
    FORCE_LOAD.touch()
    with without_clients(node, LOAD_SECONDS):
        unreadable = evaluate(UNREADABLE)
    if unreadable != "[]":
        instance.fail(f"RabbitMQ cannot load {unreadable} from this backup. Make a new one.")


# Restore -------------------------------------------------------------------------------------


def check_release() -> None:
    """End the program if the backup is of a later release: RabbitMQ has no downgrade."""
    noted, installed = json.loads(os.environ["RESTORE_NOTES"]).get("VERSION"), release()
    if noted and installed and tuple(map(int, noted.split("."))) > installed:
        instance.fail(
            f"the backup is of RabbitMQ {noted}, and this agent has an earlier release. Install"
            f" {noted} on the agents first."
        )


def prepare() -> None:
    """Return when the restored node may start."""
    require_addresses(json.loads(MANIFEST.read_text()))
    instance.wait_until_allowed(lambda: why_wait(all_volumes()), LOAD_SECONDS)
    volumes = all_volumes()
    latest = latest_first(volumes)[0]
    manifest = volumes[latest]["manifest"]
    require_addresses(manifest)
    if latest == instance.NAME:
        FORCE_LOAD.touch()
    elif manifest["nodes"][instance.NAME] == NODE.read_text():
        delete_copies(copies().difference(manifest["copies"][instance.NAME]))
    else:
        become_successor(manifest["nodes"])


def require_addresses(manifest: Mapping[str, Any]) -> None:
    """End the program if an instance had no agent yet. The next launch gets new addresses."""
    if missing := sorted(manifest["nodes"].keys() - {instance.NAME, *instance.peers()}):
        instance.fail(
            f"the restored node starts when these instances have agents: {', '.join(missing)}."
            f" A new service needs NODE_COUNT={len(manifest['nodes'])}."
        )


def latest_first(volumes: Volumes) -> List[str]:
    """Return the instances in the order in which they start."""
    return sorted(volumes, key=lambda name: (-volumes[name]["manifest"]["time"], name))


def why_wait(volumes: Volumes) -> str:
    """Return why this node must not start yet, or "". Raises OSError."""
    order = latest_first(volumes)
    for name in order[: order.index(instance.NAME)]:
        if volumes[name]["restoring"]:
            return f"{name} has a later backup, and must start first."
        try:
            ask(instance.peers()[name], "overview?columns=node")
        except OSError as error:
            return f"{name} does not answer ({error}). If that lasts, repeat `holdfast restore`."
    return ""


def delete_copies(folders: Set[str]) -> None:
    """Delete the copies of queues that were deleted after this node's backup.

    RabbitMQ would take them for copies of newer queues with the same names.
    """
    for folder in folders:
        shutil.rmtree(folder)
    subprocess.run(("erl", "-noshell", "-eval", UNREGISTER_DELETED), cwd=DATABASE, check=True)


def become_successor(nodes: Mapping[str, str]) -> None:
    """Make this the empty node that has replaced the one in the backup. The others fill it."""
    instance.say(f"was replaced after its backup, and starts empty as {nodes[instance.NAME]}")
    for each in DATABASE.iterdir():
        if each.is_dir():
            shutil.rmtree(each)
        elif each.name != "schema_version":
            each.unlink()
    (DATABASE / "successor").touch()  # with an empty folder, the node begins a new cluster
    names = ", ".join(f"'{node}'" for node in nodes.values())
    MEMBERS.write_text(f"{{[{names}], [{names}]}}.\n")
    NODE.write_text(nodes[instance.NAME])


def finish() -> None:
    """Let the next node start if this one has caught up. Otherwise end the program."""
    if len(ask(instance.HOST, "nodes?columns=name")) == 1:
        instance.fail("the node has not found its cluster. Repeat `holdfast restore`.")
    require_caught_up(evaluate(START_COORDINATOR))
    RESTORING.unlink()
