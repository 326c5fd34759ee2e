"""Loads the records of a new leader, checks them, and builds the core from them."""

import os
import time
from collections.abc import Mapping
from dataclasses import replace

import structlog

from holdfast.backup.records import replacing
from holdfast.backup.repositories import NONE
from holdfast.core.backups.choice import choose_for_new_service, source_service_of
from holdfast.core.errors import CannotRestore
from holdfast.core.framework.guardrails import stored_policy
from holdfast.core.framework.load import MULTI_PATH
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.framework.uninstall import is_uninstalling_many_services
from holdfast.core.launch.inputs import LaunchSettings
from holdfast.core.records.adoption import ADOPTION_PATH
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.core.records.load import is_being_uninstalled
from holdfast.core.records.pods import BackupSource
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.first_start import FirstStart, await_presence
from holdfast.daemon.idle_options import idle_options, refuse_incomplete
from holdfast.daemon.leader import Leader, new_id
from holdfast.daemon.lost_records import LostRecords, copies_remedy, restored_records
from holdfast.daemon.policy_file import PolicyFile, require_guardrails
from holdfast.daemon.refused_inputs import stored_definition
from holdfast.daemon.start_folders import require_folders, with_judged_folders
from holdfast.daemon.start_images import for_installation, for_update
from holdfast.daemon.start_runtimes import require_runtimes_of
from holdfast.daemon.starting import check_uninstall
from holdfast.engine.exit import EXIT_BAD_INPUT, EXIT_RECORDS, Fatal
from holdfast.secrets.delivery import Delivery
from holdfast.secrets.key_mirror import KeyMirror
from holdfast.secrets.settings import SettingsError
from holdfast.service.hosted import split_path
from holdfast.service.policy.model import SitePolicy
from holdfast.service.policy.read import BadPolicy
from holdfast.service.problems import ServiceError
from holdfast.state.store import Record

log = structlog.get_logger("holdfast")


def load_records(leader: Leader) -> tuple[Mapping[str, Record], FirstStart | None]:
    """Return the records. Before the first subscription, also return what must be checked.

    Raises Fatal when this scheduler must not continue with these records.
    """
    options, stop = leader.options, leader.ending.stop
    stored: Mapping[str, Record] = leader.records.load()
    if leader.refused and _lacks_id(stored):
        raise leader.refused.fatal()
    made_by = None
    if options.restore_records is not None and _lacks_id(stored) and not options.uninstall:
        copied = restored_records(
            leader.archive, options.restore_records, leader.access, leader.detector
        )
        leader.records.commit(replacing(stored, copied))
        stored, made_by = leader.records.load(), "--restore-records"
    first = None
    if _lacks_id(stored):
        first = FirstStart(
            leader.framework,
            None if leader.many else leader.framework.name,
            bool(stored),
            leader.store.where,
            options.mesos.ignore_framework,
            options.uninstall,
            adopts=any(split_path(p)[1] == ADOPTION_PATH for p in stored)
            if stored
            else options.adopt,
            remedy=lambda: copies_remedy(leader.archive),
        )
    if first is not None and not options.uninstall:
        if not stored or options.rebuild is not None:
            refuse_incomplete(options)
        if leader.own is not None and options.rebuild is not None:
            leader.own.require_decided()
        service = leader.own.service if leader.own else None
        lost = LostRecords(leader.framework, service, options, leader.access, leader.detector)
        if options.rebuild is None:
            first = replace(first, remedy=lambda: copies_remedy(leader.archive) + lost.remedy())
        else:
            await_presence(replace(first, rebuilds=True), leader.access, leader.detector, stop)
            if stop.is_set():
                return stored, None
            leader.records.commit(lost.records(stored))
            stored, first, made_by = leader.records.load(), None, "--rebuild"
    for line in idle_options(options, leader.framework, bool(stored), made_by):
        log.warning(line)
    if (
        first is not None and options.uninstall
    ):  # before anybody reads that the uninstall is complete
        await_presence(first, leader.access, leader.detector, stop)
        if stop.is_set():
            return stored, None
        first = None
    if options.uninstall and not stored:
        log.info("uninstalled: the service has no records", service=leader.framework.name)
        leader.records.wipe()
    else:
        check_uninstall(leader.framework.name, leader.scheduler, stored, options.uninstall)
    return stored, first


def load_policy(file: PolicyFile, stored: Mapping[str, Record]) -> PolicyInForce:
    """Return the operator's policy: that of its file, or else the stored one. Raises Fatal."""
    try:
        return file.begin(stored_policy(stored), time.time())
    except BadPolicy as error:
        text = f"{error}\nThere is no former policy. Nothing was changed; tasks keep running"
        raise Fatal(text, EXIT_BAD_INPUT) from error


