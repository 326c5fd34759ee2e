"""One service of a framework: its records, and the core that decides for its definition.

A core decides for one definition. Each update begins a new core on the same records, as a process
would that starts with them.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import orders as od
from holdfast.core.core import Core
from holdfast.core.errors import CommandRefused, Outcome
from holdfast.core.offers.revive import subscribed_roles
from holdfast.core.parts import Memory
from holdfast.core.records.ledger import TARGET_PATH, Ledger
from holdfast.core.records.load import Record, Stored
from holdfast.core.records.starts import SchedulerStart, same
from holdfast.core.roles.leaders import EndpointLeaders
from holdfast.core.updates.file_commands import (
    FILE_COMMANDS_PATH,
    file_commands_to_json,
    still_used,
    stored_file_commands,
)
from holdfast.core.updates.hand_over import takes_back
from holdfast.core.updates.history import FOUND, INSTALL, START, UPDATE, History
from holdfast.core.updates.kept_settings import KeptSettings
from holdfast.core.updates.undone import undone_by
from holdfast.core.updates.update import (
    StartResult,
    UpdateAnswer,
    is_due_again,
    ordered_update,
    other_definition,
    take_start,
    update_by_start,
)
from holdfast.core.view import View
from holdfast.service.admission.commands import command_ids
from holdfast.service.admission.policy import Policy
from holdfast.service.hosted import HOSTED, HOSTED_PATH, Hosted, record_path
from holdfast.service.instance_names import service_key
from holdfast.service.recipe import Recipe, unpack_source
from holdfast.service.settings.origins import hidden_defaults
from holdfast.service.settings.present import PresentSettings
from holdfast.service.used_variables import settings_in
from holdfast.state.store import LAST_RECORD

RECORD_FOLDERS = (
    *("configs", "files", "intents", "journal", "paused", "plans", "pods", "retired", "starts"),
    *("uninstall", "windows", "cordons", "backups", "moves", "evacuations", "replicated"),
    "backup-runs",
    "backup-results",
    "triggers",
    "drills",
    "revisions",
)
"""Where a service may have had records; they stay, empty, in a store that has folders."""

MakeCore = Callable[[Ledger, Sequence[str], Memory | None], Core]
"""Makes the core of a service; the texts say why a changed definition was refused."""


class HostedService:
    """What is decided for one service, update after update, and where it has records."""

    def __init__(
        self,
        ledger: Ledger,
        make: MakeCore,
        known: Callable[[], list[ev.Event]],
        *,
        hosted: Hosted | None = None,
        start: SchedulerStart | None = None,
        stored: Stored,
        policy: Policy,
    ) -> None:
        """`known` returns what a new core must be told: the subscription, and missing secrets.

        The definition is that of `hosted`, if an operator added the service to the framework; else
        it was given at the `start` of the scheduler that leads. `stored` are its records.
        """
        self.ledger = ledger
        self.name = ledger.service.name
        self.hosted = hosted
        self.stepped = 0.0
        self._make = make
        self._known = known
        self._scheduler = start.scheduler if start else ""
        self._history = History(stored)
        stored_settings = None
        if start is not None and start.stands_in:
            start, stored_settings = None, self._history.settings_of(ledger.target_id)
        self._start = start
        self._starts: dict[str, tuple[SchedulerStart, SchedulerStart | None]] = {}
        """The refused start of each scheduler with its files, and the start before, if known."""
        self._stored = set(stored)
        self._policy = policy
        self._own_commands = command_ids(start.definition) if start else frozenset()
        self._stored_commands = stored_file_commands(stored)
        # Before this start replaces the last one, whose file the target may come from.
        self._file_commands = still_used(self._stored_commands, ledger)
        self._leaders = EndpointLeaders(ledger, stored)
        self._ordered = False
        self._view: View | None = None
        self._settings = KeptSettings(ledger, stored, start, stored_settings)
        hidden = self._hidden_defaults(start) if start and ledger.uninstalling is None else ""
        if ledger.uninstalling is None and (stored or start):  # else `added` begins the history
            self._open_history(is_new=TARGET_PATH not in stored)
        self._taken = [] if start is None else [self._take_start(start, leads=True)]
        if hidden:
            self._taken.append(StartResult(hidden, warning=True))
        self._begin(None)

    def _hidden_defaults(self, start: SchedulerStart) -> str:
        """Return a warning if the scheduler's variables hide changed defaults of its file."""
        revisions = self._history.revisions
        source = unpack_source(revisions[-1].recipe) if revisions and start.yaml else None
        if source is None or source[0] == start.yaml or start.settings is None:
            return ""
        found = hidden_defaults(self._history.settings_of(self.ledger.target_id), start.settings)
        if not (names := ", ".join(each.name for each in found if each.is_new)):
            return ""
        return (
            f"The svc.yml of {start.scheduler} has another default of {names}, which does not"
            " count: the scheduler's variable or the value that stays hides it. To use the default,"
            " set the scheduler's variable to it"
        )

    def _open_history(self, is_new: bool) -> None:
        """Make the last revision that of the target, with the best source that is known."""
        spec, config, start = self.ledger.service, self.ledger.target_id, self._start
        settings = self._settings.present()
        recipe = self._recipe(self.hosted, settings)
        if start and start.yaml and settings == start.settings and same(start.definition, spec):
            recipe = Recipe(spec, start.yaml, start.variables)
        if start and is_new:
            self._history.add(config, recipe, INSTALL, start.scheduler)
        elif not self._history.ends_with(config):
            self._history.add(config, recipe, FOUND)
        elif start and recipe.yaml:
            self._history.amend(replace(recipe, undone=self._history.undone))

    def _recipe(self, source: Hosted | None, settings: PresentSettings | None) -> Recipe:
        spec = self.ledger.service
        if source is None or not source.yaml:
            return Recipe(spec, kept=settings and replace(settings, at_hand=False))
        if self.hosted is not None:
            return Recipe(spec, source.yaml, source.environment)
        # A file of variables may also have the secrets of the scheduler itself.
        return Recipe(spec, source.yaml, settings_in(source.yaml, source.environment))

    def _take_start(self, start: SchedulerStart, leads: bool) -> StartResult:
        former, last = self.ledger.target_id, self.ledger.starts.get(start.scheduler)
        taken = take_start(self.ledger, start, leads, self._settings.refusals(start), self.policy)
        stored = self.ledger.starts.get(start.scheduler)
        is_refused = stored and stored.refused and same(stored.definition, start.definition)
        if is_refused and takes_back(self.ledger, start.definition):
            is_repeated = last is not None and same(last.definition, start.definition)
            self._starts[start.scheduler] = start, None if is_repeated else last
        return self._after_start(start, last, former, taken)

    def _repeat_starts(self, now: float) -> Iterator[ef.Effect]:
        """Carry out the updates that were refused until an instance had left."""
        for start, last in sorted(self._starts.values(), key=lambda each: -each[0].since):
            if not self.core.withdrawing and is_due_again(self.ledger, start):
                del self._starts[start.scheduler]
                former, refusals = self.ledger.target_id, self._settings.refusals(start)
                taken = update_by_start(self.ledger, start, refusals, self.policy)
                self._taken.append(self._after_start(start, last, former, taken))
                yield from self._tell(now)
                yield from self._go_on(now)

    def _after_start(
        self, start: SchedulerStart, last: SchedulerStart | None, former: str, taken: StartResult
    ) -> StartResult:
        """Store the revision and the settings, if the start has replaced the target `former`."""
        if self.ledger.target_id == former:
            return taken
        undone = undone_by(start, last, self._history.revisions)
        recipe = Recipe(self.ledger.service, start.yaml, start.variables, undone=undone)
        self._history.add(self.ledger.target_id, recipe, START, start.scheduler)
        if undone:
            text = f"Old values return: {undone.names}. To undo that, type `{undone.command}`"
            taken = replace(taken, text=f"{taken.text}. {text}", warning=True)
        if lost := self._settings.started(start, former):
            return replace(taken, text=f"{taken.text}. {lost}", warning=True)
        return taken

    def _begin(self, memory: Memory | None) -> None:
        """Go on with the definition that the records have now."""
        self.ledger.begin_anew()
        self._leaders.follow()
        self._refused = self._refusals()
        self._target_id = self.ledger.target_id
        self.core = self._make(self.ledger, self._refused, memory)
        self.roles = subscribed_roles(self.ledger)
        self._left_roles = set(self.ledger.index.left_roles)
        self._note_difference()

    def _refusals(self) -> list[str]:
        return [text for start in self.ledger.starts.values() for text in start.refused]

    def _note_difference(self) -> None:
        other = None
        # After an order the operator knows: the file on disk may be the one that he ordered.
        if self._start is not None and self.ledger.uninstalling is None and not self._ordered:
            last = self.ledger.starts.get(self._start.scheduler)
            other = other_definition(self.ledger.service, last, self._start)
        self._notes = () if other is None else (other,)

    @property
    def _held(self) -> bool:
        last = self.ledger.starts.get(self._scheduler)
        return last is not None and last.held

    def refusal(self, command: od.Command) -> str | None:
        """Return why an instance must not move: a former definition may fail at a new address."""
        if not (self._held and isinstance(command, od.MovePod | od.EmptyHost)):
            return None
        return (
            f"{self.ledger.service.name} runs with the ready-made definition of an earlier release,"
            " whose members may not start at another address. Nothing was changed. Update it first:"
            " `holdfast health` has the command"
        )

    @property
    def grows(self) -> bool:
        """Whether it is deployed for the first time."""
        return self.ledger.deployed is None and self.ledger.uninstalling is None

    @property
    def policy(self) -> Policy:
        """The scheduler's policy, with the commands from the files of this service."""
        commands = self._file_commands | self._own_commands
        return replace(self._policy, from_files=commands, site=self.ledger.policy.site)

    def view(self, now: float) -> View:
        """Return a picture of the service as it was after its last step."""
        if self._view is None:
            view = self.core.view(now)
            self._view = replace(
                view,
                notes=(*view.notes, *self._notes),
                held=self._held,
                present_settings=self._settings.present(self._held),
                revisions=self._history.revisions,
                undone=self._history.undone,
                policy=self.policy,
                roles=self._leaders.status,
            )
        return self._view

    def step(self, events: Iterable[ev.Event], now: float) -> Iterator[ef.Effect]:
        """As `Core.step`."""
        yield from self._tell(now)
        yield from self._step(events, now)
        yield from self._repeat_starts(now)

    def _step(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        if roles := self._leaders.roles(now):
            self.core.know_roles(roles)
        effects = self.core.step(events, now)
        if self._left_roles != self.ledger.index.left_roles.keys():
            self._left_roles = set(self.ledger.index.left_roles)
            self.roles = subscribed_roles(self.ledger)
        self.stepped, self._view = now, None
        return [
            *self._keep_file_commands(),
            *self._settings.writes(),
            *effects,
            # After the target: if a large commit is cut, no revision tells of a lost update.
            *(self._history.writes(now) if self.ledger.uninstalling is None else ()),
            *self._leaders.step(now),
        ]

    def role_answered(self, event: ev.RoleAnswered, now: float) -> Iterator[ef.Effect]:
        """Take in whether an instance leads. The core is not concerned, so it takes no step."""
        before = self._leaders.status
        self._leaders.heard(event.endpoint, event.answer, now)
        yield from self._leaders.step(now)
        if self._leaders.status != before:
            self._view = None

    def set_leader(self, command: od.SetLeader, now: float) -> Iterator[ef.Effect]:
        """Carry out an operator's decision on the leader of an endpoint, and answer it. The
        next `step` yields its records."""
        if self.ledger.uninstalling is not None:
            text = f"{self.ledger.service.name} is being uninstalled and accepts no other commands"
            yield ef.Reply(command.id, Outcome.CONFLICT, {"message": text})
            return
        try:
            outcome, text = Outcome.DONE, self._leaders.set_leader(command.target, command.instance)
        except CommandRefused as refusal:
            outcome, text = refusal.outcome, str(refusal)
        reply = ef.Reply(command.id, outcome, {"message": text})
        yield from (reply, self.ledger.journal_command(command.by, command.words(), reply, now))

    def _keep_file_commands(self) -> Iterator[ef.Effect]:
        if self._start is None or self.ledger.uninstalling is not None:
            return
        self._file_commands = still_used(self._file_commands | self._own_commands, self.ledger)
        if self._file_commands != self._stored_commands:
            self._stored_commands = self._file_commands
            yield ef.Write(FILE_COMMANDS_PATH, file_commands_to_json(self._file_commands))

    # -- another definition -------------------------------------------------------------------

    def added(
        self, order: od.DefineService, now: float, warning: str | None
    ) -> Iterator[ef.Effect]:
        """Answer the order that added the service, with the `warning` if any, and begin."""
        name = self.ledger.service.name
        yield ef.Write(HOSTED_PATH, HOSTED.to_json(order.hosted))
        self._history.add(
            self.ledger.target_id, self._recipe(order.hosted, None), INSTALL, order.by
        )
        text = (
            f"{name} was added. Its URL ends with /v1/service/{service_key(name)}: there `holdfast"
            " plan show deploy` shows the progress"
        )
        if order.adopts:
            text = f"{name} was added, and starts nothing. Next, type `holdfast adopt plan`"
        yield from self._answer(
            od.Verb.SERVICE_ADD, order, UpdateAnswer(Outcome.DONE, text), now, warning
        )
        yield from self._step(self._known(), now)

    def define(
        self, order: od.DefineService, now: float, warning: str | None
    ) -> Iterator[ef.Effect]:
        """Carry out an operator's order for another definition, and answer it as `added` does."""
        answer = ordered_update(self.ledger, order.spec, order.former, self.policy)
        self._ordered |= answer.changed
        if answer.outcome is Outcome.DONE:
            answer = self._accepted(order, answer)
        if answer.changed and self._start is not None:
            # Perhaps the file of this scheduler is the service's now.
            take_start(self.ledger, self._start, leads=True, policy=self.policy)
        if answer.outcome is Outcome.DONE and self.hosted is not None:
            self.hosted = order.hosted
            yield ef.Write(HOSTED_PATH, HOSTED.to_json(order.hosted))
        yield from self._answer(od.Verb.UPDATE_START, order, answer, now, warning)
        yield from self._go_on(now)

    def _accepted(self, order: od.DefineService, answer: UpdateAnswer) -> UpdateAnswer:
        """Store the settings and the revision of an accepted order, and complete its answer."""
        recipe, text = self._recipe(order.hosted, order.settings), answer.text
        if only_settings := self._keep_settings(order, answer.changed):
            text = f"the settings of {self.name} are stored. They do not change its definition"
            text += ", so nothing restarts"
        if answer.changed or only_settings:
            cause = f"rollback to {order.rollback}" if order.rollback else UPDATE
            self._history.add(self.ledger.target_id, recipe, cause, order.by)
            text = f"Rollback to revision {order.rollback}: {text}" if order.rollback else text
        elif recipe.yaml:
            self._history.amend(recipe)
        return replace(answer, text=text)

    def _keep_settings(self, order: od.DefineService, changed: bool) -> bool:
        """Take the settings of an accepted order; return whether `-o` has changed nothing else."""
        if self.hosted is None:
            return self._settings.ordered(order.settings, changed) and not changed
        differs = order.hosted.environment != self.hosted.environment
        return bool(order.settings and order.settings.keep and differs and not changed)

    def started(self, start: SchedulerStart, now: float) -> Iterator[ef.Effect]:
        """Another scheduler of the service was started, which may order an update."""
        if self.ledger.uninstalling is None:
            self._taken.append(self._take_start(start, leads=False))
            yield from self._tell(now)
            yield from self._go_on(now)

    def _go_on(self, now: float) -> Iterator[ef.Effect]:
        """Begin a new core, if the definition is another one, and have all changes stored."""
        known: list[ev.Event] = []
        if (self.ledger.target_id, self._refusals()) != (self._target_id, self._refused):
            deferred = self.core.take_deferred()
            self._begin(self.core.memory)
            known = [*self._known(), *deferred]
        self._note_difference()
        yield from self._step(known, now)

    def _tell(self, now: float) -> Iterator[ef.Effect]:
        """Tell what came of starts of schedulers."""
        taken, self._taken = self._taken, []
        for each in taken:
            if each.text:
                yield ef.Log(each.text, warning=each.warning)
            if each.outcome is not None:
                reply = self._reply("", UpdateAnswer(each.outcome, each.text))
                words = (od.Verb.UPDATE_START, self.ledger.service.name)
                yield self.ledger.journal_command(each.by, words, reply, now)

    def _answer(
        self,
        verb: od.Verb,
        command: od.DefineService,
        answer: UpdateAnswer,
        now: float,
        warning: str | None,
    ) -> Iterator[ef.Effect]:
        """Answer the command, and add it to the journal."""
        done, name = answer.outcome is Outcome.DONE, self.ledger.service.name
        if done and warning is not None:
            yield ef.Log(warning, warning=True)
        reply = self._reply(command.id, answer, warning)
        journalled = self.ledger.journal_command(command.by, (verb, name), reply, now)
        yield reply
        if done:
            yield ef.Log(f"operator: {verb} {name}")
        yield journalled

    def _reply(self, id_: str, answer: UpdateAnswer, warning: str | None = None) -> ef.Reply:
        text = answer.text
        if answer.outcome is Outcome.DONE:
            warnings = filter(None, (*self.core.impossible_backups(), warning))
            text = ". Warning: ".join((text, *warnings))
        return ef.Reply(id_, answer.outcome, {"message": text})

    # -- records ------------------------------------------------------------------------------

    def store(self, write: ef.Write) -> str:
        """Take note of the record; return its path in the store that all services share."""
        (self._stored.discard if write.data is None else self._stored.add)(write.path)
        return record_path(self.ledger.service.name, write.path)

    def deletions(self) -> dict[str, Record | None]:
        """Return what deletes all its records."""
        return deletions(record_path(self.ledger.service.name, ""), self._stored)


def deletions(prefix: str, stored: Iterable[str]) -> dict[str, Record | None]:
    """Return what deletes the records of a service: first its definition, by which it is there,
    then the others and their folders; at the very last what says that they go."""
    paths = {*stored, *RECORD_FOLDERS, *(p.partition("/")[0] for p in stored if "/" in p)}
    others = sorted(paths - {HOSTED_PATH, LAST_RECORD}, key=lambda path: ("/" not in path, path))
    return {f"{prefix}{path}": None for path in (HOSTED_PATH, *others, LAST_RECORD)}
