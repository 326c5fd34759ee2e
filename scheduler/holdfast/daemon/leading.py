"""Runs a framework, with one service or many, once this scheduler is elected as the leader."""

import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

import structlog

from holdfast.api.server.server import AddressError
from holdfast.core.events import Event, Subscribed
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.executor_release import running_releases
from holdfast.core.records.handover import why_records_unproven
from holdfast.core.records.load import BadRecord
from holdfast.daemon import watchers
from holdfast.daemon.askers import Askers
from holdfast.daemon.first_start import FirstStart, await_presence
from holdfast.daemon.leader import Leader, new_id
from holdfast.daemon.loading import load_core, load_delivery, load_policy, load_records
from holdfast.daemon.policy_file import PolicyFile
from holdfast.daemon.statsd import Reporter
from holdfast.engine.background import DaemonThread
from holdfast.engine.exit import EXIT_API, EXIT_RECORDS, Fatal
from holdfast.engine.listener import Listener
from holdfast.engine.loop import Engine, Threads
from holdfast.mesos import calls
from holdfast.mesos.connection import SchedulerConnection
from holdfast.notify.notifier import PACE, Notifier
from holdfast.pace import PacedWorker
from holdfast.secrets.delivery import Delivery
from holdfast.state.store import Record, StoreError

if TYPE_CHECKING:
    from holdfast.api.dcos.codahale import MetricsBody

log = structlog.get_logger("holdfast")


def lead(leader: Leader) -> None:
    """Run the framework until a signal, an error or the end of an uninstall stops it."""
    for repository in leader.prepared.backup_store.repositories.repositories:
        if why := repository.reload():  # a password may have been changed while it stood by
            log.warning(f"repository {repository.name}: {why}")
    stored, first = load_records(leader)
    if leader.ending.stop.is_set():
        return
    policy = PolicyFile(leader.options.policy)
    try:
        core = load_core(leader, stored, load_policy(policy, stored))
        delivery = load_delivery(leader, core, stored)
    except BadRecord as error:
        raise Fatal(f"{error}. {leader.records.keep_copy(error.path)}", EXIT_RECORDS) from error
    notifier = _notifier(leader, core, stored)
    del stored  # as large as the objects made from it
    _run(leader, core, first, delivery, notifier, policy)


def _notifier(
    leader: Leader, core: FrameworkScheduler, stored: Mapping[str, Record]
) -> Notifier | None:
    """Return what sends notifications. Return None if there are no routes for them."""
    if leader.sender is None or core.has_ended:
        return None
    vitals = leader.monitor.vitals
    routes, send = leader.sender.routes, leader.sender.send
    notifier = leader.monitor.notifier = Notifier(
        routes, stored, new_id, send, vitals, leader.post, PacedWorker(PACE, "notifier")
    )
    leader.sender.start(notifier.sent, notifier.dropped)
    return notifier


def _connect(
    leader: Leader, core: FrameworkScheduler, delivery: Delivery | None, notifier: Notifier | None
) -> tuple[Engine, SchedulerConnection, Askers]:
    """Return the engine with its master and its askers. None of them has started."""
    options, ending = leader.options, leader.ending

    def info() -> Mapping[str, Any]:
        now = core.config
        return calls.framework_info(
            now.name,
            roles=core.roles,
            user=now.user,
            principal=now.principal,
            hostname=options.host,
            webui_url=now.web_url or leader.url,
        )

    api = threading.Thread(target=_build_api, args=[leader], name="routes")

    def heard(event: Event) -> None:
        engine.from_master(event)
        if api.ident is None and isinstance(event, Subscribed):
            api.start()

    connection = SchedulerConnection(
        info,
        leader.detector,
        Listener(
            heard,
            lambda report: engine.reported(report),
            ending,
            lambda: core.is_deregistering,
        ),
        framework_id=core.framework_id,
        ignored=options.mesos.ignore_framework,
        suppressed_roles=lambda: core.suppressed_roles,
        pings=True,
        leads=lambda: leader.store.connected,
        in_pieces=True,
        access=leader.access,
    )
    askers = Askers(leader, lambda: connection.master_url, lambda: engine.view)
    engine = ending.engine = Engine(
        core,
        leader.records,
        connection,
        new_id,
        askers.ask,
        delivery=delivery,
        follower=notifier,
        seal=lambda: leader.store.seal(core.confirms_records),
    )
    leader.monitor.clock, leader.monitor.behind_since = engine.now, engine.lagging_since
    leader.monitor.master_silence = connection.owed
    leader.prepared.awaited.came(engine, connection)
    return engine, connection, askers


