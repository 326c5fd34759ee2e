"""One RabbitMQ node, on the volume ./data.

Usage: python3 server.py create|replace|run|ready|health|alive|watch|manifest|verify|restore-check

create   hook of a first instance: only the first of all begins a cluster, the others join it
replace  hook of an instance that takes over from a lost one: removes the lost node from the cluster
         and its queues, and joins; never begins a cluster
run      starts the node; after a move it first tells the others its address
ready    readiness check: the node serves clients, and has caught up with its quorum queues; a new
         one first gets members of them
health   health check: fails only if Erlang runs, and RabbitMQ in it has stopped for good; warns of
         maintenance mode
alive    succeeds while the node answers
watch    answers the disruption check, and looks for faults
manifest before a backup: notes on the volume which nodes and queues the cluster has
verify   checks a backup that was restored on trial
restore-check
         fails for a backup of a later release of RabbitMQ

Nodes are named after their instances, which Erlang finds by a file of its own. So a node keeps its
name wherever it runs. No epmd is needed: all nodes of a service have the same port.

It needs Python 3.8 or later and nothing else but RabbitMQ.
"""

import json
import os
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, Callable, Dict, Iterable, Mapping, Set
from urllib.error import HTTPError

import alerts
import instance
import rabbitmq_backup as backup
from rabbitmq_alerts import REVIVE, Faults
from rabbitmq_node import (
    DATABASE,
    FEATURE_FLAGS,
    HOSTS,
    MONITOR,
    NODE,
    START_COORDINATOR,
    ask,
    control,
    evaluate,
    hosts,
    monitor_password,
    require_caught_up,
    server_command,
    use_node,
    without_clients,
)
from rabbitmq_queues import led_without_quorum

SERVED = Path("data/served")  # this volume has served clients
NEW = Path("data/new")  # the node is in the cluster, but not yet in its queues
STARTING = Path("starting")  # not ready since its start; afterwards the check must be cheap
HOSTS_SECONDS = 5.0
"""Erlang reads its file of hosts again after so long."""

ANNOUNCE_SECONDS = 60.0

AT_WORK = """
case catch (rabbit:is_running() andalso rabbit_maintenance:is_being_drained_local_read(node())) of
    true -> drained;
    _ -> rabbit:is_running() orelse rabbit:is_booting()
        orelse is_pid(whereis(rabbit_outside_app_process))
end.
"""
"""Returns `drained` in maintenance mode, which also closes the port of the API. Otherwise whether
RabbitMQ serves, starts, or pauses until it reaches a majority."""

JOIN_STREAMS = """
{All, Running} = {rabbit_nodes:all(), rabbit_nodes:all_running()},
C = rabbit_stream_coordinator,
Offsets = fun(Q) -> catch osiris_writer:query_replication_state(amqqueue:get_pid(Q)) end,
Streams = [{Q, Id, Nodes, Offsets(Q)} || Q <- rabbit_amqqueue:list(),
    amqqueue:get_type(Q) =:= rabbit_stream_queue,
    #{name := Id, nodes := Nodes} <- [amqqueue:get_type_state(Q)],
    2 * length(Nodes -- Running) < length(Nodes)],
timer:sleep(500),
Waits = fun(Q, Id, Nodes, Before) -> case {Nodes -- All, lists:member(node(), Nodes)} of
    {[Lost | _], _} -> C:delete_replica(Id, Lost), true;
    {[], false} when length(All) =< 3; length(Nodes) rem 2 =:= 0 -> C:add_replica(Q, node()), true;
    {[], false} -> false;
    {[], true} -> try
        {Wanted, _} = maps:get(node(amqqueue:get_pid(Q)), Before),
        element(1, maps:get(node(), Offsets(Q))) < Wanted
    catch error:_ -> true end
end end,
Views = [{M, Leader} || Streams =/= [], N <- nodes(), {ok, M, Leader} <- [ra:members({C, N})]],
[begin ra:cast_aux_command(Leader, maybe_resize_coordinator_cluster), C end
    || {M, Leader} <- lists:sublist(Views, 1),
    not lists:member({C, node()}, M) orelse [N || {_, N} <- M] -- All =/= []]
++ [rabbit_misc:rs(amqqueue:get_name(Q)) || {Q, Id, Nodes, Before} <- Streams,
    Waits(Q, Id, Nodes, Before)].
"""
"""Takes the next step to put this node in place of a lost one in each stream, and in their
coordinator. Returns those in which it has not caught up yet. RabbitMQ has no `grow` for streams,
and 3.10 no command that removes a lost node from them."""


def belongs_to(node: str, pod: str) -> bool:
    """Return whether it is a node of that pod instance, on its present or on a former volume."""
    return node.partition("@")[2] == pod


# create, replace -----------------------------------------------------------------------------


def create() -> None:
    if instance.INDEX == 0 and not instance.peers():
        NODE.write_text(f"rabbit@{instance.NAME}")
    elif not NODE.exists():
        join(f"rabbit@{instance.NAME}")