def load_core(
    leader: Leader, stored: Mapping[str, Record], policy: PolicyInForce
) -> FrameworkScheduler:
    """Return the core with the services in the records, or a new one. Raises Fatal."""
    name, start = leader.framework.name, None if leader.many else _start(leader, stored)
    many = MULTI_PATH in stored or is_uninstalling_many_services(stored)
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
        for variable in leader.settings.of_one_service:
            log.warning(f"{variable} has no effect with --multi")
    elif leader.settings.removal_timeout is not None:
        log.warning("SERVICE_REMOVAL_TIMEOUT_S has an effect only with --multi")
    framework = replace(
        leader.framework,
        allowed_commands=frozenset(leader.options.allow_command),
        records_repository=(leader.prepared.repositories or NONE).records,
    )
    find = leader.prepared.backup_store.lister.find
    if start is not None and not stored and not leader.options.uninstall:
        require_guardrails(start.definition, policy.site, framework.records_repository)
        require_folders(start.definition, find, policy.site)
        start = for_installation(start, leader.prepared.images, policy.site)
    elif start is not None and not leader.options.uninstall:
        start = with_judged_folders(start, stored.get, find, policy.site)
        start = for_update(start, stored.get, leader.prepared.images, policy.site)
    try:
        return FrameworkScheduler(
            stored,
            framework,
            _launch_settings(leader),
            new_id,
            time.time(),
            scheduler=leader.scheduler,
            start=start,
            limit=leader.options.reserve_discipline,
            core_settings=replace(
                leader.settings.core_settings,
                renew_before=leader.options.secrets.renew_before,
                repositories=(leader.prepared.repositories or NONE).allowed(start is None),
                storages=leader.storage.allowed(),
            ),
            removal_timeout=leader.settings.removal_timeout,
            uninstall=leader.options.uninstall,
            sources={} if stored else _sources(leader, start, policy.site),
            adopts=leader.options.adopt and not stored and not leader.options.uninstall,
            policy=policy,
            handover=leader.store.handover,
        )
    except ServiceError as error:
        raise Fatal(str(error), EXIT_RECORDS) from error


def _start(leader: Leader, stored: Mapping[str, Record]) -> SchedulerStart:
    """Return the start of a single service's scheduler, or one that stands in for a refused one."""
    own, refused = leader.own, leader.refused
    if own is not None and not refused:
        with refused.collecting():
            # An update may have changed settings that stay since this scheduler stood by.
            start = replace(own.start(leader.scheduler, stored.get), since=leader.store.since)
            if not leader.options.uninstall:
                if not stored:
                    own.require_valid_as_new()
                require_runtimes_of(start, stored.get, leader.framework.runtimes, not stored)
            return start
    service = stored_definition(stored.get, leader.framework.name, leader.scheduler, is_sure=True)
    if service is None:
        raise refused.fatal()
    refused.log()
    return SchedulerStart(leader.scheduler, service, stands_in=True)


def _sources(
    leader: Leader, start: SchedulerStart | None, policy: SitePolicy
) -> Mapping[str, BackupSource]:
    """Return the backups that a new service begins with. Raises Fatal if it cannot."""
    options = leader.options
    if options.from_backup is None or start is None or options.uninstall:
        return {}
    service = start.definition
    find = leader.prepared.backup_store.lister.find
    try:
        found = find(service, source_service_of(service, options.from_backup))
        begins = choose_for_new_service(
            service, options.from_backup, options.from_time or "", found, time.time(), policy
        )
    except CannotRestore as error:
        text = f"--from-backup {options.from_backup}: {error}. Nothing was started"
        raise Fatal(text, EXIT_BAD_INPUT) from error
    for name, source in begins.sources.items():
        log.info(f"{name} begins with backup {source.snapshot}")
    for note in begins.warnings:
        log.warning(note)
    return begins.sources


def _launch_settings(leader: Leader) -> LaunchSettings:
    settings = leader.settings
    return LaunchSettings(
        executor_uri=f"{leader.artifacts}/{leader.prepared.executor}",
        api_host=leader.options.host,
        api_port=leader.options.port,
        executor_sha256=leader.prepared.executor_sha256,
        secret_space=settings.space if leader.options.secrets.secret_references else None,
        pause_command=settings.pause_command,
        executor=settings.executor,
        domains=settings.domains,
        backup_program=leader.prepared.backup_program,
        runtimes=leader.prepared.runtimes.served(leader.artifacts),
    )


def load_delivery(
    leader: Leader, core: FrameworkScheduler, stored: Mapping[str, Record]
) -> Delivery | None:
    """Return what delivers secrets. Return None if the framework has ended."""
    if core.has_ended:
        return None
    known = leader.prepared.repositories
    mirror = KeyMirror(known.records) if known is not None and known.records else None
    if mirror and (leader.options.rebuild, leader.options.restore_records) != (None, None):
        mirror.need()  # such records may not know of all encrypted volumes
    try:
        if not core.may_launch:  # keys still go with their volumes
            keyring = leader.options.secrets.keyring(leader.framework.name, stored, mirror)
            return Delivery(None, None, keyring=keyring)
        return leader.options.secrets.delivery(
            leader.framework.name,
            stored,
            leader.records,
            os.environ,
            many=leader.many,
            repositories=known.for_agents(
                leader.artifacts, leader.framework.name if leader.many else ""
            )
            if known is not None
            else {},
            mirror=mirror,
        )
    except SettingsError as error:
        raise Fatal(str(error), EXIT_BAD_INPUT) from error


def _lacks_id(stored: Mapping[str, Record]) -> bool:
    """Return whether the records are none, a part of a copy, or those of a new framework."""
    return not is_being_uninstalled(stored) and not stored.get(FRAMEWORK_PATH, {}).get("id")
