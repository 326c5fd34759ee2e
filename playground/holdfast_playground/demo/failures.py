"""The demo's failures, each with its checks."""

import json
import time

from holdfast_playground.demo import drills, etcd
from holdfast_playground.demo.checks import NotYet, require, until
from holdfast_playground.demo.stage import MEMBERS, Picture, Stage


def lose_an_agent_for_a_while(stage: Stage, before: Picture) -> Picture:
    """Kill an agent and everything on it; it returns with its disk."""
    name = "etcd-1"
    victim = stage.agent_at(before.instances[name].agent)
    with stage.narrator.step(f"kill -9 {victim.name} and everything on it, then start it again"):
        drills.run(stage, "power-cut", name)
        after = stage.settled(f"{name} is back", 90, changed={name: before.instances[name].task_id})
        stage.same_place(name, before, after)
    return after


def lose_the_scheduler(stage: Stage, before: Picture) -> Picture:
    """End the scheduler as a crash does; its successor continues with the records in ZooKeeper."""
    with stage.narrator.step("The Holdfast scheduler crashes, and is started again"):
        drills.run(stage, "fail-over-scheduler")
        after = stage.settled("the new scheduler knows the service", 60)
        stage.nothing_restarted(before, after)
    return after


def lose_a_task(stage: Stage, before: Picture) -> Picture:
    """Kill an etcd process; Holdfast starts it again with its data."""
    name = "etcd-2"
    with stage.narrator.step(f"kill -9 the etcd process of {name}"):
        drills.run(stage, "kill-task", name)
        after = stage.settled(f"{name} is back", 60, changed={name: before.instances[name].task_id})
        stage.same_place(name, before, after)
    return after


def lose_the_master(stage: Stage, before: Picture) -> Picture:
    """Kill the leading master."""
    with stage.narrator.step("kill -9 the leading Mesos master; another one takes over"):
        old = stage.cluster.leader()
        drills.run(stage, "lose-master")
        after = stage.settled("Mesos and Holdfast agree again", 60)
        new = stage.cluster.leader()
        require(new != old, "another master leads", f"{old} leads again")
        stage.narrator.verified(f"all agents and the scheduler are registered with {new}")
        stage.nothing_restarted(before, after)
    return after


def retire_a_machine(stage: Stage, before: Picture) -> Picture:
    """Empty an agent: its member moves to another one with its data, and stays the same member."""
    name, instance = next((n, i) for n, i in before.instances.items() if i.zone == "a")
    old = stage.agent_at(instance.agent)
    with drills.watched(stage, f"{old.name} is retired: `holdfast maintenance start --move`"):
        stage.scheduler.holdfast("maintenance", "start", old.ip, "--move", "--timeout", "240")
        after = stage.settled(f"{name} runs elsewhere", 60, changed={name: instance.task_id})
        new = stage.agent_at(after.instances[name].agent)
        left = etcd.member_processes([old.ip])
        require(new != old and not left, f"nothing runs on {old.name}", f"{left}", name)
        stage.narrator.verified(f"{name} runs on {new.name}, and {old.name} may be switched off")
        was, now = before.members[name].id, after.members[name].id
        require(was == now, f"{name} is the same etcd member", f"{was} became {now}", name)
        stage.narrator.verified(f"with a copy of its volume, as the same etcd member {now}")
        kept = stage.volume_path(instance).name
        stage.narrator.verified(f"volume {kept} on {old.name} is kept until you destroy it")
        stage.scheduler.holdfast("maintenance", "end", old.ip)
        stage.narrator.say(f"{old.name} stays for the next step: `holdfast maintenance end`")
    return after


def lose_an_agent_for_good(stage: Stage, before: Picture) -> Picture:
    """Remove an agent with its disks; the operator replaces the member."""
    name, instance = next((n, i) for n, i in before.instances.items() if i.zone == "a")
    victim = stage.agent_at(instance.agent)
    other = next(a for a in stage.cluster.agents if a.zone == "a" and a.number != victim.number)
    with drills.watched(stage, f"{victim.name} is gone for good: `holdfast pod replace {name}`"):
        stage.cluster.agent_remove(victim.number)
        stage.narrator.say(f"{victim.name} (zone a) and its volumes are gone, and with them {name}")
        drills.writes_go_on(stage, 50, 30)
        for line in stage.scheduler.holdfast(
            "pod", "replace", name, "--confirm", name
        ).splitlines():
            stage.narrator.say(f"holdfast: {line}")
        spec = stage.cluster.spec
        stage.narrator.say(
            "the new instance starts when Mesos has marked the agent as gone (after "
            f"{spec.ping_timeout_seconds * spec.max_ping_timeouts} s), so there are never two "
            "of one name"
        )
        after = stage.settled(f"{name} runs elsewhere", 120, changed={name: instance.task_id})
        moved = after.instances[name]
        require(
            moved.agent == other.ip and moved.volume != instance.volume,
            f"{name} moved to {other.name} with a new volume",
            f"it is at {moved.agent} with {moved.volume}",
            name,
        )
        stage.narrator.verified(f"{name} moved to {other.name}, zone a, on volume {moved.volume}")
        old, new = before.members[name], after.members[name]
        ids = {member.id for member in after.members.values()}
        require(
            old.id not in ids and new.id in ids and new.id != old.id,
            "etcd has the new member instead of the old one",
            f"its members are {sorted(ids)}",
            name,
        )
        stage.narrator.verified(f"etcd lost member {old.id}, gained {new.id}: {MEMBERS} voters")
    return after


def read_back(stage: Stage, picture: Picture) -> None:
    """Compare the keys from before all failures, read through the newest member."""
    with stage.narrator.step("The first keys are read back"):
        youngest = max(picture.processes, key=lambda name: picture.processes[name].started)
        endpoint = etcd.client_url(picture.instances[youngest].agent)
        found = until(lambda: etcd.get_all(endpoint, "seed/"), "etcdctl get reads them", 30)
        require(found == stage.seed, "they are as they were written", f"{len(found)} keys")
        stage.narrator.verified(f"{youngest}, the newest member, has all {len(found):,}")


def delete_everything(stage: Stage, picture: Picture) -> None:
    """Delete all keys as by mistake, and restore them from a backup."""
    with stage.narrator.step("All keys are deleted by mistake: `holdfast restore`"):
        holdfast = stage.scheduler.holdfast
        endpoints = ",".join(etcd.client_url(i.agent) for i in picture.instances.values())
        before = etcd.get_all(endpoints, "")
        holdfast("backup", "now", "nightly", "--watch", "--timeout", "240")
        (backup,) = json.loads(holdfast("backup", "list", "--json"))["backups"]
        stage.narrator.say(f"backup {backup['id']} is complete")
        deleted = etcd.etcdctl(endpoints, "del", "", "--prefix").strip()
        began = time.monotonic()
        stage.narrator.say(f"etcdctl del --prefix '': {int(deleted):,} keys are gone")
        holdfast("restore", backup["id"], "--confirm", "etcd")

        def look() -> None:
            found = etcd.get_all(endpoints, "")
            if found != before:
                raise NotYet(f"etcd has {len(found)} of {len(before)} keys")

        until(look, "the keys are back", 90, "etcd-0")
        stage.narrator.verified(
            f"all {len(before):,} are back after {time.monotonic() - began:.0f} s; the volumes from"
            " before are kept"
        )
