"""One KRaft controller on the volume ./data. Usage: python3 kafka_controller.py COMMAND

create   hook of a first instance: controller-0 begins the cluster, all others join it
replace  hook of an instance that takes over from a lost one: it never begins a cluster
run      starts the controller, and makes it a voter once it has caught up
ready    readiness check: it votes with this volume at this address, and has all metadata
watch    answers over HTTP: /metrics for Prometheus, and /may-stop, the disruption check

A voter is an id together with the id of a volume (KIP-853). So a controller with an empty volume
cannot vote in place of the one that it replaces. Each step can be interrupted and repeated.
"""

import base64
import os
import uuid
from pathlib import Path
from typing import Dict, Iterator, List

import access
import alerts
import instance
import kafka_migration
import kafka_release
import kraft
from alerts import Alert
from kraft import LISTENER, Quorum, name_of

ID = kraft.FIRST_CONTROLLER + instance.INDEX
FILE = Path("controller.properties")
CHANGE_SECONDS = 10


def known_hosts() -> List[str]:
    return [instance.HOST, *instance.peers().values()]


def properties() -> Dict[str, str]:
    """Return what FILE lacks. The operator's properties for brokers cannot change the listener."""
    listener = f"{LISTENER}://{instance.HOST}:{os.environ['CONTROLLER_PORT']}"
    own = kraft.own_properties()
    own.pop("inter.broker.listener.name", None)
    return {
        **own,
        **kraft.finding(known_hosts()),
        "node.id": str(ID),
        "log.dirs": str(kraft.LOGS),
        "listeners": listener,
        "advertised.listeners": listener,
        "listener.security.protocol.map": f"{LISTENER}:SSL,PEER:SSL",
        f"listener.name.{LISTENER.lower()}.ssl.principal.mapping.rules": access.own_tasks(),
    }


# create, replace ----------------------------------------------------------------------------


def create() -> None:
    prepare(begins=instance.INDEX == 0 and not instance.peers())


def replace() -> None:
    if not instance.peers():
        instance.fail(
            "no other controller has the metadata of the cluster. Nothing was started. Return to"
            " the former volume with `holdfast volumes restore`, or begin a new service from a"
            " backup."
        )
    prepare(begins=False)


def prepare(begins: bool) -> None:
    if kraft.IDENTITY.exists():
        return
    kraft.require_release()
    if kraft.mode() == kraft.COPY:
        cluster = kafka_migration.enroll(begins)
    else:
        cluster = base64.urlsafe_b64encode(b"K" + uuid.uuid4().bytes[1:]).decode().rstrip("=")
    if not begins:
        cluster = kraft.cluster_of(list(instance.peers().values()))
    text = FILE.read_text() + access.as_properties(properties())
    kraft.format_volume(text, cluster, "--standalone" if begins else "--no-initial-controllers")


# run, ready ---------------------------------------------------------------------------------


def run() -> None:
    """Become the controller. A child process asks for its vote, and ends."""
    kraft.require_release()
    if not kraft.IDENTITY.exists():
        instance.fail(
            f"the files of Kafka are gone from the volume ({kraft.LOGS}). Nothing was started. If"
            f" most controllers run, type `holdfast pod replace {instance.NAME}`."
        )
    access.add_properties(FILE, {**properties(), **kafka_migration.controller_properties()})
    command = kafka_release.server(str(FILE))
    if not os.fork():
        instance.end_with_parent()
        instance.wait_until_allowed(join, float("inf"))
        os._exit(0)
    kafka_release.become(command)


