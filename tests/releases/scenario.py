"""Brings the services of a release into as many lasting states as it has, to capture them.

tests/records/README.md lists the states.
"""

import time

from holdfast_playground.spec import PORTS, ClusterSpec
from tests.releases import definitions
from tests.releases.definitions import FIRST_WITH_BACKUPS, database, pod
from tests.releases.scheduler import operator_call

RESOURCES = f"cpus:32; mem:32768; disk:20480; {PORTS}"
CLUSTER = ClusterSpec(4, ("a", "b", "c", "c"), resources=RESOURCES, ping_timeout_seconds=60)
USUAL, CLOSED, DRAINED, SPARE = 1, 2, 3, 4
"""The agents. The spare one has room for what a policy would replace by mistake."""

SECOND = 1_000_000_000


def definition(name, format_, web_cpus=0.1):
    """Return the service with a pod for each state."""
    service = database(name, format_, count=3)
    pods = service["pods"]
    pods["node"]["after-replace"] = [{"restart": "ring"}]
    pods["node"]["hooks"] = {"create": {"cmd": "true"}, "replace": {"cmd": "true"}}
    pods["ring"] = pod(2, placement='[["@zone", "LIKE", "a|c"], ["@zone", "UNIQUE"]]')
    pods["ring"]["replacement-failure-policy"] = {"permanent-failure-timeout-secs": 900}
    pods["closed"] = pod(zones="b")
    pods["paused"] = pod()
    pods["slow"] = pod(cmd="trap '' TERM; exec sleep 100000")
    pods["slow"]["tasks"]["server"]["kill-grace-period"] = 3600
    pods["web"] = pod(2)
    pods["web"]["tasks"]["server"]["cpus"] = web_cpus
    once = {"goal": "ONCE", "cmd": "true", "cpus": 0.1, "memory": 32}
    finish = once | {"goal": "FINISH", "cmd": 'echo "$TOPIC"'}
    pods["tool"] = {**pod(), "tasks": {"prepare": once, "report": finish}}

    def plan(**strategies):
        phases = {n: {"pod": n, "strategy": strategies.get(n, "parallel")} for n in pods}
        phases["tool"]["steps"] = [{"default": [["prepare"]]}]
        return {"strategy": "parallel", "phases": phases}

    report = {"phases": {"report": {"pod": "tool", "steps": [{"default": [["report"]]}]}}}
    service["plans"] = {"deploy": plan(), "update": plan(web="serial-canary"), "report": report}
    return service


def use(service, format_):
    """Store a file, run a plan, and back up, restore and grow if the release can."""
    service.wait_deployed()
    answer = service.request("PUT", "state/files/NOTE", files={"file": b"kept by the scheduler"})
    assert answer.status_code == 200, answer.text
    service.holdfast("plan", "start", "report", "-p", "TOPIC=volumes")
    service.wait("the report is made", lambda: service.is_complete("report"))
    if format_ < FIRST_WITH_BACKUPS:
        return
    service.holdfast("backup", "now", "copy")
    service.wait("the backup is made", lambda: service.is_complete("backup-copy"))
    (backup,) = (b["id"] for b in service.get("backups")["backups"] if b["instance"] == "node-0")
    with service.relaunching("node-0-server"):
        service.holdfast("restore", backup, "--yes")
    service.wait_deployed()
    service.holdfast("volumes", "grow", "node-2", "48")
    service.wait("it has grown", lambda: ("node-2", "in-use", 48) in service.volumes().values())
    service.wait_deployed()


def update_one_of_two(service):
    """Let the first canary of the update go, after the service got its second definition."""
    service.wait("the update waits", lambda: not service.is_complete("deploy"))
    with service.relaunching("web-0-server"):
        service.holdfast("plan", "continue", "deploy", "web")
    with service.relaunching("paused-0-server"):
        service.holdfast("pod", "pause", "paused-0")


def disturb(service, cluster, format_):
    """Replace an instance, close a host and begin a restart, while an agent is drained."""
    drained = cluster.agents[DRAINED - 1].ip
    (down,) = (name for name, one in service.instances().items() if one["agent"] == drained)
    service.wait_status(f"{down}-server", "KILLED", "GONE_BY_OPERATOR")
    with service.relaunching("node-1-server"):
        empty = ["--yes-empty", "node-1"] if format_ > 1 else []
        service.holdfast("pod", "replace", "node-1", "--yes", *empty)
    (other,) = {"ring-0", "ring-1"} - {down}
    service.wait(f"the restart of {other} waits", lambda: service.instances()[other]["reason"])
    service.holdfast("maintenance", "start", cluster.agents[CLOSED - 1].ip)
    service.wait_status("closed-0-server", "KILLED")
    service.holdfast("pod", "restart", "slow-0")
    service.wait("slow-0 stops", lambda: service.instances()["slow-0"]["state"] == "stopping")


def schedule_maintenance(cluster):
    ip = cluster.agents[USUAL - 1].ip
    start = {"nanoseconds": int(time.time() + 7 * 86400) * SECOND}
    when = {"start": start, "duration": {"nanoseconds": 3600 * SECOND}}
    windows = [{"machine_ids": [{"hostname": ip, "ip": ip}], "unavailability": when}]
    operator_call(cluster, "UPDATE_MAINTENANCE_SCHEDULE", schedule={"windows": windows})


def play(cluster, single, multi, installation, format_, each):
    """Run all of it. `each(function, items)` calls the function for all items at the same time."""
    spare = cluster.agent_ids()[SPARE]
    operator_call(cluster, "DEACTIVATE_AGENT", agent_id={"value": spare})
    definitions.write(single.folder, "svc.yml", definition("store", format_))
    definitions.write(multi.folder, "db.yml", definition("/team/db", format_))
    definitions.write(multi.folder, "cache.yml", {"name": "cache", "pods": {"cache": pod()}})
    single.start(installation)
    framework = multi.start(installation).service()
    multi.wait("it answers", lambda: framework.get("multi") == [])
    framework.holdfast("service", "add", "db.yml")
    framework.holdfast("service", "add", "cache.yml")
    services = single.service(), multi.service("/team/db")
    each(lambda service: use(service, format_), services)
    multi.service("cache").wait_deployed()

    definitions.write(single.folder, "svc.yml", definition("store", format_, web_cpus=0.2))
    definitions.write(multi.folder, "db.yml", definition("/team/db", format_, web_cpus=0.2))
    single.stop()
    single.start(installation)
    update = ["update", "start", "--yes"] if format_ > 1 else ["service", "update"]
    framework.holdfast(*update, "db.yml")
    each(update_one_of_two, services)

    operator_call(cluster, "DRAIN_AGENT", agent_id={"value": cluster.agent_ids()[DRAINED]})
    operator_call(cluster, "REACTIVATE_AGENT", agent_id={"value": spare})
    each(lambda service: disturb(service, cluster, format_), services)
    schedule_maintenance(cluster)
    for service in services:
        service.wait("the window is answered", lambda s=service: s.get("maintenance")["windows"])
