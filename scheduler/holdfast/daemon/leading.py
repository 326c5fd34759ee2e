"""Runs a framework, with one service or many, once this scheduler is elected as the leader."""

import os
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

import structlog

from holdfast.api.server.server import AddressError, ApiServer
from holdfast.api.server.switchover_command import SwitchoverCommands
from holdfast.backup.key_copies import KeyCopies
from holdfast.backup.records import RecordsArchive, keep_copies, replacing
from holdfast.backup.repositories import NONE
from holdfast.core import effects as ef
from holdfast.core.backups.choice import first_sources, maker_of
from holdfast.core.backups.guardrails import forbidden_copy
from holdfast.core.errors import CannotRestore
from holdfast.core.events import Event, Subscribed
from holdfast.core.framework.config import Framework
from holdfast.core.framework.guardrails import stored_policy
from holdfast.core.framework.scheduler import MULTI_PATH, FrameworkScheduler
from holdfast.core.framework.uninstall import uninstalls_many
from holdfast.core.launch.executor_release import running_releases
from holdfast.core.launch.task_info import LaunchSettings
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.core.records.handover import why_in_doubt
from holdfast.core.records.load import BadRecord, is_being_uninstalled
from holdfast.core.records.pods import BackupSource
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.starts import SchedulerStart
from holdfast.daemon import gc_pauses, gc_tuning
from holdfast.daemon.first_start import FirstStart, await_presence
from holdfast.daemon.idle_options import idle_options, refuse_incomplete
from holdfast.daemon.ids import new_id
from holdfast.daemon.lost_records import LostRecords, copies_remedy, restored_records
from holdfast.daemon.options import Options
from holdfast.daemon.own_definition import OwnDefinition
from holdfast.daemon.policy_file import PolicyFile, require_guardrails
from holdfast.daemon.settings import Settings
from holdfast.daemon.standby import Prepared
from holdfast.daemon.start_images import for_installation, for_update
from holdfast.daemon.starting import check_uninstall, hear
from holdfast.daemon.statsd import Reporter
from holdfast.daemon.upgrading import UpgradingStore
from holdfast.daemon.vitals import Monitor
from holdfast.drills.faults import FaultCommands
from holdfast.drills.playground import Playground
from holdfast.drills.site import SiteWatch
from holdfast.engine.agent_inspector import AgentInspector
from holdfast.engine.background import DaemonThread
from holdfast.engine.deactivated_agents import DeactivatedAgents
from holdfast.engine.disruption_checks import DisruptionAsker
from holdfast.engine.exit import (
    EXIT_API,
    EXIT_BAD_INPUT,
    EXIT_RECORDS,
    Ending,
    Fatal,
    end_without_zookeeper,
)
from holdfast.engine.fetch_errors import FetchErrorReader
from holdfast.engine.listener import Listener
from holdfast.engine.loop import Engine, Threads
from holdfast.engine.quotas import QuotaAsker
from holdfast.engine.relabeller import Relabeller
from holdfast.engine.storage_asker import StorageAskers
from holdfast.mesos import calls
from holdfast.mesos.access import Access
from holdfast.mesos.connection import SchedulerConnection
from holdfast.mesos.leader import LeaderDetector
from holdfast.mesos.machines import ask_deactivated
from holdfast.netloc import netloc
from holdfast.notify.notifier import PACE, Notifier
from holdfast.notify.routes import Routes
from holdfast.notify.sender import Sender
from holdfast.pace import Breaks, PacedWorker
from holdfast.secrets.delivery import Delivery
from holdfast.secrets.key_mirror import KeyMirror
from holdfast.secrets.settings import SettingsError
from holdfast.service.hosted import backup_folders
from holdfast.service.policy.model import SitePolicy
from holdfast.service.policy.read import BadPolicy
from holdfast.service.problems import ServiceError
from holdfast.state.store import Record, StoreError
from holdfast.state.zookeeper import ZooKeeperStore
from holdfast.storage.catalog import Catalog
from holdfast.zookeeper.client import parse_zk_address

if TYPE_CHECKING:
    from holdfast.api.dcos.codahale import MetricsBody

