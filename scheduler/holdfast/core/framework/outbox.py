"""Merges the effects of all services during one step of the framework.

In a *step*, the framework processes events and produces *effects*: writes to ZooKeeper, calls to
the Mesos master, replies to operators, and log lines. Each service produces its effects as if it
were the only service. This module adapts them to the shared framework. For example, a write gets
the service's path, and a SUPPRESS omits the roles for which another service still wants offers.

It also remembers which service made each call, so that a failure can be reported to that service.
"""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import NamedTuple

from holdfast.core import effects as ef
from holdfast.core.errors import CommandOutcome
from holdfast.core.framework.implicit_reconciliation import IMPLICIT_RECONCILE
from holdfast.core.framework.inverse_offer_votes import InverseOfferVotes
from holdfast.core.framework.journal import FrameworkJournal
from holdfast.core.framework.overlap import MAX_BACKGROUND_STEPS
from holdfast.core.framework.service import HostedService
from holdfast.core.framework.services import HostedServices
from holdfast.core.operator_commands import AnyCommand
from holdfast.core.records.load import Record

SHARED_ROLE_REFUSE_SECONDS = 0.5
"""The `refuse_seconds` of ACCEPT and DECLINE while another service wants offers for the same role.
Mesos applies the filter to the role, so a longer one would keep offers from that service."""

_CallsOfStep = list[tuple[object, str]]
"""The calls of one step. Each is its `_call_key` and the name of the service that made it."""


class CollectedEffects(NamedTuple):
    """The output of one step of the framework."""

    writes: dict[str, Record | None]
    """The records to store, by their full path. None deletes a record."""
    effects: list[ef.Effect]
    """All other effects, in order."""


class FrameworkOutbox:
    """The effects of the current step. The framework adds its own directly to the two fields."""

    def __init__(
        self,
        services: HostedServices,
        votes: InverseOfferVotes,
        journal: FrameworkJournal | None,
        may_reconcile_implicitly: Callable[[HostedService], bool],
    ) -> None:
        self._may_reconcile_implicitly = may_reconcile_implicitly
        """Decides whether a service's RECONCILE for all tasks is sent, or dropped as redundant."""
        self._services = services
        self._votes = votes
        """Combines the services' answers to an inverse offer into one call."""
        self._journal = journal
        """The framework's own list of operators' commands. None with a single service."""
        self.writes: dict[str, Record | None] = {}
        """The records to store, by their full path. None deletes a record."""
        self.effects: list[ef.Effect] = []
        """All other effects, in order."""
        self._current_calls: _CallsOfStep = []
        """The services' calls since the last `begin_step`."""
        self._earlier_calls: deque[_CallsOfStep] = deque(maxlen=MAX_BACKGROUND_STEPS)
        """The calls of earlier steps, the newest step first. Calls are sent in the background, so a
        failure can be reported up to `MAX_BACKGROUND_STEPS` steps later."""

    def add(self, service: HostedService, effects: Iterable[ef.Effect]) -> None:
        """Add a service's effects, adapted to the framework that it shares with other services."""
        name = service.name
        for effect in effects:
            match effect:
                case ef.Write():
                    full_path = service.register_write(effect)
                    self.writes[full_path] = effect.data
                # An answered command. The framework's journal keeps a copy of some commands.
                case ef.Journalled():
                    command = replace(effect, service=name)
                    if self._journal is not None:
                        self.writes |= self._journal.on_command_answered(command)
                    self.effects.append(command)
                case ef.Log(text, _, warning, at):
                    self.effects.append(ef.Log(text, name, warning, at))
                case ef.Revive():
                    self.add_call(ef.Revive(service.roles), name)
                case ef.Suppress():
                    still_wanted = self._services.roles_wanted_by_others(service)
                    roles = tuple(role for role in service.roles if role not in still_wanted)
                    if roles:
                        self.add_call(ef.Suppress(roles), name)
                # Shorten the filter if another service wants the offers of a shared role.
                case ef.Accept() | ef.Decline() if self._services.roles_wanted_by_others(service):
                    self.add_call(replace(effect, refuse_seconds=SHARED_ROLE_REFUSE_SECONDS), name)
                # The master takes one answer for the framework: yes only if all services say yes.
                case ef.AcceptInverse() | ef.DeclineInverse():
                    voters = self._services.not_uninstalling()
                    self.effects += self._votes.vote(name, effect, voters)
                case ef.Reconcile(()) if not self._may_reconcile_implicitly(service):
                    pass  # the answer to another service's call covers this service
                case _ if isinstance(effect, ef.CALL_TYPES):
                    self.add_call(effect, name)
                case _:
                    self.effects.append(effect)

    def add_call(self, call: ef.Call, service: str) -> None:
        """Add a call to the master, and remember which service has made it."""
        self.effects.append(call)
        self._current_calls.append((_call_key(call), service))

    def refuse(
        self, command: AnyCommand, text: str, outcome: CommandOutcome = CommandOutcome.CONFLICT
    ) -> None:
        """Add the reply that refuses an operator's command with the message `text`."""
        self.effects.append(ef.Reply(command.id, outcome, {"message": text}))

    def service_that_made(self, call: ef.Call) -> str:
        """Return the name of the service that has made this call recently; "" if no service has."""
        wanted_key = _call_key(call)
        for calls in (self._current_calls, *self._earlier_calls):
            for key, service in calls:
                if key == wanted_key:
                    return service
        return ""

    def begin_step(self) -> None:
        """Start a new list of calls. This drops the calls that are too old to fail any more."""
        if self._current_calls:
            self._earlier_calls.appendleft(self._current_calls)
            self._current_calls = []

    def take(self, single_service: str | None) -> CollectedEffects:
        """Empty the outbox and return its content, with at most one RECONCILE for all tasks.

        If the framework has only a single service, `single_service` is its name. The framework's
        own log lines are then attributed to that service.
        """
        effects: list[ef.Effect] = []
        has_implicit_reconcile = False
        for effect in self.effects:
            if effect == IMPLICIT_RECONCILE:
                if not has_implicit_reconcile:
                    effects.append(effect)
                has_implicit_reconcile = True
            elif (
                single_service is not None
                and isinstance(effect, ef.Log)
                and effect.service != single_service
            ):
                effects.append(replace(effect, service=single_service))
            else:
                effects.append(effect)
        writes = self.writes
        self.writes = {}
        self.effects = []
        return CollectedEffects(writes, effects)


def _call_key(call: ef.Call) -> object:
    """Return a value that identifies the call. An ACCEPT with its tasks is too large to keep."""
    return call.offer_ids if isinstance(call, ef.Accept) else call
