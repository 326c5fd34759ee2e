"""One service of a framework: its records, its core, and the updates of its definition.

A *definition* is one version of the service's svc.yml, and the *target* is the definition that the
service should run. The *ledger* holds the service's records in memory. The *core* makes the
service's decisions, but only for one target. So each update creates a new core on the same ledger,
just as a restarted scheduler would. `HostedService` holds the state that outlives the cores.

An update has one of two causes:

- An operator sends a svc.yml with a command (`DefineService`).
- A scheduler of a single service is started with a changed svc.yml. `SchedulerStart` describes such
  a *start*. This may be the leading scheduler itself, or a standby.

Each update adds a *revision* to the service's history. The revision's *recipe* has the svc.yml and
its variables, for a later rollback. *Settings* are the values of the variables in svc.yml. They
come from a scheduler's environment, or from `holdfast update start -o NAME=VALUE`.

Two more things outlive the cores, and so are kept here: which instance leads each endpoint, and
which shell commands of svc.yml are trusted to run on the scheduler's machine.

Most methods are generators of *effects* (writes, calls to Mesos, replies and log lines). They do
their work only while `cores.py` reads the effects.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as cmd
from holdfast.core.core import Core
from holdfast.core.errors import CommandOutcome, CommandRefused
from holdfast.core.framework.record_deletion import record_deletions
from holdfast.core.offers.revive import subscribed_roles
from holdfast.core.parts import CoreMemory
from holdfast.core.records.ledger import TARGET_PATH, Ledger
from holdfast.core.records.load import Record, Stored
from holdfast.core.records.scheduler_starts import SchedulerStart, is_same_definition
from holdfast.core.roles.leaders import EndpointLeaders
from holdfast.core.updates.file_commands import (
    FILE_COMMANDS_PATH,
    file_commands_to_json,
    stored_file_commands,
    trusted_command_ids,
)
from holdfast.core.updates.hand_over import takes_back_leaving_instance
from holdfast.core.updates.history import (
    CAUSE_FOUND_RUNNING,
    CAUSE_INSTALL,
    CAUSE_SCHEDULER_START,
    CAUSE_UPDATE,
    RevisionHistory,
)
from holdfast.core.updates.kept_settings import KeptSettings
from holdfast.core.updates.undone import values_undone_by
from holdfast.core.updates.update import (
    SchedulerStartResult,
    UpdateReply,
    may_retry_refused_start,
    on_scheduler_start,
    update_by_command,
    update_by_start,
    warning_of_other_definition,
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

MakeCore = Callable[[Ledger, Sequence[str], CoreMemory | None], Core]
"""Creates a core from the ledger, the reasons why changed definitions were refused, and the state
that the previous core hands over, if there was one."""


class _PostponedStart(NamedTuple):
    """A start that was refused because it asks again for an instance that is being removed.

    For example, `count` went from 3 to 2, `db-2` is handing its data to the others, and this start
    has a `count` of 3 again. Its update is tried again once the instance is gone.
    """

    start: SchedulerStart
    """The start with the text of its svc.yml, which the stored record lacks."""
    previous_start: SchedulerStart | None
    """The same scheduler's start before that one. None if it is unknown."""