def replace() -> None:
    if not NODE.exists():
        join(f"rabbit-{int(time.time())}@{instance.NAME}", start_without_lost)


def join(node: str, if_none_serves: Callable[[], None] = lambda: None) -> None:
    """Make this volume's database, as a new node of the others' cluster."""
    use_node(node)
    known = ""

    def unknown() -> str:
        nonlocal known
        try:
            known = a_node()
        except OSError:
            if_none_serves()
            raise
        return ""

    instance.wait_until_allowed(unknown)
    instance.wait_until_allowed(lambda: forget_former(known))
    tell_address(known)
    subprocess.run(("rm", "-rf", str(DATABASE)), check=True)  # left by an interrupted run
    with without_clients(node):
        control(node, "rabbitmqctl", "stop_app")
        control(node, "rabbitmqctl", "join_cluster", known)
    NEW.touch()
    NODE.write_text(node)


def start_without_lost() -> None:
    """Let the other nodes start if they wait for the lost one.

    After a loss of power of all, each waits for the one that may have stopped last. The lost one
    was given up by name, and all others must be there, so nothing else can be missing.
    """
    port = os.environ["WATCH_PORT"]
    others = [instance.get(f"http://{host}:{port}/node") for host in instance.peers().values()]
    if not others:
        return
    names = ", ".join(f"'{each.strip()}'" for each in others)
    control(
        others[0].strip(),
        "rabbitmqctl",
        "eval",
        f"[] = [{names}] -- mnesia:system_info(running_db_nodes),"
        " [yes = mnesia:force_load_table(T) || T <- mnesia:system_info(tables),"
        " mnesia:table_info(T, storage_type) =:= disc_copies,"
        " mnesia:table_info(T, where_to_read) =:= nowhere].",
    )


def a_node() -> str:
    """Return the name of a node that serves. Raises OSError if there is none."""
    told = "no other instance is known"
    for name, host in instance.peers().items():
        try:
            return str(ask(host, "overview?columns=node")["node"])
        except OSError as error:
            told = f"{name} does not answer: {error}"
    raise ConnectionError(told)


def forget_former(known: str) -> str:
    """Remove the nodes of lost volumes of this instance. Return why that is not possible yet."""
    host = next(host for host in instance.peers().values())
    for each in ask(host, "nodes?columns=name,running"):
        if not belongs_to(each["name"], instance.NAME):
            continue
        if each["running"]:
            return f"The former node {each['name']} is still in the cluster: its machine may run."
        instance.say(f"removes the node {each['name']} from the cluster")
        control(known, "rabbitmq-queues", "shrink", each["name"])
        control(known, "rabbitmqctl", "forget_cluster_node", each["name"])
    return ""


def tell_address(known: str) -> None:
    """Tell all nodes that run where this instance is now."""
    write = f"rpc:multicall(file, write_file, [{json.dumps(str(HOSTS))}, {json.dumps(hosts())}])."
    control(known, "rabbitmqctl", "eval", write)


# run, ready, health --------------------------------------------------------------------------


def run() -> None:
    """Become the server."""
    if not NODE.exists():
        instance.fail("the volume has no data/node: neither create nor replace finished here")
    if SERVED.exists() and not DATABASE.exists():
        instance.fail(
            f"the files of RabbitMQ are gone from the volume ({DATABASE}). Nothing was started: the"
            " others take this node for one that has its messages. Replace the pod."
        )
    if backup.RESTORING.exists():
        backup.prepare()
    STARTING.touch()
    adopt_feature_flags()
    use_node(NODE.read_text())
    if "MOVED_FROM_IP" in os.environ:
        announce_move()
    for file, text in (("own.conf", settings()), ("users.json", json.dumps(users()))):
        Path(file).touch(0o600)
        Path(file).write_text(text)
    Path("plugins").write_text("[rabbitmq_management, rabbitmq_prometheus].\n")
    command = server_command(NODE.read_text())
    os.execv(command, [command])


def announce_move() -> None:
    """Tell the others the new address. The start of a node hangs if they cannot connect to it.

    It starts nevertheless if none answers: nodes that are down get the address at their launch.
    """
    deadline, why = time.monotonic() + ANNOUNCE_SECONDS, "no other instance is known"
    while time.monotonic() < deadline:
        told = False
        for name, host in instance.peers().items():  # one that is cut off tells nobody else
            try:
                tell_address(instance.get(f"http://{host}:{os.environ['WATCH_PORT']}/node").strip())
            except OSError as error:
                why = f"{name}: {error}"
                instance.say(f"cannot tell its new address to {why}")
            else:
                told = True
        if told:
            time.sleep(HOSTS_SECONDS)
            return
        time.sleep(1)
    instance.say(f"starts without telling its new address. Restart the nodes that run. {why}")


