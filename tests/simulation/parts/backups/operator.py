"""An operator who types the commands on backups, with the listing of the simulated repository."""

from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from typing import TYPE_CHECKING, Any

from holdfast.agent.backup.rules import upkeep
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.backups.existing import search_recorded_backups
from holdfast.core.effects import Reply
from holdfast.core.errors import CommandOutcome
from holdfast.core.records.catalog import (
    Backup,
    BackupFolder,
    BackupListing,
    ListingGap,
    build_listing,
)
from holdfast.mesos.parse import parse_offer
from holdfast.mesos.room import Room
from tests.simulation import resources
from tests.simulation.clock import START
from tests.simulation.parts.backups import warning_judge
from tests.simulation.parts.backups.repository import AtOnce, Restic
from tests.simulation.parts.backups.services import BACK_UP, NAME, POD, REPOSITORY, VERIFY
from tests.simulation.process import Process
from tests.simulation.registry import offer_message
from tests.simulation.secret_store import Secret
from tests.simulation.victims import chosen

if TYPE_CHECKING:
    from tests.simulation.world import World

ANSWER_SECONDS = 60.0
"""How long he waits for the answer to a restore."""

WAIT = "Wait until it is up"

RESUMING = (od.CommandVerb.PLAN_START, od.CommandVerb.PLAN_CONTINUE, od.CommandVerb.PLAN_RESTART)


