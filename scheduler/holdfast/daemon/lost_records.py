"""Makes the lost records of a framework again, or tells an operator that it could."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import structlog

from holdfast.backup.records import LATEST, NoCopy, RecordsArchive
from holdfast.core.framework.config import Framework
from holdfast.core.framework.load import MULTI_PATH
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.core.records.load import BadRecord, Record
from holdfast.daemon.first_start import LEADER_SECONDS
from holdfast.daemon.options import Options
from holdfast.daemon.service_folders import SVC_YML, VARIABLES, read_services
from holdfast.engine.exit import EXIT_BAD_INPUT, EXIT_RECORDS, Fatal
from holdfast.mesos.access import Access
from holdfast.mesos.inventory import NoInventory, ask_operator
from holdfast.mesos.leader import LeaderDetector, MasterAddressError
from holdfast.mesos.presence import ask_presence
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.decisions import LOST
from holdfast.service.hosted import split_path
from holdfast.service.model import ServiceSpec

if TYPE_CHECKING:  # a usual start does without them
    from holdfast.rebuild.cluster import Cluster
    from holdfast.rebuild.framework import Rebuilt

log = structlog.get_logger("holdfast")


@dataclass(frozen=True, slots=True)
class LostRecords:
    """Those of a framework that Mesos has and ZooKeeper has not.

    `service` is its only service; None for a framework with many.
    """

    framework: Framework
    service: ServiceSpec | None
    options: Options
    access: Access
    detector: LeaderDetector

    def records(self, stored: Mapping[str, Record]) -> Sequence[tuple[str, Record | None]]:
        """Return the writes that make them. Raises Fatal when something cannot be told for sure.

        `stored` has no id of a framework: its services never ran with it, or it is a part of
        records whose writing was interrupted. It is replaced.
        """
        name = self.options.rebuild
        if name != self.framework.name:
            what = "the service in svc.yml" if self.service else "the framework of --multi"
            text = f"--rebuild {name}: {what} is called {self.framework.name}"
            raise Fatal(f"{text}. Nothing was changed", EXIT_BAD_INPUT)
        try:
            made = self._made()
        except (CannotRebuild, MasterAddressError, NoInventory) as error:
            text = f"The records of {name} cannot be made again: {error}. Nothing was changed"
            raise Fatal(text, EXIT_RECORDS) from error
        for line in made.lines:
            log.info(f"found {line}")
        for line in LOST.values():
            log.warning(f"after the rebuild: {line}")
        outdated = [path for path in stored if split_path(path)[0] or path == MULTI_PATH]
        return [*((path, None) for path in outdated), *made.writes]

    def remedy(self) -> str:
        """Return whether they can be made again, and how, for whoever reads why it is refused."""
        option = f"--rebuild {self.framework.name}"
        if self.service is None:
            return (
                "\nIf they are lost, they can be made again from what Mesos tells and the svc.yml"
                f" of each service: {option} --rebuild-services FOLDER"
            )
        try:
            lines = self._made().lines
        except (CannotRebuild, MasterAddressError, NoInventory) as error:
            return f"\nIf they are lost, {option} cannot make them again as it is: {error}."
        listed = "".join(f"\n  {line}" for line in lines)
        return (
            "\nIf they are lost, they can be made again from what Mesos tells. No task is"
            f" restarted, and no volume is given up: {option}{listed}"
        )

    def _made(self) -> Rebuilt:
        from holdfast.rebuild.framework import rebuild, rebuild_many

        options = self.options
        named = options.mesos.ignore_framework, options.rebuild_lost, options.rebuild_use
        choices = Choices(*named, adopts=options.adopt)
        if self.service is not None:
            return rebuild(self.service, self._cluster(), time.time(), choices)
        if options.rebuild_services is None:
            raise CannotRebuild(
                "Mesos does not know the definitions of the services. Add --rebuild-services"
                f" FOLDER, with a folder in it for each service that has its {SVC_YML}, its"
                f" templates, and its variables in {VARIABLES}. Or return to a copy of the records,"
                f" if there is one: --restore-records {LATEST}"
            )
        services = read_services(
            options.rebuild_services, self.framework, lambda problem: log.warning(str(problem))
        )
        return rebuild_many(self.framework.name, services, self._cluster(), time.time(), choices)

    def _cluster(self) -> Cluster:
        master = self.detector.detect(None, LEADER_SECONDS)
        if master is None:
            raise CannotRebuild("no Mesos master was found")
        return _ask_cluster(self.access, master.url)


def _ask_cluster(access: Access, url: str) -> Cluster:
    from holdfast.rebuild.cluster import parse_cluster

    with access.session(url) as session:
        state = ask_operator(session, url, "GET_STATE")
    try:
        return parse_cluster(state)
    except (KeyError, TypeError, ValueError) as error:
        why = f"the answer of {url} is not understood: {error!r}"
        raise NoInventory(why) from error


def restored_records(
    archive: RecordsArchive | None, id_: str, access: Access, detector: LeaderDetector
) -> Mapping[str, Record]:
    """Return the records of a copy, to be stored. Raises Fatal if there is none, or if a scheduler
    leads their framework.
    """
    from holdfast.rebuild.older_copy import checked_copy

    if archive is None:
        text = "--restore-records needs a file of --backup-repositories with the key `records`"
        raise Fatal(text, EXIT_BAD_INPUT)
    try:
        records = archive.load(id_)
        master = detector.detect(None, LEADER_SECONDS)
        if master is None:
            raise NoCopy("no Mesos master was found")
        frameworks = ask_presence(access, master.url).frameworks
        checked, notes = checked_copy(records, _ask_cluster(access, master.url))
    except (BadRecord, CannotRebuild, NoCopy, MasterAddressError, NoInventory) as error:
        text = f"--restore-records {id_}: {error}. Nothing was changed"
        raise Fatal(text, EXIT_RECORDS) from error
    framework = records.get(FRAMEWORK_PATH, {}).get("id")
    if any(each.id == framework and each.connected for each in frameworks):
        raise Fatal(
            f"--restore-records {id_}: a scheduler of framework {framework} is connected to Mesos,"
            " so its records are not lost. Nothing was changed. Stop it first",
            EXIT_RECORDS,
        )
    for note in notes:
        log.warning(note)
    return checked


def copies_remedy(archive: RecordsArchive | None) -> str:
    """Tell how to return to the last copy of the records, if there is one."""
    try:
        made = archive.times() if archive is not None else {}
    except NoCopy as error:
        return f"\nIf they are lost: the copies in the repository cannot be read now: {error}."
    if not made:
        return ""
    return (
        f"\nIf they are lost, return to their copy of {next(iter(made.values()))}:"
        f" --restore-records {LATEST}"
    )
