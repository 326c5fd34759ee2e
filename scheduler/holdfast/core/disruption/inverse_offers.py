"""Answers the inverse offers of Mesos' maintenance schedule.

With an inverse offer, the master asks whether an agent may be taken down during a *window* of time
(https://mesos.apache.org/documentation/latest/maintenance/). The operator of the cluster reads the
answers and decides. Holdfast accepts if the *gate* (`gate.py`, which permits deliberate stops)
allows all pod instances on that agent to stop, given the other accepted windows at that time. The
gate's rules include `max-unavailable`, and the service's *disruption check*: a URL or shell command
in svc.yml that must approve each stop.

The module does not read Mesos' schedule. It assumes that an agent is *listed* there for as long as
inverse offers for that agent keep coming.

No instance is moved because of an inverse offer, since its data would stay on the agent. An
instance on an agent that goes down waits for the return of that agent.

Accepted windows are stored in the *ledger*, the records of the service. Everything else is
forgotten at a restart of the scheduler, because the master asks again.
"""

from collections.abc import Iterable
from dataclasses import replace

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import LEADER_RULES, StopAction, StopRequest, StopRule
from holdfast.core.effects import AcceptInverse, Call, DeclineInverse
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.maintenance import InverseOfferAnswer, MaintenanceWindow
from holdfast.mesos.messages import InverseOffer, Offer

ACCEPTED_SECONDS = 60.0
"""The `refuse_seconds` of an acceptance. The master then asks again, so that the answer can change
with the state of the service."""

DECLINED_SECONDS = 30.0
"""The `refuse_seconds` of a refusal."""

WITHDRAWN_SECONDS = 150.0
"""An agent without an inverse offer for this long is assumed to be off Mesos' schedule.

The master would have asked at least twice in this time.
"""