class Operator:
    """Each command reaches the core some time after the listing that it carries."""

    def __init__(self, world: World) -> None:
        self.processes: list[Process] = []
        self.restoring: dict[str, tuple[float, Future[Reply], object]] = {}
        """By backup, when its restore was last typed, the answer, and the scheduler that got it."""
        self.suspended: set[str] = set()
        """The plans that were ever stopped or paused."""
        self._world = world
        self._starts = 0
        self._deleting: dict[str, Process] = {}
        """By backup, its last deletion."""

    def listing(self) -> BackupListing:
        """Return what the API fetches for a command."""
        site, folders, unread = self._world.backups.site, [], []
        for name in site.storage.folders:
            place = BackupFolder(REPOSITORY, name)
            try:
                snapshots = Restic(site.storage, name, AtOnce(0.0, site.password)).snapshots()
                folders.append((place, snapshots or ()))
            except Failed as error:
                unread.append(ListingGap(REPOSITORY, error.trouble, str(error), place.instance))
        return build_listing(folders, unread)

    def _with_backup(self, pick: int, command: Callable[[Backup, BackupListing], None]) -> None:
        found = self.listing()
        backup = chosen((*found.backups, *found.incomplete), pick if pick % 2 else 0)
        if backup is not None:
            self._world.clock.after(pick % 4, lambda: command(backup, found))

    def _order(
        self,
        verb: od.CommandVerb,
        target: str,
        then: Callable[[], None] = lambda: None,
        **fields: Any,
    ) -> Future[Reply]:
        """Type a command; `then` follows if it is carried out."""

        def answered(told: Future[Reply]) -> None:
            self._world.seen.add(f"{verb}: {told.result().outcome.name}")
            if told.result().outcome is CommandOutcome.DONE:
                then()

        answer = self._world.order(verb, target, **fields) or Future()
        answer.add_done_callback(answered)
        return answer

    # -- runs -----------------------------------------------------------------------------------

    def back_up(self) -> Future[Reply]:
        runs, typed = self._world.backups.runs, self._world.clock.now
        return self._order(od.CommandVerb.PLAN_START, BACK_UP, lambda: runs.started(typed))

    def back_up_until_answered(self) -> None:
        answer = self.back_up()

        def again() -> None:
            if not answer.done() or answer.result().outcome is not CommandOutcome.DONE:
                self.back_up_until_answered()

        self._world.clock.after(20.0, again)

    def stop(self, pick: int) -> None:
        self._order(od.CommandVerb.PLAN_STOP, BACK_UP if pick % 4 else VERIFY)

    def ordered(self, verb: od.CommandVerb, plan: str, answer: Future[Reply]) -> None:
        """Follow the commands that suspend and resume a schedule, whichever part has sent them."""
        runs, starts = self._world.backups.runs, self._starts

        def stopped(told: Future[Reply]) -> None:
            if told.result().outcome is CommandOutcome.DONE:
                runs.stopped = self._starts == starts

        if verb in (od.CommandVerb.PLAN_STOP, od.CommandVerb.PLAN_INTERRUPT):
            self.suspended.add(plan)
        if plan == BACK_UP and verb is od.CommandVerb.PLAN_STOP:
            answer.add_done_callback(stopped)
        elif plan == BACK_UP and verb in RESUMING:
            runs.stopped, self._starts = False, starts + 1

    def relies_on_schedule(self) -> bool:
        """Return whether the schedule alone must bring the next backup. It lets a server rest that
        was stopped for one."""
        seen = self._world.seen
        rests = {"a stop for a backup", "a container ended by its backup"} & seen
        is_scheduled = self._world.backups.settings.schedule and BACK_UP not in self.suspended
        return bool(is_scheduled) and not rests

    def verify(self, pick: int) -> None:
        def one(backup: Backup, found: BackupListing) -> None:
            self._order(
                od.CommandVerb.BACKUP_VERIFY, backup.instance, backup=NAME, snapshot=backup.id
            )

        if pick % 3:
            self._with_backup(pick, one)
        else:
            self._order(od.CommandVerb.PLAN_START, VERIFY)

    # -- restores -------------------------------------------------------------------------------

    def restore(self, pick: int) -> None:
        """The operator waits for a first backup, and whenever the answer says so."""
        world = self._world

        def later() -> None:
            world.clock.after(15.0, lambda: world.is_healed or self.restore(pick))

        def type_it(backup: Backup, found: BackupListing) -> None:
            answer = self._restore(backup, found, force=pick % 5 == 0)
            answer.add_done_callback(lambda told: WAIT in str(told.result().body) and later())

        if world.backups.repository.made:
            self._with_backup(pick, type_it)
        else:
            later()

    def _restore(self, backup: Backup, found: BackupListing, force: bool) -> Future[Reply]:
        """`force` skips the checks. It is never typed for a run of another `count`."""
        world = self._world
        run = [
            each for each in found.backups if world.backups.is_together and each.run == backup.run
        ]
        if any(
            e.manifest and e.manifest.count != world.backups.settings.count for e in (backup, *run)
        ):
            force = False
        together = POD if world.backups.is_together else ""
        until = world.newest.view.taken_at + ANSWER_SECONDS
        return self.send_restore(
            od.RestorePod(backup.id, found, self._room(), force, together, until=until)
        )

    def send_restore(self, command: od.RestorePod) -> Future[Reply]:
        world, id_, force = self._world, command.target, command.force
        world.backups.restores.asked.add(id_)
        if force:
            world.backups.stops.forced.add(id_)
        names = ("found", "room", "force", "all", "time", "until")
        fields = {name: getattr(command, name) for name in names}
        answer = self._order(command.verb, id_, partial(self._must_be_spared, id_), **fields)
        self.restoring[id_] = world.clock.now, answer, world.newest
        world.backups.stops.restores.append((answer, world.clock.now + ANSWER_SECONDS))
        since = world.newest.runs_since
        answer.add_done_callback(lambda told: self._must_warn(told.result(), id_, force, since))
        return answer

    def _must_warn(self, reply: Reply, backup_id: str, force: bool, since: float) -> None:
        """A scheduler that has been running `since` then has answered a restore."""
        if reply.outcome is not CommandOutcome.DONE:
            return
        world, text = self._world, reply.body["message"]
        ids = {
            pod.restore_source.snapshot for pod in world.backups.pods.values() if pod.restore_source
        }
        made = [
            world.backups.repository.made[id_]
            for id_ in sorted(ids if world.backups.is_together else [backup_id])
        ]
        secret = world.secret if world.target.pod(POD).secrets else Secret()
        wrong = [*warning_judge.of_secret(text, made, secret, since)]
        wrong += (
            () if force else warning_judge.of_size(text, made, world.backups.settings.volume_mb)
        )
        if wrong:
            world.judge.violate("WARNED", wrong[0])

    def _must_be_spared(self, id_: str) -> None:
        """The restore of that backup is accepted."""
        world = self._world
        if id_ in self._deleting and self._deleting[id_].alive:
            world.judge.violate("SPARED", f"{id_} is restored while it is being deleted")

    def _room(self) -> Room:
        """Return what the master says that the agents have left."""
        offers = []
        for known in self._world.master.agents.values():
            free = {kind: n for kind, n in known.total.items() if not resources.is_reserved(kind)}
            offers.append(parse_offer(offer_message("", known, free, "", self._world.spec.role)))
        return Room(tuple(offers))

    # -- deletion -------------------------------------------------------------------------------

    def delete(self, pick: int) -> None:
        def ask(backup: Backup, found: BackupListing) -> None:
            last = backup.instance if pick % 3 == 0 else ""
            fields = {"instance": backup.instance, "last": last, "found": found}
            then = partial(remove, backup, found, last)
            self._order(od.CommandVerb.BACKUP_DELETE, backup.id, then, **fields)

        def remove(backup: Backup, found: BackupListing, last: str) -> None:
            if backup.stored.good and not last:
                self._world.backups.repository.deleted_unconfirmed(
                    backup.id, [b.id for b in found.backups]
                )
            self._deleting[backup.id] = _Deletion(self._world, backup)
            self.processes.append(self._deleting[backup.id])

        self._with_backup(pick, ask)


class _Deletion(Process):
    """The API removes a backup, and ends with its scheduler."""

    def __init__(self, world: World, backup: Backup) -> None:
        scheduler, self._world = world.newest, world
        self._scheduler = scheduler
        self.password = world.backups.site.password
        super().__init__(world.clock, lambda: self._remove(backup), lambda: scheduler.alive)

    def now(self) -> float:
        return START + self._world.clock.now

    def _remove(self, backup: Backup) -> None:
        world = self._world
        try:
            upkeep.remove(
                Restic(world.backups.site.storage, backup.stored.folder, self), [backup.stored]
            )
        except Failed as error:
            world.log(f"backup {backup.id} was not deleted: {error}")
        else:
            world.backups.repository.deleted(backup.id)
            self._tell_what_is_left()

    def _tell_what_is_left(self) -> None:
        """After a deletion, the scheduler compares its records with the repository at once."""
        view, listing = self._scheduler.view, self._world.backups.operator.listing()
        ids = (view.framework_id, *view.former_framework_ids)
        found = search_recorded_backups(
            listing, view.service, view.backup_records, view.results, ids
        )
        self._scheduler.post(
            ev.RepositoriesChecked(view.service.name, {}, newest_backups=dict(found))
        )
