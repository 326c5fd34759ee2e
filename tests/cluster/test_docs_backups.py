"""Runs the guides on backups and on many services, with Redis and repositories in directories."""

import re

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.guides import ROOT, Terminal, block, commands

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

SCHEDULER = "holdfast-scheduler svc.yml --backup-repositories repositories.yml ..."
REDIS = "holdfast exec redis-0 -- sh -c 'redis-cli -h $MESOS_CONTAINER_IP -p $REDIS_PORT {}'"
VOLUME = "e19fd42d8f5b49b0bb3328b8f9db19f0"
CLIENT = """
name: files
pods:
  client:
    count: 1
    tasks:
      idle: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.1, memory: 32}
backups:
  nightly: {pod: client, to: archive, command: echo data, restore: echo no room >&2; exit 1}
"""


@pytest.fixture
def terminal(cluster_factory, tmp_path):
    with Terminal.beside(cluster_factory(ClusterSpec(agents=2)), tmp_path) as terminal:
        add_repository(terminal)
        yield terminal


def add_repository(terminal, more=""):
    terminal.own["s3:https://s3.example.org/backups"] = terminal.folder / "archive"
    terminal.write("repositories.yml", block("backup-repositories", "archive.env").text + more)
    terminal.write("archive.env", block("backup-repositories", "a-long-password").text)


def newest(output):
    """Return the id of the first backup in a list."""
    return re.search(r"(?m)^[0-9a-f]{8}\b", output)[0]


def redis(terminal, words):
    return terminal.until(REDIS.format(words), r"\A(\w+)\n\Z")[1]


def test_backups_and_restores(terminal):
    # All agents share this machine, which may have a Redis of its own.
    terminal.own["--port"] = '--bind "$MESOS_CONTAINER_IP" --protected-mode no --port'
    terminal.own["redis-cli -p"] = 'redis-cli -h "$MESOS_CONTAINER_IP" -p'
    store = block("backups", "name: store").text.partition("    keep:")[0]
    store += block("backup-retention", "verify: {").text
    terminal.write("svc.yml", store)
    terminal.run(SCHEDULER)
    terminal.settle()
    redis(terminal, "set state first")
    first = newest(terminal.paste("backups", "backup now"))
    terminal.own["00853ee9"] = first
    for command in commands("backup-retention", "backup verify"):
        terminal.run(command)
        terminal.until("holdfast plan show verify-nightly", r"\Averify-nightly \S+ COMPLETE")
    terminal.until("holdfast backup list", rf"{first} .* yes +archive")

    pause, resume = commands("backups", "plan pause")
    terminal.run(pause)
    assert "backup-nightly" in terminal.run("holdfast conditions", codes=(0, 11))
    terminal.run(resume)
    redis(terminal, "set state second")
    second = newest(terminal.paste("backups", "backup now"))
    assert first in terminal.paste("backup-repositories", "backup list")

    redis(terminal, "set state unsaved")
    terminal.paste("restoring", "$ holdfast restore", answer="y")
    assert redis(terminal, "get state") == "second"
    retired = terminal.until("holdfast volumes list", r"(\w+) +retired")[1]
    terminal.own |= {VOLUME: retired, "7c41d0b2": first}
    ways_out = commands("restoring", "volumes restore")
    for command, state in zip(ways_out, ("unsaved", "first"), strict=True):
        terminal.run(command, answer="y")
        terminal.until(REDIS.format("get state"), rf"\A{state}\n")
        terminal.settle()

    terminal.own["the-present-password"] = "a-long-password"
    terminal.write("archive.env", block("backup-repositories", "FORMER_").text)
    terminal.run("holdfast backup change-password archive")
    terminal.write("archive.env", "RESTIC_PASSWORD=the-new-password\n")
    terminal.paste("backup-repositories", "backup delete", answer=first)
    assert first not in terminal.run("holdfast backup list")

    terminal.own |= {"name: store": "name: copy", "redis/00853ee9": f"store/{second}"}
    terminal.write("copy.yml", store.replace("6379", "6380") + "    new-identity: 'true'\n")
    terminal.paste("restoring", "--from-backup")
    terminal.settle()
    assert redis(terminal, "get state") == "second"


def test_a_restore_without_volumes_is_abandoned(terminal):
    terminal.write("svc.yml", CLIENT)
    terminal.run(SCHEDULER)
    terminal.settle()
    terminal.run("holdfast backup now --watch && holdfast restore latest --confirm client-0")
    terminal.until("holdfast explain", "no room")
    terminal.paste("restoring", "plan force")
    terminal.settle()
    terminal.until("holdfast exec client-0 -- echo back", r"\Aback")


def test_many_services(terminal):
    url, zookeeper = (terminal.variables[name] for name in ("HOLDFAST_URL", "FRAMEWORK_ZOOKEEPER"))
    terminal.own |= {"zk1:2181,zk2:2181": zookeeper, "redis.yml": "services/redis/svc.yml"}
    terminal.run(f"mkdir services && cp -r {ROOT}/services/{{redis,shared}} services")
    terminal.write("redis.env", "NODE_DISK=256\n")
    assert re.search(r"(?m)^redis ", terminal.paste("multi-service", "service add"))
    terminal.run(f"holdfast context add prod --url {url} --token-file credentials/token")
    terminal.variables["HOLDFAST_CONTEXT"] = "prod"
    del terminal.variables["HOLDFAST_URL"]
    terminal.run("holdfast -s redis plan show deploy --watch")
    launch = "holdfast -s redis exec redis-0 -- printenv MESOS_TASK_ID"
    before = terminal.run(launch)
    terminal.paste("multi-service", "context use")
    running = terminal.until(launch, rf"\A(?!{before})\S+\n\Z")[0]
    terminal.settle()

    terminal.run("cp redis.env services/redis/service.env")
    add_repository(terminal, '    services: ["*"]\n')
    terminal.own[" ..."] = (
        f" --master zk://{zookeeper}/mesos --zookeeper {zookeeper}/empty"
        f" --host {terminal.own['10.0.0.5']} --credentials-dir credentials"
        " --backup-repositories repositories.yml"
    )
    terminal.paste("multi-service", "--rebuild")
    terminal.run("holdfast plan resume recovery")
    terminal.settle()
    assert terminal.run(launch) == running

    terminal.own |= {"postgres": "redis", "hdfs": "redis"}
    terminal.paste("backups", "BACKUP_REPOSITORY")
    terminal.settle()
    terminal.run("holdfast connect -- set state original")
    terminal.own["00853ee9"] = newest(terminal.paste("backups", "backup now"))
    terminal.paste("restoring", "service add")
    terminal.until("holdfast -s redis2 connect -- get state", "original")