def join() -> str:
    """Take the next step to a vote. Return what it waits for; "" if this controller votes."""
    quorum, directory = kraft.quorum(known_hosts(), CHANGE_SECONDS), kraft.directory()
    voter = quorum.voters.get(ID)
    if voter and voter.directory == directory:
        return ""
    own = (each for each in quorum.observers if (each.id, each.directory) == (ID, directory))
    if not any(map(quorum.is_current, own)):
        return "It gets the metadata, and then asks for a vote."
    if voter:
        kraft.remove_voter(quorum, ID)
        return "The former volume of this controller has lost its vote."
    listener = {"name": LISTENER, "host": instance.HOST, "port": int(os.environ["CONTROLLER_PORT"])}
    kraft.ask(
        quorum.host,
        "AddRaftVoter",
        2 * CHANGE_SECONDS,
        cluster=quorum.cluster,
        timeout=CHANGE_SECONDS * 1000,
        id=ID,
        directory=directory,
        listeners=[listener],
    )
    return "It has asked for a vote."


def ready() -> None:
    kraft.ask(instance.HOST, "DescribeCluster", 5, type=kraft.OF_CONTROLLERS)
    why = unready(kraft.quorum(known_hosts(), 4), kraft.directory())
    if why:
        instance.fail(why)


def unready(quorum: Quorum, directory: bytes) -> str:
    voter = quorum.voters.get(ID)
    if not voter or voter.directory != directory:
        return "it does not vote"
    if quorum.hosts.get(ID) != instance.HOST:
        return f"the other controllers know it at its former address {quorum.hosts.get(ID)}"
    return "" if quorum.is_current(voter) else "it lacks metadata that the leader has"


# watch --------------------------------------------------------------------------------------


def may_stop(quorum: Quorum, controller: int, action: str) -> str:
    """Return why the controller must not be stopped for that now; "" if it may."""
    if controller not in quorum.voters:
        return ""
    if action == "decommission":
        if kraft.mode() == kraft.COPY:
            return f"it still votes. To leave the migration, set KAFKA_MODE={kraft.UNDO} first"
        return "it still votes. Type `holdfast plan restart decommission`"
    if quorum.has_majority(controller, len(quorum.voters)):
        return ""
    if action == "replace":
        return "the other controllers are no majority, so a new one could not join"
    if controller not in quorum.current or len(quorum.current) == len(quorum.voters):
        return ""  # fewer than three voters have no majority during any restart
    behind = ", ".join(name_of(each) for each in quorum.voters if each not in quorum.current)
    return f"the controllers would lose their majority: {behind} is down or behind"


def obstacle(question: instance.Question) -> str:
    wanted = question.query.get("mode", kraft.mode())
    if why := kafka_migration.keeps_controller(wanted, known_hosts()):
        return why
    controller = kraft.FIRST_CONTROLLER + int(question.pod.rpartition("-")[2])
    return may_stop(kraft.quorum(known_hosts()), controller, question.action)


def metrics(quorum: Quorum) -> Iterator[str]:
    yield f"kafka_quorum_leader {quorum.leader}"
    yield f"kafka_quorum_voters {len(quorum.voters)}"
    yield f"kafka_quorum_voters_in_sync {len(quorum.current)}"


def metrics_page() -> str:
    try:
        return "\n".join(("kafka_quorum_up 1", *metrics(kraft.quorum(known_hosts()))))
    except OSError:
        return "kafka_quorum_up 0"


def faults() -> Iterator[Alert]:
    """A controller that does not reach the leader is not ready, and needs no warning."""
    quorum = kraft.quorum(known_hosts())
    yield from alerts.of_files(str(kraft.IDENTITY), rescue="Look whether the others are ready")
    for name in (name_of(each) for each in quorum.voters if each not in quorum.current):
        text = (
            f"{name} has a vote, but is down or behind. Without a majority of the controllers no"
            f" broker takes over from one that fails. Bring it back, or type `holdfast pod replace"
            f" {name}`"
        )
        yield Alert(f"behind {name}", text, 600, tells=quorum.leader == ID)
    if kraft.mode() == kraft.COPY and quorum.leader == ID:
        yield from (
            Alert("outdated", why, 300) for why in [kafka_migration.outdated(quorum)] if why
        )


def watch() -> None:
    alerts.start(faults, 10)
    instance.watch(obstacle, {"/metrics": metrics_page})


if __name__ == "__main__":
    commands = (create, replace, run, ready, watch)
    instance.run_command("kafka_controller.py", {each.__name__: each for each in commands})