class InverseOffers:
    """The open inverse offers of one service, and its answers.

    An accepted window that is over keeps counting while Mesos' schedule lists the agent, because
    the machine may still be taken down. `extended_if_over` returns such a window without an end.

    The record of a window is also kept while an instance on its agent is down. The timeout for
    replacing that instance counts from the end of the window, so recovery needs that time.
    """

    def __init__(self, ledger: Ledger, outbox: Outbox, gate: Gate) -> None:
        self._ledger = ledger
        self._outbox = outbox
        """Collects the calls to the master and the log lines."""
        self._gate = gate
        self._unanswered: dict[str, InverseOffer] = {}
        """The inverse offers that await an answer, by agent id."""
        self._last_answered: dict[str, InverseOffer] = {}
        """The last answered inverse offer by agent id, kept in case the call fails."""
        self._listed_until: dict[str, float] = {}
        """By agent id, until when the agent is assumed to be in Mesos' schedule."""
        self.answers: dict[str, InverseOfferAnswer] = {}
        """The last answer by agent id, for display to operators."""

    # -- Events -----------------------------------------------------------------------------------

    def on_inverse_offers(self, offers: tuple[InverseOffer, ...], now: float) -> None:
        """Queue new inverse offers. Each replaces an unanswered offer for the same agent."""
        for offer in offers:
            self._unanswered[offer.agent_id] = offer
            self._listed_until[offer.agent_id] = now + WITHDRAWN_SECONDS

    def on_rescinded(self, offer_id: str) -> None:
        """Drop an inverse offer that the master has rescinded."""
        self._unanswered = {
            agent_id: offer for agent_id, offer in self._unanswered.items() if offer.id != offer_id
        }

    def on_disconnected(self) -> None:
        """Drop all inverse offers, because they end with the subscription."""
        self._unanswered.clear()
        self._last_answered.clear()
        self._listed_until.clear()  # the master cannot ask now, so its silence proves nothing

    def on_call_failed(self, call: Call) -> None:
        """Queue an inverse offer again if its answer may be lost, and no newer offer has come."""
        if not isinstance(call, AcceptInverse | DeclineInverse):
            return
        for offer in self._last_answered.values():
            if offer.id in call.offer_ids:
                self._unanswered.setdefault(offer.agent_id, offer)

    def on_offers(self, offers: tuple[Offer, ...], now: float) -> None:
        """End the window of each agent whose ordinary offer shows no planned unavailability."""
        if not self.answers and not self._ledger.windows:
            return
        for offer in offers:
            has_entry = offer.agent_id in self.answers or offer.agent_id in self._ledger.windows
            if offer.unavailability is None and has_entry:
                self._listed_until[offer.agent_id] = now
                self._end_window(offer.agent_id, now)

    # -- Windows ----------------------------------------------------------------------------------

    def update_serviced_agents(self, now: float) -> frozenset[str]:
        """Return the ids of the agents that are down in an accepted window, or about to be.

        This first ends the windows of the agents that are off Mesos' schedule.
        """
        for agent_id in dict.fromkeys([*self.answers, *self._ledger.windows]):
            # After a new subscription, the master gets the full time to ask again.
            self._listed_until.setdefault(agent_id, now + WITHDRAWN_SECONDS)
            window = self._ledger.windows.get(agent_id)
            # During its window an agent may be down, and then causes no inverse offers.
            is_in_window = window is not None and window.start <= now and not window.is_over(now)
            if not self._is_listed(agent_id, now) and not is_in_window:
                self._end_window(agent_id, now)
        return frozenset(
            window.agent_id
            for window in self._windows_that_count(now)
            if window.extended_if_over(now).is_active_or_imminent(now)
        )

    def _is_listed(self, agent_id: str, now: float) -> bool:
        """Return whether the agent is assumed to be in Mesos' schedule."""
        return now < self._listed_until.get(agent_id, 0.0)

    def _windows_that_count(self, now: float) -> list[MaintenanceWindow]:
        """Return the accepted windows because of which an agent may be down, now or later."""
        return [
            window
            for window in self._ledger.windows.values()
            if not window.is_over(now) or self._is_listed(window.agent_id, now)
        ]

    def _end_window(self, agent_id: str, now: float) -> None:
        """End the window of an agent that is off Mesos' schedule.

        The record of a window that is over stays while an instance on the agent has no live task.
        """
        self.answers.pop(agent_id, None)
        window = self._ledger.windows.get(agent_id)
        if window is None:
            return
        # A window that is in effect, or begins within minutes, ends now. A later one is dropped.
        if window.is_active_or_imminent(now):
            window = replace(window, end=now)
            self._ledger.put_window(window)
        names = self._ledger.index.instances_on_agent(agent_id)
        if not window.is_over(now) or all(self._ledger.pods[name].has_live_tasks for name in names):
            self._ledger.drop_window(agent_id)

    # -- Answers ----------------------------------------------------------------------------------

    def answer_queued(self, silent_agent_ids: frozenset[str], now: float) -> None:
        """Answer the queued inverse offers, the earliest window first.

        An offer stays queued while its decision must wait, for example for a disruption check.

        The *silent* agents are those whose state Mesos does not report. They count as down in each
        window, because it is unknown when they return.
        """
        offers = sorted(
            self._unanswered.values(),
            key=lambda offer: (offer.unavailability.start, offer.agent_id),
        )
        undecided: dict[str, InverseOffer] = {}
        for offer in offers:
            window = MaintenanceWindow(
                offer.agent_id, offer.unavailability.start, offer.unavailability.end
            )
            refusal = self._decide(window, silent_agent_ids, now)
            if refusal is None:
                undecided[offer.agent_id] = offer
                continue
            self._store_decision(window, refusal, now)
            self._send_answer(offer, window, refusal, now)
            self._last_answered[offer.agent_id] = offer
        self._unanswered = undecided

    def _decide(
        self, window: MaintenanceWindow, silent_agent_ids: frozenset[str], now: float
    ) -> str | None:
        """Return why the agent must stay up; "" if it may go down; None if the answer must wait.

        The gate is asked about each instance on the agent. Its denial has one of three effects:

        1. A rule on the service's leader: the answer waits, for example until the leader has handed
           the lead to another instance. These rules apply only when the window is about to begin.
        2. The disruption check (CHECK), or the master's confirmation that the scheduler has all
           status updates (ECHO): the loop goes on, so that the checks of all instances run at the
           same time, and no approval expires while another is awaited. Afterwards the answer is a
           refusal if a check has refused, and otherwise waits.
        3. Any other rule: the answer is a refusal.
        """
        agent_id = window.agent_id
        ledger = self._ledger
        overlapping = self._overlapping_windows(window, now)
        other_agent_ids = silent_agent_ids.union(other.agent_id for other in overlapping)
        also_down: list[str] = []
        for other_id in sorted(other_agent_ids - {agent_id}):
            also_down += ledger.index.instances_on_agent(other_id)

        is_imminent = window.extended_if_over(now).is_active_or_imminent(now)
        skipped_rules = () if is_imminent else LEADER_RULES
        text = f"its agent {self._hostname(agent_id)} has planned maintenance"
        cause = Cause(CauseCode.MAINTENANCE, text)
        names = ledger.index.instances_on_agent(agent_id)
        check_reasons = {}
        for name in names:
            pod = ledger.pods[name]
            live_tasks = [task.name for task in pod.tasks if task.live]
            request = StopRequest(
                StopAction.INVERSE_OFFER,
                pod,
                live_tasks,
                cause,
                skipped_rules,
                stopping_together=names,
                also_down=also_down,
            )
            denial = self._gate.check_stop(request, now)
            if denial is None:
                continue
            if denial.rule in LEADER_RULES:
                return None
            if denial.rule not in (StopRule.CHECK, StopRule.ECHO):
                return f"{denial.reason.text}{self._advice_on_ended_windows(overlapping, now)}"
            check_reasons[name] = denial.reason

        for name, reason in check_reasons.items():
            if reason.until is not None:  # only a check that has refused has a time for its retry
                return f"{name}: {reason.text}"
        return None if check_reasons else ""

    def _overlapping_windows(
        self, window: MaintenanceWindow, now: float
    ) -> list[MaintenanceWindow]:
        """Return the accepted windows of other agents that overlap `window`.

        A window that is over, but is still in Mesos' schedule, counts as having no end.
        """
        extended = window.extended_if_over(now)
        return [
            other
            for other in self._windows_that_count(now)
            if other.agent_id != window.agent_id and other.extended_if_over(now).overlaps(extended)
        ]

    def _store_decision(self, window: MaintenanceWindow, refusal: str, now: float) -> None:
        """Store an accepted window, or withdraw the earlier acceptance after a refusal."""
        stored = self._ledger.windows.get(window.agent_id)
        if not refusal:
            if stored != window:
                self._ledger.put_window(window)
        elif stored is not None and now < max(stored.start, window.start):
            # A window that has begun is not withdrawn, because the agent may be down by now.
            self._ledger.drop_window(window.agent_id)

    def _send_answer(
        self, offer: InverseOffer, window: MaintenanceWindow, refusal: str, now: float
    ) -> None:
        """Accept or decline the inverse offer, and log the answer if it has changed."""
        names = self._ledger.index.instances_on_agent(offer.agent_id)
        answer = InverseOfferAnswer(window, self._hostname(offer.agent_id), refusal)
        previous = self.answers.get(offer.agent_id)
        self.answers[offer.agent_id] = answer
        if refusal:
            self._outbox.send(DeclineInverse((offer.id,), DECLINED_SECONDS))
        else:
            for name in names:
                # An approval of the disruption check is good for one stop only.
                self._gate.disruption_checks.on_stop(name)
            self._outbox.send(AcceptInverse((offer.id,), ACCEPTED_SECONDS))
        if previous is None or (previous.window, previous.refusal) != (window, refusal):
            self._outbox.log(_describe_answer(answer, names, now))

    def _hostname(self, agent_id: str) -> str:
        """Return the host name of the agent; its id if the service has no instance there."""
        for name in self._ledger.index.instances_on_agent(agent_id):
            reservation = self._ledger.pods[name].reservation
            if reservation is not None:
                return reservation.hostname
        return agent_id

    def _advice_on_ended_windows(self, windows: Iterable[MaintenanceWindow], now: float) -> str:
        """Return sentences to append on the windows that are over but still count; "" if none."""
        hostnames = [self._hostname(window.agent_id) for window in windows if window.is_over(now)]
        if not hostnames:
            return ""
        return (
            f". The window of {', '.join(hostnames)} is over; it counts until up to 3 min after it"
            " is taken off Mesos' schedule. Do that once the machine is back"
        )


def _describe_answer(
    answer: InverseOfferAnswer, instance_names: tuple[str, ...], now: float
) -> str:
    """Return the log line for an answer."""
    window = answer.window
    minutes = max(0.0, window.start - now) / 60
    when = f"in {minutes:.0f} min" if minutes >= 1 else "now"
    if window.is_over(now):
        when += ", though its window is over, as Mesos' schedule still lists it"
    elif window.end is not None:
        seconds = window.end - window.start
        when += f" for {seconds / 60:.0f} min" if seconds >= 60 else f" for {seconds:.0f} s"
    if answer.refusal:
        return f"refused maintenance of agent {answer.hostname} {when}: {answer.refusal}"
    instances = ", ".join(sorted(instance_names)) or "nothing"
    return (
        f"accepted maintenance of agent {answer.hostname} {when}: {instances} stops with it, keeps"
        " its data there and starts again when the agent is back"
    )