def adopt_feature_flags() -> None:
    """Copy the feature flags to the volume, if an earlier release has left them on the agent."""
    former = Path(f"/var/lib/rabbitmq/mnesia/{NODE.read_text()}-feature_flags")
    if SERVED.exists() and not FEATURE_FLAGS.exists() and former.exists():
        FEATURE_FLAGS.write_text(former.read_text())


def settings() -> str:
    memory, disk = int(os.environ["MEMORY_MB"]), int(os.environ["DISK_MB"])
    return Path("rabbitmq.conf").read_text() + "".join(
        f"{name} = {value}\n"
        for name, value in {
            "cluster_name": os.environ["FRAMEWORK_NAME"],
            "total_memory_available_override_value": f"{memory}MB",
            "vm_memory_high_watermark.relative": "0.6",
            "disk_free_limit.absolute": f"{disk // 10}MB",
            # Quorum queues hold up to three times as much in memory.
            "raft.wal_max_size_bytes": memory * 2**20 // 16,
            **instance.settings(),
        }.items()
    )


def users() -> Mapping[str, Any]:
    """Return the users that each start defines: their passwords are always those of the secrets."""
    client, every = "rabbitmq", ".*"
    permissions = {"configure": every, "write": every, "read": every}
    return {
        "users": [
            {"name": client, "password": os.environ["PASSWORD"], "tags": ["administrator"]},
            {"name": MONITOR, "password": monitor_password(), "tags": ["monitoring"]},
        ],
        # Durable queues of clients that name no type are quorum queues.
        "vhosts": [{"name": "/", "metadata": {"default_queue_type": "quorum"}}],
        "permissions": [{"user": client, "vhost": "/", **permissions}],
    }


def ready() -> None:
    ask(instance.HOST, f"health/checks/port-listener/{os.environ['CLIENT_PORT']}")
    if backup.RESTORING.exists():
        backup.finish()
    elif STARTING.exists() and any(DATABASE.glob("stream/*")):
        evaluate(START_COORDINATOR)
    if NEW.exists():
        node = NODE.read_text()
        # Queues have three members by default. Those of larger clusters may have lost one.
        which = "all" if len(ask(instance.HOST, "nodes?columns=name")) <= 3 else "even"
        control(node, "rabbitmq-queues", "grow", node, which)
        if (streams := evaluate(JOIN_STREAMS)) != "[]":
            instance.fail(f"the node has not caught up with these streams yet: {streams}")
        require_caught_up()  # a backup may stop it as soon as it is ready
        NEW.unlink()
    elif STARTING.exists():
        require_caught_up()  # the disruption check counts every member that runs
    STARTING.unlink(missing_ok=True)
    SERVED.touch()


def health() -> None:
    """End the program if the node needs a restart. If its start after a pause fails, RabbitMQ
    neither tries again nor ends."""
    try:
        ask(instance.HOST, "whoami")
    except OSError:
        with suppress(OSError):  # Erlang does not run yet, or is busy
            state = evaluate(AT_WORK)
            if state == "drained":
                print(f"{alerts.PREFIX}it is in maintenance mode, and takes no clients. {REVIVE}")
            elif state == "false":
                instance.fail("RabbitMQ has stopped, and does not wait for other nodes either")


# watch ---------------------------------------------------------------------------------------


def may_stop(question: instance.Question) -> str:
    host = question.hosts.get(question.pod)
    if host is None:
        return ""  # it is down anyway, and all others answer
    try:
        ask(host, "health/checks/node-is-quorum-critical")
    except HTTPError as error:
        if error.code != 503:
            return f"it does not tell whether its queues can do without it: {error}"
        told: Dict[str, Any] = json.load(error)
        queues = ", ".join(each["readable_name"] for each in told.get("queues", ()))
        return f"{told['reason']}: {queues}"
    if question.action == "replace":
        kept = streams_at(question.others.values())
        alone = [each for each in led_without_quorum(host) if kept.isdisjoint(each.folders)]
        queues = ", ".join(f"'{each.name}' in vhost '{each.vhost}'" for each in alone)
        return f"only it has the messages of these queues: {queues}" if queues else ""
    return ""


def streams_at(hosts: Iterable[str]) -> Set[str]:
    """Return the streams that the volumes there have, as `Queue.folders` names them."""
    port = os.environ["WATCH_PORT"]
    told = (instance.get_json(f"http://{host}:{port}/volume") for host in hosts)
    folders = (Path(folder) for volume in told for folder in volume["copies"])
    return {each.name.rpartition("_")[0] for each in folders if each.parent.name == "stream"}


def watch() -> None:
    alerts.start(Faults(), every=10)
    instance.watch(may_stop, {"/node": NODE.read_text, "/volume": backup.describe})


if __name__ == "__main__":
    instance.run_command(
        "server.py",
        {
            **{"create": create, "replace": replace, "run": run, "ready": ready, "health": health},
            "alive": lambda: ask(instance.HOST, "overview?columns=node"),
            "watch": watch,
            "manifest": backup.before,
            "verify": backup.verify,
            "restore-check": backup.check_release,
        },
    )
