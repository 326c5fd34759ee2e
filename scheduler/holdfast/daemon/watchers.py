"""Starts the threads that run beside the engine of a leader until the scheduler stops."""

import threading
from collections.abc import Callable, Sequence
from functools import partial

from holdfast.backup.key_copies import KeyCopies
from holdfast.backup.records import keep_copies
from holdfast.core.backups.guardrails import forbidden_copy
from holdfast.core.events import Event
from holdfast.daemon.leader import Leader
from holdfast.daemon.policy_file import PolicyFile
from holdfast.daemon.starting import hear
from holdfast.drills.faults import FaultCommands
from holdfast.drills.site import SiteWatch
from holdfast.engine.agent_watch import AgentWatch
from holdfast.engine.exit import exit_when_zookeeper_is_lost
from holdfast.engine.loop import Engine
from holdfast.mesos.connection import SchedulerConnection
from holdfast.mesos.machines import ask_agents
from holdfast.notify.routes import Routes
from holdfast.secrets.key_mirror import KeyMirror
from holdfast.service.hosted import backup_folders


def _start(name: str, work: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, name=name, daemon=True).start()


def watch_zookeeper(leader: Leader) -> None:
    """Tell the core of standbys, and end the scheduler when ZooKeeper is away for too long."""
    store, ending = leader.store, leader.ending
    _start("session", exit_when_zookeeper_is_lost, store, leader.options.session_timeout, ending)
    _start("standbys", store.follow, ending.stop, partial(hear, leader.post))


def watch_policy(leader: Leader, engine: Engine, policy: PolicyFile) -> None:
    """Tell the core when the file of the policy changes."""
    _start("policy", policy.watch, engine.post, engine.now, leader.ending.stop)


def watch_agents(leader: Leader, engine: Engine, master: SchedulerConnection) -> None:
    """Tell the core which agents are deactivated, and which have joined."""
    agents = AgentWatch(
        lambda known: ask_agents(leader.access, master.master_url, known),
        engine.post,
        engine.now,
    )
    _start("agents", agents.run, leader.ending.stop)


def watch_repositories(leader: Leader, engine: Engine, policy: PolicyFile) -> None:
    """Check the repositories of backups, and keep copies of the records there."""
    stop, copied = leader.ending.stop, leader.monitor.copied
    if leader.prepared.repositories is not None:
        _start("repositories", leader.prepared.backup_store.watch.run, engine.post, stop)
    if (archive := leader.archive) is not None:
        copied()
        keep = partial(keep_copies, policy=lambda: policy.in_force.site)
        _start("records", keep, archive, leader.store.copy, stop, partial(_folders, engine), copied)


def _folders(engine: Engine) -> list[str]:
    """Return the folders that the services back up to."""
    return [each for view in engine.view.services.values() for each in backup_folders(view.service)]


def watch_keys(leader: Leader, mirror: KeyMirror, policy: PolicyFile) -> None:
    """Keep copies of the keys of volumes in a repository, as soon as there are any keys."""
    if known := leader.prepared.repositories:
        copies = KeyCopies(
            known,
            leader.framework.name,
            lambda service: forbidden_copy(
                leader.store.copy(), policy.in_force.site, known.records, only=service
            ),
        )
        mirror.when_needed(lambda: _start("keys", copies.keep, mirror, leader.ending.stop))


def watch_drills(leader: Leader, engine: Engine, faults: FaultCommands) -> Sequence[Event]:
    """Keep the core told of what there is for drills. Return the events of its first cycle."""
    is_supervised = leader.options.supervised or leader.settings.app is not None
    site = SiteWatch(
        leader.sender.routes if leader.sender else Routes(()),
        leader.playground,
        lambda: is_supervised or bool(leader.store.waiting),
        leader.monitor.vitals,
    )
    first = site.changes(engine.view)
    for view in engine.view.services.values():
        if view.running_drill is not None:
            faults.follow(view.running_drill.id)
    engine.events.listen(site.wake)
    _start("drills", site.run, lambda: engine.view, engine.post, leader.ending.stop)
    return first