class HostedService:
    """A service of the framework, across all updates of its definition."""

    def __init__(
        self,
        ledger: Ledger,
        make_core: MakeCore,
        events_for_new_core: Callable[[], list[ev.Event]],
        *,
        hosted: Hosted | None = None,
        start: SchedulerStart | None = None,
        stored: Stored,
        policy: Policy,
    ) -> None:
        """Open the service. `stored` are its records, and `start` is this scheduler's start."""
        self.ledger = ledger
        self.name = ledger.service.name
        self.hosted = hosted
        """The svc.yml that an operator has sent. None for the single service of a framework."""
        self.last_step_at = 0.0
        """When the core took its last step, in seconds since the epoch."""
        self._make_core = make_core
        self._events_for_new_core = events_for_new_core
        """Returns the earlier events that a new core needs, such as the current subscription."""
        self._scheduler_name = start.scheduler if start else ""
        """This scheduler's name; "" in a framework of many services."""
        self._history = RevisionHistory(stored)
        """The service's revisions."""

        stored_settings = None
        if start is not None and start.stands_in:
            # The scheduler has refused its own svc.yml, and the stored definition stands in for it.
            # Such a start must update nothing, so it counts as no start at all.
            start = None
            stored_settings = self._history.settings_of(ledger.target_id)
        self._own_start = start
        """This scheduler's start. None if this scheduler brings no svc.yml for the service."""
        self._postponed_starts: dict[str, _PostponedStart] = {}
        """The starts whose update waits, by the scheduler's name."""
        self._stored_paths = set(stored)
        """The paths of the service's records, so that all can be deleted with the service."""

        # A definition can have shell commands that run on the scheduler's machine. A command is
        # trusted if it comes from a file that a scheduler of the service was started with.
        self._scheduler_policy = policy
        """What the scheduler's options allow a definition to do."""
        self._own_command_ids = command_ids(start.definition) if start else frozenset()
        """The commands in this scheduler's svc.yml."""
        self._stored_command_ids = stored_file_commands(stored)
        """The trusted commands as they were last written."""
        # This reads the files of the stored starts. It must come before `_process_own_start`, which
        # overwrites this scheduler's previous start: the target may come from that start's file.
        self._trusted_command_ids = trusted_command_ids(self._stored_command_ids, ledger)

        self._leaders = EndpointLeaders(ledger, stored)
        """Tracks which instance is the leader, such as a database's primary, of each endpoint."""
        self._was_updated_by_command = False
        """Whether an operator's command has changed the target since this scheduler leads."""
        self._view: View | None = None
        """The cached snapshot for the API. None if it must be built again."""
        self._settings = KeptSettings(ledger, stored, start, stored_settings)
        """Stores the settings that the target was made with."""
        self._unreported_results: list[SchedulerStartResult] = []
        """The results of starts that are not yet in the log and in the journal of commands."""
        self._process_own_start(stored)
        self._create_core(None)

    def _process_own_start(self, stored: Stored) -> None:
        """Bring the history up to date, and update the service if this scheduler's file asks so."""
        start = self._own_start
        defaults_warning = ""
        if self.ledger.uninstalling is None:
            if start:
                defaults_warning = self._hidden_defaults_warning(start)
            if stored or start:  # for a service that an operator adds, `on_added` does this
                self._open_history(is_new_service=TARGET_PATH not in stored)
        if start is not None:
            self._unreported_results.append(self._process_start(start, leads=True))
        if defaults_warning:
            self._unreported_results.append(SchedulerStartResult(defaults_warning, warning=True))

    def _hidden_defaults_warning(self, start: SchedulerStart) -> str:
        """Return a warning if svc.yml has a new default that a set value overrides; else "".

        For example, the operator raises the default of MEM in the file, but the scheduler's
        environment also sets MEM. The edit then has no effect.
        """
        revisions = self._history.revisions
        if not revisions or not start.yaml:
            return ""
        last_source = unpack_source(revisions[-1].recipe)  # its svc.yml and variables, if known
        if last_source is None or start.settings is None:
            return ""
        last_yaml, _ = last_source
        if last_yaml == start.yaml:
            return ""
        defaults = hidden_defaults(self._history.settings_of(self.ledger.target_id), start.settings)
        names = ", ".join(default.name for default in defaults if default.is_new)
        if not names:
            return ""
        return (
            f"The svc.yml of {start.scheduler} has another default of {names}, which does not"
            " count: the scheduler's variable or the value that stays hides it. To use the default,"
            " set the scheduler's variable to it"
        )

    def _open_history(self, is_new_service: bool) -> None:
        """Make the history end with a revision of the target, with the best available recipe.

        This scheduler's own svc.yml is the best recipe, if it yields exactly the target. Then:

        1. A new service gets its first revision.
        2. A target that the history lacks, as one from an earlier release, is added.
        3. Otherwise the last revision takes this scheduler's file, which may be newer.
        """
        target = self.ledger.service
        target_id = self.ledger.target_id
        start = self._own_start
        settings = self._settings.target_settings()
        recipe = self._recipe_of_target(self.hosted, settings)
        if (
            start
            and start.yaml
            and settings == start.settings
            and is_same_definition(start.definition, target)
        ):
            recipe = Recipe(target, start.yaml, start.variables)

        if start and is_new_service:
            self._history.add(target_id, recipe, CAUSE_INSTALL, start.scheduler)
        elif not self._history.ends_with(target_id):
            self._history.add(target_id, recipe, CAUSE_FOUND_RUNNING)
        elif start and recipe.yaml:
            # Keep the revision's note on which earlier changes it has undone.
            self._history.set_latest_recipe(replace(recipe, undone=self._history.undone))

    def _recipe_of_target(self, source: Hosted | None, settings: PresentSettings | None) -> Recipe:
        """Return the target's recipe. Without a svc.yml in `source`, it has only the `settings`."""
        target = self.ledger.service
        if source is None or not source.yaml:
            if settings is not None:
                # Secret values are not stored. `at_hand` says that the scheduler's own variables
                # have them, which may not be true for a later reader of the recipe.
                settings = replace(settings, at_hand=False)
            return Recipe(target, kept=settings)
        if self.hosted is not None:
            return Recipe(target, source.yaml, source.environment)
        # The variables of a single service may include the secrets of the scheduler itself. So keep
        # only the variables that svc.yml uses.
        return Recipe(target, source.yaml, settings_in(source.yaml, source.environment))

    def _create_core(self, memory: CoreMemory | None) -> None:
        """Create a core for the ledger's current target. `memory` comes from the previous core."""
        # The reset ends all subscriptions to the ledger's changes, so the leaders subscribe again.
        self.ledger.reset_for_new_core()
        self._leaders.follow_changes()
        self._core_definition_errors = self._definition_errors()
        """The refusals of starts that the current core was created with."""
        self._core_target_id = self.ledger.target_id
        """The id of the target that the current core was created for."""
        self.core = self._make_core(self.ledger, self._core_definition_errors, memory)
        self.roles = subscribed_roles(self.ledger)
        """The Mesos roles for which the service takes offers."""
        self._retired_roles = set(self.ledger.index.retired_count_by_role)
        """The roles of the reservations that instances have left. `roles` depends on them."""
        self._update_definition_warning()

    def _definition_errors(self) -> list[str]:
        """Return the reasons why the latest starts of the service's schedulers were refused."""
        return [
            reason for start in self.ledger.scheduler_starts.values() for reason in start.refused
        ]

    def _update_definition_warning(self) -> None:
        """Set the warning that this scheduler's svc.yml differs from the target, or clear it."""
        start = self._own_start
        warning = None
        # After an update by command, the operator knows of the difference. Also, the file on disk
        # may by now be the one that the operator has sent.
        if (
            start is not None
            and self.ledger.uninstalling is None
            and not self._was_updated_by_command
        ):
            stored_start = self.ledger.scheduler_starts.get(start.scheduler)
            warning = warning_of_other_definition(self.ledger.service, stored_start, start)
        self._definition_warnings = () if warning is None else (warning,)

    # -- the state of the service ---------------------------------------------------------------

    @property
    def _ready_made_update_waits(self) -> bool:
        """Whether the service's svc.yml comes with Holdfast, and this release has a newer one.

        The update to such a file is *held* until an operator asks for it.
        """
        stored_start = self.ledger.scheduler_starts.get(self._scheduler_name)
        return stored_start is not None and stored_start.held

    def why_move_refused(self, command: cmd.Command) -> str | None:
        """Return a refusal if the command moves instances to other agents while that update waits.

        With the older file, an instance may not start at its new address.
        """
        if not self._ready_made_update_waits or not isinstance(
            command, cmd.MovePod | cmd.EmptyHost
        ):
            return None
        return (
            f"{self.ledger.service.name} runs with the ready-made definition of an earlier release,"
            " whose members may not start at another address. Nothing was changed. Update it first:"
            " `holdfast health` has the command"
        )

    @property
    def is_in_first_deployment(self) -> bool:
        """Whether the service has never been completely deployed, and is not being uninstalled."""
        return self.ledger.deployed_config_id is None and self.ledger.uninstalling is None

    @property
    def policy(self) -> Policy:
        """What a definition of this service may do, including its trusted shell commands."""
        trusted_ids = self._trusted_command_ids | self._own_command_ids
        return replace(self._scheduler_policy, from_files=trusted_ids, site=self.ledger.policy.site)

    def view(self, now: float) -> View:
        """Return an immutable snapshot of the service as it was after its last step."""
        if self._view is None:
            view = self.core.view(now)
            self._view = replace(
                view,
                operator_notes=(*view.operator_notes, *self._definition_warnings),
                ready_made_update_waits=self._ready_made_update_waits,
                present_settings=self._settings.target_settings(self._ready_made_update_waits),
                revisions=self._history.revisions,
                undone_values=self._history.undone,
                admission_policy=self.policy,
                endpoint_roles=self._leaders.status,
            )
        return self._view

    # -- steps ----------------------------------------------------------------------------------

    def step(self, events: Iterable[ev.Event], now: float) -> Iterator[ef.Effect]:
        """Let the core process the events, and carry out the postponed updates that are due."""
        yield from self._report_start_results(now)
        yield from self._step_core(events, now)
        yield from self._retry_postponed_starts(now)

    def _step_core(self, events: Iterable[ev.Event], now: float) -> list[ef.Effect]:
        """Step the core. Return its effects, with the writes for the state that outlives it."""
        # These roles say which instance is the leader. They are no Mesos roles.
        if endpoint_roles := self._leaders.roles(now):
            self.core.set_endpoint_roles(endpoint_roles)
        core_effects = self.core.step(events, now)
        # The service needs offers for the role of each reservation that an instance has left.
        if self._retired_roles != self.ledger.index.retired_count_by_role.keys():
            self._retired_roles = set(self.ledger.index.retired_count_by_role)
            self.roles = subscribed_roles(self.ledger)
        self.last_step_at = now
        self._view = None

        effects = [*self._update_trusted_commands(), *self._settings.take_writes(), *core_effects]
        if self.ledger.uninstalling is None:
            # The history is written after the target. If a large commit breaks off between two
            # transactions, no revision then describes an update that was lost.
            effects.extend(self._history.take_writes(now))
        effects.extend(self._leaders.step(now))
        return effects

    def _update_trusted_commands(self) -> Iterator[ef.Effect]:
        """Recompute which shell commands are trusted, and yield the record if it has changed."""
        if self._own_start is None or self.ledger.uninstalling is not None:
            return
        candidate_ids = self._trusted_command_ids | self._own_command_ids
        self._trusted_command_ids = trusted_command_ids(candidate_ids, self.ledger)
        if self._trusted_command_ids != self._stored_command_ids:
            self._stored_command_ids = self._trusted_command_ids
            yield ef.Write(FILE_COMMANDS_PATH, file_commands_to_json(self._trusted_command_ids))

    def _step_after_update(self, now: float) -> Iterator[ef.Effect]:
        """Step the core after an attempted update, so that the changed records are stored.

        A core is created with its target, and with the refusals of starts that it shows as errors.
        If either has changed, a new core first takes over, with the unanswered offers and commands.
        """
        events: list[ev.Event] = []
        has_new_target = self.ledger.target_id != self._core_target_id
        if has_new_target or self._definition_errors() != self._core_definition_errors:
            unanswered_events = self.core.take_unanswered_events()
            self._create_core(self.core.memory)
            events = [*self._events_for_new_core(), *unanswered_events]
        self._update_definition_warning()
        yield from self._step_core(events, now)

    # -- the leaders of endpoints ---------------------------------------------------------------

    def on_role_answered(self, event: ev.RoleAnswered, now: float) -> Iterator[ef.Effect]:
        """Record an instance's answer to whether it leads. This needs no step of the core."""
        previous_status = self._leaders.status
        self._leaders.on_answer(event.endpoint, event.answer, now)
        yield from self._leaders.step(now)
        if self._leaders.status != previous_status:
            self._view = None

    def set_leader(self, command: cmd.SetLeader, now: float) -> Iterator[ef.Effect]:
        """Apply an operator's choice of an endpoint's leader, and yield the reply.

        The next `step` yields the changed records.
        """
        if self.ledger.uninstalling is not None:
            text = f"{self.ledger.service.name} is being uninstalled and accepts no other commands"
            yield ef.Reply(command.id, CommandOutcome.CONFLICT, {"message": text})
            return
        try:
            text = self._leaders.set_leader(command.target, command.instance)
            outcome = CommandOutcome.DONE
        except CommandRefused as refusal:
            text = str(refusal)
            outcome = refusal.outcome
        reply = ef.Reply(command.id, outcome, {"message": text})
        journal_entry = self.ledger.journal_command(
            command.by, command.journal_description(), reply, now
        )
        yield reply
        yield journal_entry

    # -- updates by the start of a scheduler ----------------------------------------------------

    def on_standby_started(self, start: SchedulerStart, now: float) -> Iterator[ef.Effect]:
        """Record the start of another scheduler, and update the service if the start asks so."""
        if self.ledger.uninstalling is None:
            self._unreported_results.append(self._process_start(start, leads=False))
            yield from self._report_start_results(now)
            yield from self._step_after_update(now)

    def _process_start(self, start: SchedulerStart, leads: bool) -> SchedulerStartResult:
        """Record a start, and carry out, postpone or refuse the update that it asks for.

        `leads` is True for this scheduler's own start, and False for a standby's.
        """
        old_target_id = self.ledger.target_id
        previous_start = self.ledger.scheduler_starts.get(start.scheduler)
        result = on_scheduler_start(
            self.ledger, start, leads, self._settings.refusals_of_start(start), self.policy
        )

        stored_start = self.ledger.scheduler_starts.get(start.scheduler)
        # The stored record of the start has the reasons in `refused`, if its update was refused.
        was_refused = (
            stored_start is not None
            and bool(stored_start.refused)
            and is_same_definition(stored_start.definition, start.definition)
        )
        if was_refused and takes_back_leaving_instance(self.ledger, start.definition):
            # The retry compares with the scheduler's previous file. If the scheduler has merely
            # restarted with the same file, the previous one is unknown.
            is_repeat = previous_start is not None and is_same_definition(
                previous_start.definition, start.definition
            )
            postponed = _PostponedStart(start, None if is_repeat else previous_start)
            self._postponed_starts[start.scheduler] = postponed
        return self._record_update_by_start(start, previous_start, old_target_id, result)

    def _retry_postponed_starts(self, now: float) -> Iterator[ef.Effect]:
        """Carry out the postponed updates that have become possible, the newest start first."""
        newest_first = sorted(self._postponed_starts.values(), key=lambda item: -item.start.since)
        for start, previous_start in newest_first:
            # Wait while the instance is still being removed. Also wait while a failed ACCEPT may
            # still reach the master, because the update would replace the core that tracks it.
            if self.core.has_pending_failed_calls or not may_retry_refused_start(
                self.ledger, start
            ):
                continue
            del self._postponed_starts[start.scheduler]
            old_target_id = self.ledger.target_id
            refusals = self._settings.refusals_of_start(start)
            result = update_by_start(self.ledger, start, refusals, self.policy)
            result = self._record_update_by_start(start, previous_start, old_target_id, result)
            self._unreported_results.append(result)
            yield from self._report_start_results(now)
            yield from self._step_after_update(now)

    def _record_update_by_start(
        self,
        start: SchedulerStart,
        previous_start: SchedulerStart | None,
        old_target_id: str,
        result: SchedulerStartResult,
    ) -> SchedulerStartResult:
        """Record the revision and the settings, if the start has changed the target.

        Return `result`, with a warning if the start has reverted or replaced values of settings.
        For example, an operator has raised the memory by a command. The scheduler then starts with
        a new image in its old file, and so also brings the old memory back.
        """
        if self.ledger.target_id == old_target_id:
            return result
        reverted = values_undone_by(start, previous_start, self._history.revisions)
        recipe = Recipe(self.ledger.service, start.yaml, start.variables, undone=reverted)
        self._history.add(self.ledger.target_id, recipe, CAUSE_SCHEDULER_START, start.scheduler)
        if reverted:
            text = f"Old values return: {reverted.names}. To undo that, type `{reverted.command}`"
            result = replace(result, text=f"{result.text}. {text}", warning=True)
        settings_warning = self._settings.on_update_by_start(start, old_target_id)
        if settings_warning:
            result = replace(result, text=f"{result.text}. {settings_warning}", warning=True)
        return result

    def _report_start_results(self, now: float) -> Iterator[ef.Effect]:
        """Log the results of starts. Also journal each start that has asked for an update."""
        results = self._unreported_results
        self._unreported_results = []
        for result in results:
            if result.text:
                yield ef.Log(result.text, warning=result.warning)
            if result.outcome is not None:
                reply = self._make_reply("", UpdateReply(result.outcome, result.text))
                description = (cmd.CommandVerb.UPDATE_START, self.ledger.service.name)
                yield self.ledger.journal_command(result.by, description, reply, now)

    # -- an operator's command to add or update the service -------------------------------------

    def on_added(
        self, command: cmd.DefineService, now: float, warning: str | None
    ) -> Iterator[ef.Effect]:
        """Store the new service, reply to the command with `warning`, and take the first step."""
        name = self.ledger.service.name
        yield ef.Write(HOSTED_PATH, HOSTED.to_json(command.hosted))
        recipe = self._recipe_of_target(command.hosted, None)
        self._history.add(self.ledger.target_id, recipe, CAUSE_INSTALL, command.by)
        if command.adopts:
            text = f"{name} was added, and starts nothing. Next, type `holdfast adopt plan`"
        else:
            text = (
                f"{name} was added. Its URL ends with /v1/service/{service_key(name)}: there"
                " `holdfast plan show deploy` shows the progress"
            )
        answer = UpdateReply(CommandOutcome.DONE, text)
        yield from self._reply_and_journal(
            cmd.CommandVerb.SERVICE_ADD, command, answer, now, warning
        )
        yield from self._step_core(self._events_for_new_core(), now)

    def on_update_command(
        self, command: cmd.DefineService, now: float, warning: str | None
    ) -> Iterator[ef.Effect]:
        """Carry out or refuse the update, and reply. A successful reply includes `warning`."""
        # `former` is the target that the operator expects; if it differs, the update is refused.
        # `answer.changed` says whether the service has a new target.
        answer = update_by_command(self.ledger, command.spec, command.former, self.policy)
        self._was_updated_by_command |= answer.changed
        if answer.outcome is CommandOutcome.DONE:
            answer = self._record_update_by_command(command, answer)
        if answer.changed and self._own_start is not None:
            # Evaluate this scheduler's start again: its svc.yml may have become the target.
            on_scheduler_start(self.ledger, self._own_start, leads=True, policy=self.policy)
        if answer.outcome is CommandOutcome.DONE and self.hosted is not None:
            # For a service that an operator has added, the text of its svc.yml is stored, too.
            self.hosted = command.hosted
            yield ef.Write(HOSTED_PATH, HOSTED.to_json(command.hosted))
        yield from self._reply_and_journal(
            cmd.CommandVerb.UPDATE_START, command, answer, now, warning
        )
        yield from self._step_after_update(now)

    def _record_update_by_command(
        self, command: cmd.DefineService, answer: UpdateReply
    ) -> UpdateReply:
        """Record the settings and the revision of an accepted update. Return the final answer."""
        recipe = self._recipe_of_target(command.hosted, command.settings)
        text = answer.text
        changes_only_settings = self._record_settings(command, answer.changed)
        if changes_only_settings:
            text = (
                f"the settings of {self.name} are stored. They do not change its definition, so"
                " nothing restarts"
            )
        if answer.changed or changes_only_settings:
            cause = CAUSE_UPDATE
            if command.rollback:
                cause = f"rollback to {command.rollback}"
                text = f"Rollback to revision {command.rollback}: {text}"
            self._history.add(self.ledger.target_id, recipe, cause, command.by)
        elif recipe.yaml:
            # The file yields the same definition, but its text may differ. Keep the newer text.
            self._history.set_latest_recipe(recipe)
        return replace(answer, text=text)

    def _record_settings(self, command: cmd.DefineService, definition_changed: bool) -> bool:
        """Record the settings of an accepted update.

        Return True if the operator has changed settings with `-o`, but the definition is the same.
        """
        if self.hosted is None:
            settings_changed = self._settings.on_update_by_command(
                command.settings, definition_changed
            )
        else:
            # The settings of a service that an operator has added are stored with its svc.yml.
            uses_option_o = command.settings is not None and command.settings.keep
            values_differ = command.hosted.environment != self.hosted.environment
            settings_changed = uses_option_o and values_differ
        return settings_changed and not definition_changed

    def _reply_and_journal(
        self,
        verb: cmd.CommandVerb,
        command: cmd.DefineService,
        answer: UpdateReply,
        now: float,
        warning: str | None,
    ) -> Iterator[ef.Effect]:
        """Yield the reply to the command, its log lines, and its entry in the journal."""
        name = self.ledger.service.name
        succeeded = answer.outcome is CommandOutcome.DONE
        if succeeded and warning is not None:
            yield ef.Log(warning, warning=True)
        reply = self._make_reply(command.id, answer, warning)
        journal_entry = self.ledger.journal_command(command.by, (verb, name), reply, now)
        yield reply
        if succeeded:
            yield ef.Log(f"operator: {verb} {name}")
        yield journal_entry

    def _make_reply(
        self, command_id: str, answer: UpdateReply, warning: str | None = None
    ) -> ef.Reply:
        """Return the reply. On success it has `warning`, and warns of backups that cannot run."""
        text = answer.text
        if answer.outcome is CommandOutcome.DONE:
            warnings = [
                message for message in (*self.core.impossible_backups(), warning) if message
            ]
            text = ". Warning: ".join((text, *warnings))
        return ef.Reply(command_id, answer.outcome, {"message": text})

    # -- the records in ZooKeeper ---------------------------------------------------------------

    def register_write(self, write: ef.Write) -> str:
        """Track that the write creates or deletes a record. Return the record's full path."""
        if write.data is None:
            self._stored_paths.discard(write.path)
        else:
            self._stored_paths.add(write.path)
        return record_path(self.ledger.service.name, write.path)

    def record_deletions(self) -> dict[str, Record | None]:
        """Return the writes that delete all records of the service, in a safe order."""
        return record_deletions(record_path(self.ledger.service.name, ""), self._stored_paths)