log = structlog.get_logger("holdfast")


@dataclass(frozen=True, slots=True)
class Leader:
    """The leading scheduler, with everything that was prepared while it waited to be elected.

    `scheduler` is its name in the records. `own` is None for a framework with many services.
    """

    options: Options
    settings: Settings
    framework: Framework
    scheduler: str
    own: OwnDefinition | None
    store: ZooKeeperStore
    records: UpgradingStore
    detector: LeaderDetector
    access: Access
    agent_access: Access
    ending: Ending
    prepared: Prepared
    server: ApiServer
    sender: Sender | None
    monitor: Monitor
    storage: Catalog

    def run(self) -> None:
        """Run the framework until a signal, an error or the end of an uninstall stops it."""
        gc_tuning.fill()
        for repository in self.prepared.backup_store.repositories.repositories:
            if why := repository.reload():  # a password may have been changed while it stood by
                log.warning(f"repository {repository.name}: {why}")
        stored, first = self._records()
        if self.ending.stop.is_set():
            return
        policy = PolicyFile(self.options.policy)
        try:
            core = self._core(stored, self._policy(policy, stored))
            delivery = self._delivery(core, stored)
        except BadRecord as error:
            raise Fatal(f"{error}. {self.records.keep_copy(error.path)}", EXIT_RECORDS) from error
        notifier = self._notifier(core, stored)
        del stored  # as large as the objects made from it
        self._lead(core, first, delivery, notifier, policy)

    # -- from the records ---------------------------------------------------------------------

    def _records(self) -> tuple[Mapping[str, Record], FirstStart | None]:
        """Return the records. Before the first subscription, also return what must be checked.

        Raises Fatal when this scheduler must not continue with these records.
        """
        options, stop = self.options, self.ending.stop
        stored: Mapping[str, Record] = self.records.load()
        made_by = None
        if options.restore_records is not None and _lacks_id(stored) and not options.uninstall:
            copied = restored_records(
                self._archive, options.restore_records, self.access, self.detector
            )
            self.records.commit(replacing(stored, copied))
            stored, made_by = self.records.load(), "--restore-records"
        first = None
        if _lacks_id(stored):
            first = FirstStart(
                *(self.framework, self.framework.name if self.own else None),
                *(bool(stored), self.store.where),
                *(options.mesos.ignore_framework, options.uninstall),
                remedy=lambda: copies_remedy(self._archive),
            )
        if first is not None and not options.uninstall:
            if not stored or options.rebuild is not None:
                refuse_incomplete(options)
            if self.own is not None and options.rebuild is not None:
                self.own.require_decided()
            service = self.own.service if self.own else None
            lost = LostRecords(self.framework, service, options, self.access, self.detector)
            if options.rebuild is None:
                first = replace(first, remedy=lambda: copies_remedy(self._archive) + lost.remedy())
            else:
                await_presence(replace(first, rebuilds=True), self.access, self.detector, stop)
                if stop.is_set():
                    return stored, None
                self.records.commit(lost.records(stored))
                stored, first, made_by = self.records.load(), None, "--rebuild"
        for line in idle_options(options, self.framework, bool(stored), made_by):
            log.warning(line)
        if (
            first is not None and options.uninstall
        ):  # before anybody reads that the uninstall is complete
            await_presence(first, self.access, self.detector, stop)
            if stop.is_set():
                return stored, None
            first = None
        if options.uninstall and not stored:
            log.info("uninstalled: the service has no records", service=self.framework.name)
            self.records.wipe()
        else:
            check_uninstall(self.framework.name, self.scheduler, stored, options.uninstall)
        return stored, first

    def _policy(self, file: PolicyFile, stored: Mapping[str, Record]) -> PolicyInForce:
        """Return the operator's policy: that of its file, or else the stored one. Raises Fatal."""
        try:
            return file.begin(stored_policy(stored), time.time())
        except BadPolicy as error:
            text = f"{error}\nThere is no former policy. Nothing was changed; tasks keep running"
            raise Fatal(text, EXIT_BAD_INPUT) from error

    def _core(self, stored: Mapping[str, Record], policy: PolicyInForce) -> FrameworkScheduler:
        """Return the core with the services in the records, or a new one. Raises Fatal."""
        name, start = self.framework.name, None
        if self.own is not None:  # an update may have changed settings that stay since it stood by
            start = replace(self.own.start(self.scheduler, stored.get), since=self.store.since)
            if not stored and not self.options.uninstall:
                self.own.require_valid_as_new()
        many = MULTI_PATH in stored or uninstalls_many(stored)
        if start is not None and many:
            raise Fatal(
                f"The records of {name} belong to a framework with many services. Nothing was"
                f" changed. Start it with --multi {name}, or give the service another name.",
                EXIT_RECORDS,
            )
        if start is None and stored and not many:
            raise Fatal(
                f"The records of {name} belong to a single service. Nothing was changed, and its"
                " tasks keep running. Start its scheduler with its svc.yml, or choose another name"
                " for the framework.",
                EXIT_RECORDS,
            )
        if start is None:
            for variable in self.settings.of_one_service:
                log.warning(f"{variable} has no effect with --multi")
        elif self.settings.removal_timeout is not None:
            log.warning("SERVICE_REMOVAL_TIMEOUT_S has an effect only with --multi")
        framework = replace(
            self.framework,
            allowed_commands=frozenset(self.options.allow_command),
            records=(self.prepared.repositories or NONE).records,
        )
        if start is not None and not stored and not self.options.uninstall:
            require_guardrails(start.definition, policy.site, framework.records)
            start = for_installation(start, self.prepared.images, policy.site)
        elif start is not None and not self.options.uninstall:
            start = for_update(start, stored.get, self.prepared.images, policy.site)
        try:
            return FrameworkScheduler(
                stored,
                framework,
                self._launch_settings(),
                new_id,
                time.time(),
                scheduler=self.scheduler,
                start=start,
                limit=self.options.reserve_discipline,
                conduct=replace(
                    self.settings.conduct,
                    renew_before=self.options.secrets.renew_before,
                    repositories=(self.prepared.repositories or NONE).allowed(start is None),
                    storages=self.storage.allowed(),
                    echoes=True,
                ),
                removal_timeout=self.settings.removal_timeout,
                uninstall=self.options.uninstall,
                sources={} if stored else self._sources(start, policy.site),
                policy=policy,
                handover=self.store.handover,
            )
        except ServiceError as error:
            raise Fatal(str(error), EXIT_RECORDS) from error

    def _sources(
        self, start: SchedulerStart | None, policy: SitePolicy
    ) -> Mapping[str, BackupSource]:
        """Return the backups that a new service begins with. Raises Fatal if it cannot."""
        options = self.options
        if options.from_backup is None or start is None or options.uninstall:
            return {}
        service = start.definition
        find = self.prepared.backup_store.lister.find
        try:
            found = find(service, maker_of(service, options.from_backup))
            begins = first_sources(
                service, options.from_backup, options.from_time or "", found, time.time(), policy
            )
        except CannotRestore as error:
            text = f"--from-backup {options.from_backup}: {error}. Nothing was started"
            raise Fatal(text, EXIT_BAD_INPUT) from error
        for name, source in begins.sources.items():
            log.info(f"{name} begins with backup {source.snapshot}")
        for note in begins.notes:
            log.warning(note)
        return begins.sources

    @property
    def _archive(self) -> RecordsArchive | None:
        """The copies of the records, if the operator wants any."""
        known = self.prepared.repositories
        if known is None or not known.records:
            return None
        return RecordsArchive(known, self.framework.name)

    @property
    def _url(self) -> str:
        """The address of the API."""
        scheme = "https" if self.options.api.tls else "http"
        return f"{scheme}://{netloc(self.options.host, self.options.port)}"

    @property
    def _artifacts(self) -> str:
        """Where agents fetch files."""
        return f"{self._url}/v1/artifacts"

    def _launch_settings(self) -> LaunchSettings:
        settings = self.settings
        return LaunchSettings(
            executor_uri=f"{self._artifacts}/{self.prepared.executor}",
            api_host=self.options.host,
            api_port=self.options.port,
            executor_sha256=self.prepared.executor_sha256,
            secret_space=settings.space if self.options.secrets.secret_references else None,
            pause_command=settings.pause_command,
            executor=settings.executor,
            domains=settings.domains,
            backup_program=self.prepared.backup_program,
            runtimes=self.prepared.runtimes.served(self._artifacts),
        )

    def _delivery(self, core: FrameworkScheduler, stored: Mapping[str, Record]) -> Delivery | None:
        """Return what delivers secrets. Return None if the framework has ended."""
        if core.ended:
            return None
        known = self.prepared.repositories
        mirror = KeyMirror(known.records) if known is not None and known.records else None
        if mirror and (self.options.rebuild, self.options.restore_records) != (None, None):
            mirror.need()  # such records may not know of all encrypted volumes
        try:
            if not core.launches:  # keys still go with their volumes
                keyring = self.options.secrets.keyring(self.framework.name, stored, mirror)
                return Delivery(None, None, keyring=keyring)
            return self.options.secrets.delivery(
                *(self.framework.name, stored, self.records, os.environ),
                many=self.own is None,
                repositories=known.for_agents(
                    self._artifacts, "" if self.own else self.framework.name
                )
                if known is not None
                else {},
                mirror=mirror,
            )
        except SettingsError as error:
            raise Fatal(str(error), EXIT_BAD_INPUT) from error

    def _notifier(self, core: FrameworkScheduler, stored: Mapping[str, Record]) -> Notifier | None:
        """Return what sends notifications. Return None if there are no routes for them."""
        if self.sender is None or core.ended:
            return None
        vitals = self.monitor.vitals
        routes, send = self.sender.routes, self.sender.send
        notifier = self.monitor.notifier = Notifier(
            routes, stored, new_id, send, vitals, self._post, PacedWorker(PACE, "notifier")
        )
        self.sender.start(notifier.sent, notifier.dropped)
        return notifier

    def _post(self, event: Event) -> None:
        assert self.ending.engine is not None  # nothing is sent before its first cycle
        self.ending.engine.post(event)

    @property
    def _playground(self) -> Playground | None:
        if self.options.playground is None:
            return None
        zookeeper = parse_zk_address(self.options.zookeeper or self.framework.zookeeper)
        return Playground(self.options.playground.absolute(), zookeeper.hosts)

    def _serve_drills(self, engine: Engine, faults: FaultCommands) -> Sequence[Event]:
        """Keep the core told of what there is for drills. Return the events of its first cycle."""
        is_supervised = self.options.supervised or self.settings.app is not None
        site = SiteWatch(
            self.sender.routes if self.sender else Routes(()),
            self._playground,
            lambda: is_supervised or bool(self.store.waiting),
            self.monitor.vitals,
        )
        first = site.changes(engine.view)
        for view in engine.view.services.values():
            if view.drill is not None:
                faults.follow(view.drill.id)
        engine.events.listen(site.wake)
        watch = (lambda: engine.view, engine.post, self.ending.stop)
        threading.Thread(target=site.run, args=watch, name="drills", daemon=True).start()
        return first

    # -- running ------------------------------------------------------------------------------

    def _lead(
        self,
        core: FrameworkScheduler,
        first: FirstStart | None,
        delivery: Delivery | None,
        notifier: Notifier | None,
        policy: PolicyFile,
    ) -> None:
        options, ending = self.options, self.ending

        def info() -> Mapping[str, Any]:
            now = core.config
            return calls.framework_info(
                now.name,
                roles=core.roles,
                user=now.user,
                principal=now.principal,
                hostname=options.host,
                webui_url=now.web_url or self._url,
            )

        api = threading.Thread(target=self._build_api, name="routes")

        def heard(event: Event) -> None:
            engine.from_master(event)
            if api.ident is None and isinstance(event, Subscribed):
                api.start()

        connection = SchedulerConnection(
            info,
            self.detector,
            Listener(
                heard,
                lambda report: engine.reported(report),
                *(ending, lambda: core.deregisters),
            ),
            framework_id=core.framework_id,
            ignored=options.mesos.ignore_framework,
            suppressed_roles=lambda: core.suppressed_roles,
            pings=True,
            leads=lambda: self.store.connected,
            give_way=lambda: engine.precedence.give_way(),
            access=self.access,
        )
        inspector = AgentInspector(
            self.agent_access,
            lambda event: engine.post(event),
            lambda: (connection.master_url or "").startswith("https://"),
        )
        asker = DisruptionAsker(
            lambda event: engine.post(event), lambda name: engine.view.services[name].policy
        )
        quotas = QuotaAsker(
            self.access, lambda: connection.master_url, lambda event: engine.post(event)
        )
        relabeller = Relabeller(self.access, lambda: connection.master_url, self._post)
        fetch_errors = FetchErrorReader(
            self.prepared.agents.read_output, lambda event: engine.post(event)
        )
        storage = StorageAskers(lambda event: engine.post(event), self.storage)
        switchovers = SwitchoverCommands(
            self.prepared.executors, self.server.run_soon, lambda event: engine.post(event)
        )
        faults = FaultCommands(
            self._post,
            lambda name: engine.view.services.get(name, engine.view).policy,
            self._playground,
        )

        def ask(question: ef.Question) -> None:
            match question:
                case ef.InspectAgent():
                    inspector.ask(question)
                case ef.AskDisruption():
                    asker.ask(question)
                case ef.AskStorage():
                    storage.ask(question)
                case ef.AskQuotas():
                    quotas.ask(question)
                case ef.Relabel():
                    relabeller.ask(question)
                case ef.ReadFetchError():
                    fetch_errors.ask(question)
                case ef.RunSwitchover():
                    switchovers.ask(question)
                case ef.BeginFault() | ef.UndoFault() | ef.EndScheduler():
                    faults.ask(question)

        engine = ending.engine = Engine(
            *(core, self.records, connection, new_id, ask),
            delivery=delivery,
            follower=notifier,
            call_all=connection.call_all,
            framework_update=connection.framework_update,
            silence=connection.silence,
            has_unread=connection.has_unread,
            seal=lambda: self.store.seal(core.confirms_records),
        )
        self.monitor.clock, self.monitor.behind_since = engine.now, engine.behind_since
        self.monitor.master_silence = connection.owed
        self.prepared.awaited.came(engine, connection)
        first_events = self._serve_drills(engine, faults)

        def store() -> None:
            self.records.store_conversion()
            if options.uninstall and not core.ended:
                engine.cycle(())  # Nobody must read that it has begun before that is stored.

        try:
            self.server.start(store)
        except AddressError as error:
            raise Fatal(str(error), EXIT_API) from error
        log.info("leading", service=self.framework.name, api=self._url, epoch=self.store.epoch)
        self._log_handover()
        _log_older_executors(engine)
        if self.settings.package.name:
            log.info("installed by a package", **asdict(self.settings.package))
        self.prepared.leaders.answers_to(engine.post)
        self.prepared.leaders.start(delivery.roots if delivery is not None else str)
        self.prepared.announcer.start()
        reporter = None
        if self.settings.statsd:
            reporter = Reporter(self.settings.statsd, lambda: self._metrics(engine))
            reporter.start()
        watched = (self.store, options.session_timeout, ending)
        threading.Thread(target=end_without_zookeeper, args=watched, daemon=True).start()
        follow = (ending.stop, partial(hear, engine.post))
        threading.Thread(
            target=self.store.follow, args=follow, name="standbys", daemon=True
        ).start()
        if self.prepared.repositories is not None and core.launches:
            watch = partial(self.prepared.backup_store.watch.run, engine.post, ending.stop)
            threading.Thread(target=watch, name="repositories", daemon=True).start()
        if core.launches:
            agents = DeactivatedAgents(
                lambda: ask_deactivated(self.access, connection.master_url, Breaks().take),
                engine.post,
                engine.now,
            )
            threading.Thread(
                target=agents.run, args=[ending.stop], name="agents", daemon=True
            ).start()
        changes = (engine.post, engine.now, ending.stop)
        threading.Thread(target=policy.watch, args=changes, name="policy", daemon=True).start()
        if self._archive is not None and core.launches:
            self.monitor.copied()
            folders = partial(_folders, engine)
            copied = (self._archive, self.store.copy, ending.stop, folders, self.monitor.copied)
            keep = partial(keep_copies, policy=lambda: policy.in_force.site)
            threading.Thread(target=keep, args=copied, name="records", daemon=True).start()
        if delivery and delivery.keyring.mirror and (known := self.prepared.repositories):
            copies = KeyCopies(
                known,
                self.framework.name,
                lambda service: forbidden_copy(
                    self.store.copy(), policy.in_force.site, known.records, only=service
                ),
            )
            mirrored = (delivery.keyring.mirror, ending.stop)
            thread = threading.Thread(target=copies.keep, args=mirrored, name="keys", daemon=True)
            delivery.keyring.mirror.when_needed(thread.start)
        gc_tuning.keep()
        gc_pauses.keep_pauses_short()
        collect = gc_pauses.collect_now_and_then
        threading.Thread(target=collect, args=[ending.stop], name="garbage", daemon=True).start()
        try:
            if first is not None:
                await_presence(first, self.access, self.detector, ending.stop)
            if not core.ended and not ending.stop.is_set():
                # Mesos must not know the framework before there are records.
                engine.cycle(first_events)
                connection.start()
            if not ending.stop.is_set():
                engine.run(Threads(ThreadPoolExecutor(1, "store"), DaemonThread("send")))
                self._end_seal()
        finally:
            if reporter:
                reporter.stop()
            self.prepared.leaders.stop()
            self.prepared.announcer.stop()
            connection.stop()
            inspector.stop()
            asker.stop()
            quotas.stop()
            relabeller.stop()
            storage.stop()
            fetch_errors.stop()
            if self.sender:
                self.sender.stop()
            self.server.stop()

    def _log_handover(self) -> None:
        if not self.store.stood_by:
            return
        if why := why_in_doubt(self.store.handover):
            log.info(f"the records could be outdated: {why}. Instances wait a second for offers")
        else:
            log.info("the former leader has confirmed that the records are current")

    def _end_seal(self) -> None:
        """Take the seal back after an error: the master may have given the framework to a scheduler
        with other records.
        """
        if self.ending.fatal is not None and self.store.seal(current=False):
            try:
                self.records.commit(())
            except StoreError as error:  # as a rule, because the next leader has been faster
                log.info("the confirmation of the records was not taken back", reason=str(error))

    def _build_api(self) -> None:
        """Build the API before agents fetch the executor from it, unless that is done."""
        try:
            self.prepared.app.build()
        except Exception as error:
            text = f"The API cannot be built: {error!r}. Tasks keep running. Install Holdfast again"
            self.ending(Fatal(text, EXIT_API))
            raise
        gc_tuning.keep()

    def _metrics(self, engine: Engine) -> Iterator[tuple[str, "MetricsBody"]]:
        """Yield the metrics of each service with its name; a single service has the name ""."""
        from holdfast.api.dcos.codahale import metrics_body  # it imports FastAPI

        for name, view in engine.view.services.items():
            body = metrics_body({"": view}, view.connected, engine.offers_timer, time.time())
            yield "" if self.own else name, body


def _log_older_executors(engine: Engine) -> None:
    views = engine.view.services.values()
    counts = Counter(each for view in views for each in running_releases(view.pods).values())
    if any(release.is_older for release in counts):
        versions = Counter(release.version for release in counts.elements())
        log.info(
            "instances keep older executors until they restart; `holdfast version` lists them",
            executors=", ".join(f"{n} of {version}" for version, n in sorted(versions.items())),
        )


def _folders(engine: Engine) -> list[str]:
    """Return the folders that the services back up to."""
    return [each for view in engine.view.services.values() for each in backup_folders(view.service)]


def _lacks_id(stored: Mapping[str, Record]) -> bool:
    """Return whether the records are none, a part of a copy, or those of a new framework."""
    return not is_being_uninstalled(stored) and not stored.get(FRAMEWORK_PATH, {}).get("id")