def _run(
    leader: Leader,
    core: FrameworkScheduler,
    first: FirstStart | None,
    delivery: Delivery | None,
    notifier: Notifier | None,
    policy: PolicyFile,
) -> None:
    options, ending = leader.options, leader.ending
    engine, connection, askers = _connect(leader, core, delivery, notifier)
    first_events = watchers.watch_drills(leader, engine, askers.faults)

    def store() -> None:
        leader.records.store_conversion()
        if options.uninstall and not core.has_ended:
            engine.cycle(())  # Nobody must read that it has begun before that is stored.

    try:
        leader.server.start(store)
    except AddressError as error:
        raise Fatal(str(error), EXIT_API) from error
    log.info("leading", service=leader.framework.name, api=leader.url, epoch=leader.store.epoch)
    _log_handover(leader)
    _log_older_executors(engine)
    if leader.settings.package.name:
        log.info("installed by a package", **asdict(leader.settings.package))
    leader.prepared.leaders.answers_to(engine.post)
    leader.prepared.leaders.start(delivery.roots if delivery is not None else str)
    leader.prepared.announcer.start()
    reporter = None
    if leader.settings.statsd:
        reporter = Reporter(leader.settings.statsd, lambda: _metrics(leader, engine))
        reporter.start()
    watchers.watch_zookeeper(leader)
    watchers.watch_policy(leader, engine, policy)
    if core.may_launch:
        watchers.watch_agents(leader, engine, connection)
        watchers.watch_repositories(leader, engine, policy)
    if delivery and delivery.keyring.mirror:
        watchers.watch_keys(leader, delivery.keyring.mirror, policy)
    try:
        if first is not None:
            await_presence(first, leader.access, leader.detector, ending.stop)
        if not core.has_ended and not ending.stop.is_set():
            # Mesos must not know the framework before there are records.
            engine.cycle(first_events)
            connection.start()
        if not ending.stop.is_set():
            engine.run(Threads(ThreadPoolExecutor(1, "store"), DaemonThread("send")))
            _end_seal(leader)
    finally:
        if reporter:
            reporter.stop()
        leader.prepared.leaders.stop()
        leader.prepared.announcer.stop()
        connection.stop()
        askers.stop()
        if leader.sender:
            leader.sender.stop()
        leader.server.stop()


def _log_handover(leader: Leader) -> None:
    if not leader.store.stood_by:
        return
    if why := why_records_unproven(leader.store.handover):
        log.info(f"the records could be outdated: {why}. Instances wait a second for offers")
    else:
        log.info("the former leader has confirmed that the records are current")


def _end_seal(leader: Leader) -> None:
    """Take the seal back after an error: the master may have given the framework to a scheduler
    with other records.
    """
    if leader.ending.fatal is not None and leader.store.seal(current=False):
        try:
            leader.records.commit(())
        except StoreError as error:  # as a rule, because the next leader has been faster
            log.info("the confirmation of the records was not taken back", reason=str(error))


def _build_api(leader: Leader) -> None:
    """Build the API before agents fetch the executor from it, unless that is done."""
    try:
        leader.prepared.app.build()
    except Exception as error:
        text = f"The API cannot be built: {error!r}. Tasks keep running. Install Holdfast again"
        leader.ending(Fatal(text, EXIT_API))
        raise


def _metrics(leader: Leader, engine: Engine) -> Iterator[tuple[str, MetricsBody]]:
    """Yield the metrics of each service with its name; a single service has the name ""."""
    from holdfast.api.dcos.codahale import metrics_body  # it imports FastAPI

    for name, view in engine.view.services.items():
        body = metrics_body({"": view}, view.connected, engine.offers_timer, time.time())
        yield name if leader.many else "", body


def _log_older_executors(engine: Engine) -> None:
    views = engine.view.services.values()
    counts = Counter(each for view in views for each in running_releases(view.pods).values())
    if any(release.is_older for release in counts):
        versions = Counter(release.version for release in counts.elements())
        log.info(
            "instances keep older executors until they restart; `holdfast version` lists them",
            executors=", ".join(f"{n} of {version}" for version, n in sorted(versions.items())),
        )
