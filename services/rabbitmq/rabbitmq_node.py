"""Starts the RabbitMQ node of ./data, and runs commands on it.

It needs Python 3.8 or later and nothing else but RabbitMQ.
"""

import base64
import hashlib
import json
import math
import os
import re
import shlex
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Iterator, Tuple

import instance

NODE = Path("data/node")
"""The name of this volume's node. After a replacement it is another one: the cluster would take a
node of the same name for one that still knows what it voted for."""
DATABASE = Path("data/database")
FEATURE_FLAGS = Path("data/feature_flags")
HOSTS = Path("hosts")
COMMANDS = (
    "rabbitmqctl",
    "rabbitmq-diagnostics",
    "rabbitmq-queues",
    "rabbitmq-streams",
    "rabbitmq-upgrade",
)
MONITOR = "holdfast"  # the user of this program
LAST_WITH_MNESIA = (4, 2)

START_COORDINATOR = """
C = rabbit_stream_coordinator,
Views = [M || N <- nodes(), {ok, M, _} <- [ra:members({local, {C, N}}, 600000)]],
[begin
    [ok = ra:start_server(coordination, C, {C, node()}, {module, C, #{}}, Members)
        || whereis(C) =:= undefined],
    {C, [N || {_, N} <- Members]}
end || Members <- lists:sublist(Views, 1), lists:member({C, node()}, Members)].
"""
"""Starts the node's member of the stream coordinator if it has none: RabbitMQ does that only for
quorum queues. It is missing in a backup from before the first stream, and after a loss of power
right after that. Returns a list with this Raft group if the node belongs to it."""

BEHIND = """
Running = rabbit_nodes:all_running(),
Queues = [{element(1, amqqueue:get_pid(Q)), maps:get(nodes, amqqueue:get_type_state(Q))}
    || Q <- rabbit_amqqueue:list(), amqqueue:is_quorum(Q)],
Ask = fun(Query, Id) -> ra:Query({Id, node()}, fun erlang:is_atom/1, 2000) end,
Leaders = [{Id, Ask(consistent_query, Id), Ask(leader_query, Id)}
    || {Id, Nodes} <- Queues ++ Groups,
    lists:member(node(), Nodes), 2 * length(Nodes -- Running) < length(Nodes)],
timer:sleep(500),
[Id || {Id, Majority, Leader} <- Leaders, case {Majority, Leader, Ask(local_query, Id)} of
    {{ok, _, _}, {ok, {{Wanted, _}, _}, _}, {ok, {{Applied, _}, _}, _}} -> Applied < Wanted;
    _ -> true
end].
"""
"""Returns the node's Raft members that have no leader, or lack what it had half a second ago. It
leaves out those that cannot have a leader, because too few nodes run."""


def monitor_password() -> str:
    return hashlib.sha256(f"{os.environ['COOKIE']}/{MONITOR}".encode()).hexdigest()


def ask(host: str, page: str) -> Any:
    """Return what the node there tells. Raises OSError."""
    login = base64.b64encode(f"{MONITOR}:{monitor_password()}".encode()).decode()
    url = f"https://{host}:{os.environ['MANAGEMENT_PORT']}/api/{page}"
    return instance.get_json(url, "server.ca", Authorization=f"Basic {login}")


def use_node(node: str) -> None:
    """Write the files that all programs of RabbitMQ need here, and set their variables.

    Operators get the same with ./rabbitmqctl.
    """
    cookie = Path(".erlang.cookie")
    cookie.unlink(missing_ok=True)
    cookie.touch(0o600)
    cookie.write_text(hashlib.sha256(os.environ["COOKIE"].encode()).hexdigest())
    HOSTS.write_text(hosts())
    Path("resolver.erl").write_text(
        f"{{hosts_file, {json.dumps(os.path.abspath(HOSTS))}}}.\n{{lookup, [file, native]}}.\n"
    )
    Path("peers.erl").write_text(tls())
    variables = {
        "HOME": os.getcwd(),
        "ERL_INETRC": os.path.abspath("resolver.erl"),
        # The programs of RabbitMQ 4 overwrite ERL_FLAGS.
        "ERL_AFLAGS": f"-start_epmd false -erl_epmd_port {os.environ['PEER_PORT']}"
        f" -proto_dist inet_tls -ssl_dist_optfile {shlex.quote(os.path.abspath('peers.erl'))}",
        "ERL_CRASH_DUMP_SECONDS": "0",  # it would have passwords, and delay the next start
        "RABBITMQ_NODENAME": node,
        "RABBITMQ_CONF_ENV_FILE": "/dev/null",
    }
    os.environ.update(variables)
    exports = "".join(f"export {name}={shlex.quote(variables[name])}\n" for name in variables)
    # Nodes cannot connect to these programs, which have no port, so those connect to all nodes.
    nodes = f"['{node}'|rpc:call('{node}',erlang,nodes,[])]"
    connect = f"catch([net_kernel:connect_node(N)||N<-{nodes}])"
    options = rf"-dist_listen false -sname cli-$$@{instance.NAME} -eval \"{connect}\""
    options += " +sbwt none +sbwtdcpu none +sbwtdio none"  # they use no CPU while they wait
    for command in COMMANDS:
        script = Path(command)
        script.write_text(
            f'#!/bin/sh\n{exports}ERL_AFLAGS="$ERL_AFLAGS {options}"\n'
            f'exec {shlex.quote(program(command))} "$@"\n'
        )
        script.chmod(0o700)


def hosts() -> str:
    """Return where the nodes are, in the format of /etc/hosts. Erlang reads changes of the file."""
    known = {**instance.peers(), instance.NAME: instance.HOST}
    return "".join(f"{host} {name}\n" for name, host in known.items())


def tls() -> str:
    """Return the options for connections among nodes: both sides need a certificate."""
    files = '{cacertfile, "server.ca"}, {certfile, "server.crt"}, {keyfile, "server.key"}'
    # Certificates have the agent's name, not that of the node. Any that the authority has signed is
    # accepted: the two names are always different.
    any_name = "{customize_hostname_check, [{match_fun, fun erlang:'=/='/2}]}"
    server = f"{{server, [{files}, {{verify, verify_peer}}, {{fail_if_no_peer_cert, true}}]}}"
    return f"[{server},\n {{client, [{files}, {{verify, verify_peer}}, {any_name}]}}].\n"


def program(name: str) -> str:
    return f"{os.environ['RABBITMQ_BIN']}/{name}"


def release() -> Tuple[int, ...]:
    """Return the first two numbers of the agent's release; () if its files do not tell."""
    plugins = Path(program("rabbitmq-server")).resolve().parents[1] / "plugins"
    found = (re.match(r"rabbit-(\d+)\.(\d+)", each.name) for each in plugins.glob("rabbit-*"))
    return max((tuple(map(int, each.groups())) for each in found if each), default=())


def keep_mnesia() -> None:
    """Keep definitions in Mnesia. With Khepri the first restored node could not start alone."""
    if release() > LAST_WITH_MNESIA:
        instance.fail(
            "this agent has RabbitMQ {}.{}, which would move the data to Khepri for good. Nothing"
            " was started, and no data was changed. Install a release up to 4.2.".format(*release())
        )
    if release() == LAST_WITH_MNESIA:  # earlier ones use Khepri only on request
        os.environ["RABBITMQ_FEATURE_FLAGS"] = "-khepri_db"


def server_command(node: str) -> str:
    """Return the command of a node, and set its variables."""
    instance.require("the package rabbitmq-server", program("rabbitmq-server"))
    keep_mnesia()
    schedulers = max(2, math.ceil(float(os.environ["CPUS"])))
    os.environ.update(
        {
            "RABBITMQ_NODENAME": node,
            # Queues store their absolute path, and the sandbox is another one at the next launch.
            "RABBITMQ_MNESIA_DIR": f"/proc/self/cwd/{DATABASE}",
            "RABBITMQ_FEATURE_FLAGS_FILE": os.path.abspath(FEATURE_FLAGS),
            "RABBITMQ_PLUGINS_EXPAND_DIR": os.path.abspath("expanded-plugins"),
            "RABBITMQ_PID_FILE": os.path.abspath("node.pid"),
            "RABBITMQ_LOGS": "-",
            "RABBITMQ_LOG_BASE": os.getcwd(),
            "RABBITMQ_CONFIG_FILE": os.path.abspath("own.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": os.path.abspath("plugins"),
            "RUNNING_UNDER_SYSTEMD": "true",  # the script becomes the node, and has its exit code
            "RABBITMQ_DIST_PORT": os.environ["PEER_PORT"],
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": f"-sname {node}"
            f" -kernel inet_dist_use_interface {{{instance.HOST.replace('.', ',')}}}"
            f" +S {schedulers}:{schedulers}",
        }
    )
    return program("rabbitmq-server")


@contextmanager
def without_clients(node: str, seconds: float = instance.JOIN_SECONDS) -> Iterator[None]:
    """Run a node that no client reaches until the context ends. It has `seconds` to start."""
    Path("own.conf").write_text("listeners.tcp = none\nlog.console.level = error\n")
    Path("plugins").write_text("[].\n")
    server = subprocess.Popen([server_command(node)], preexec_fn=instance.in_own_group)

    def starting() -> str:
        if server.poll() is not None:
            instance.say("RabbitMQ has ended while it started. Its output is above.")
            # As a shell does, so that Holdfast sees if the kernel has killed it.
            sys.exit(128 - server.returncode if server.returncode < 0 else 1)
        control(node, "rabbitmqctl", "await_startup")
        return ""

    try:
        instance.wait_until_allowed(starting, seconds)
        yield
    finally:
        server.terminate()
        server.wait()


def control(node: str, command: str, *words: str) -> str:
    """Run a command on a node, and return its output. Raises OSError. It takes seconds."""
    done = subprocess.run(
        (f"./{command}", "--quiet", "--node", node, *words),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    if done.returncode:
        raise ConnectionError(f"{command} {' '.join(words)}: {done.stdout.strip()}")
    return done.stdout


def evaluate(code: str) -> str:
    """Run Erlang code on this volume's node, and return the result. Raises OSError."""
    return control(NODE.read_text(), "rabbitmqctl", "eval", code).strip()


def require_caught_up(groups: str = "[]") -> None:
    """End the program if the node's copies of queues still lack messages.

    `groups` is an Erlang list of more Raft groups to check, each a name and its nodes.
    """
    behind = evaluate(f"Groups = {groups}, {BEHIND}")
    if behind != "[]":
        instance.fail(f"the node has not caught up with these queues yet: {behind}")
