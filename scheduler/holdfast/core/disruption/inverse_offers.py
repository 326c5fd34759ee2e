"""Answers inverse offers of Mesos' maintenance schedule.

An inverse offer is a question (https://mesos.apache.org/documentation/latest/maintenance/): the
operator of the cluster reads the answers and decides. Nothing is moved because of it, since the
data would stay; an instance on an agent that goes down waits for its return.
"""

from collections.abc import Iterable
from dataclasses import replace

from holdfast.core.disruption.gate import OF_LEADERS, Action, Gate, Rule, StopRequest
from holdfast.core.effects import AcceptInverse, Call, DeclineInverse
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.maintenance import Answered, Window
from holdfast.mesos.messages import InverseOffer, Offer

ACCEPTED_SECONDS = 60.0
DECLINED_SECONDS = 30.0
"""After that time the master asks again, so that the answer follows the state of the service."""

WITHDRAWN_SECONDS = 150.0
"""An agent that is not asked about for so long, which is at least twice, is in Mesos' schedule no
longer."""


class InverseOffers:
    """Answers inverse offers. Accepted windows are in the ledger, everything else is asked anew.

    One that is over goes on to count as long as Mesos' schedule lists it: the machine may still be
    taken down. It also stays while something is down on its agent: timers begin at its end.
    """

    def __init__(self, ledger: Ledger, out: Outbox, gate: Gate) -> None:
        self._ledger = ledger
        self._out = out
        self._gate = gate
        self._open: dict[str, InverseOffer] = {}
        self._sent: dict[str, InverseOffer] = {}
        self._listed: dict[str, float] = {}
        """By agent id until when it counts as listed in Mesos' schedule."""
        self.answers: dict[str, Answered] = {}
        """By agent id."""

    def asked(self, offers: tuple[InverseOffer, ...], now: float) -> None:
        """The master asks; a new question about an agent takes the place of the former one."""
        for offer in offers:
            self._open[offer.agent_id] = offer
            self._listed[offer.agent_id] = now + WITHDRAWN_SECONDS

    def rescinded(self, offer_id: str) -> None:
        """The question is void."""
        self._open = {id_: o for id_, o in self._open.items() if o.id != offer_id}

    def disconnected(self) -> None:
        self._open.clear()
        self._sent.clear()
        self._listed.clear()  # nobody can ask now

    def failed(self, call: Call) -> None:
        """The answer may not have arrived: it is given again, unless there is a new question."""
        if isinstance(call, AcceptInverse | DeclineInverse):
            for offer in self._sent.values():
                if offer.id in call.offer_ids:
                    self._open.setdefault(offer.agent_id, offer)

    def seen(self, offers: tuple[Offer, ...], now: float) -> None:
        """An agent that offers without saying that it will be away has no window any more."""
        for offer in offers if self.answers or self._ledger.windows else ():
            if offer.unavailability is None and self._is_known(offer.agent_id):
                self._listed[offer.agent_id] = now
                self._unlisted(offer.agent_id, now)

    def going(self, now: float) -> frozenset[str]:
        """Return the agents that are, or are about to be, taken down with our consent."""
        for agent_id in dict.fromkeys([*self.answers, *self._ledger.windows]):
            self._listed.setdefault(agent_id, now + WITHDRAWN_SECONDS)
            window = self._ledger.windows.get(agent_id)
            is_away = window is not None and window.start <= now and not window.over(now)
            if not self._is_listed(agent_id, now) and not is_away:
                self._unlisted(agent_id, now)
        return frozenset(w.agent_id for w in self._counted(now) if w.while_listed(now).going(now))

    def _is_known(self, agent_id: str) -> bool:
        return agent_id in self.answers or agent_id in self._ledger.windows

    def _is_listed(self, agent_id: str, now: float) -> bool:
        """Return whether Mesos' schedule has the agent, as far as is known."""
        return now < self._listed.get(agent_id, 0.0)

    def _counted(self, now: float) -> list[Window]:
        """Return the accepted windows in which an agent may be taken down, now or later."""
        windows = self._ledger.windows.values()
        return [w for w in windows if not w.over(now) or self._is_listed(w.agent_id, now)]

    def answer(self, silent: frozenset[str], now: float) -> None:
        """Answer all open questions, earlier windows first.

        Those wait that a disruption check is to be asked about. The agents of which Mesos is
        `silent` count as down in each window: nobody knows when they return.
        """
        waiting: dict[str, InverseOffer] = {}
        for offer in sorted(
            self._open.values(), key=lambda o: (o.unavailability.start, o.agent_id)
        ):
            if self._answer(offer, silent, now):
                self._sent[offer.agent_id] = offer
            else:
                waiting[offer.agent_id] = offer
        self._open = waiting

    def _answer(self, offer: InverseOffer, silent: frozenset[str], now: float) -> bool:
        """Answer the question; False while a disruption check is asked first."""
        when = offer.unavailability
        window = Window(offer.agent_id, when.start, when.end)
        names = self._ledger.index.on_agent(offer.agent_id)
        others = [
            other
            for other in self._counted(now)
            if other.agent_id != offer.agent_id
            and other.while_listed(now).overlaps(window.while_listed(now))
        ]
        refusal = self._refusal(window, others, silent, now)
        if refusal is None:
            return False
        known = self._ledger.windows.get(offer.agent_id)
        if not refusal and known != window:
            self._ledger.put_window(window)
        elif refusal and known is not None and now < max(known.start, window.start):
            self._ledger.drop_window(offer.agent_id)  # not once it has begun: it may be down by now
        answered = Answered(window, self._hostname(offer.agent_id), refusal)
        before = self.answers.get(offer.agent_id)
        self.answers[offer.agent_id] = answered
        if not refusal:
            for name in names:
                self._gate.checks.done(name)
            self._out.send(AcceptInverse((offer.id,), ACCEPTED_SECONDS))
        else:
            self._out.send(DeclineInverse((offer.id,), DECLINED_SECONDS))
        if before is None or (before.window, before.refusal) != (window, refusal):
            self._out.log(_words(answered, names, now))
        return True

    def _refusal(
        self, window: Window, others: list[Window], silent: frozenset[str], now: float
    ) -> str | None:
        """Return why the agent must stay, given the `others` windows; "" if it may go.

        None before checks and master answer. All are asked at once, so that no answer gets old.
        Also None while a leader hands over, which it does when the window is about to begin.
        """
        agent_id = window.agent_id
        skip = () if window.while_listed(now).going(now) else OF_LEADERS
        text = f"its agent {self._hostname(agent_id)} has planned maintenance"
        why = Cause(CauseCode.MAINTENANCE, text)
        names = self._ledger.index.on_agent(agent_id)
        away = sorted(silent.union(other.agent_id for other in others) - {agent_id})
        besides = [name for each in away for name in self._ledger.index.on_agent(each)]
        refusals = {}
        for name in names:
            pod = self._ledger.pods[name]
            live = [task.name for task in pod.tasks if task.live]
            ask = StopRequest(Action.INVERSE_OFFER, pod, live, why, skip, None, names, besides)
            if denial := self._gate.denial(ask, now):
                if denial.rule in OF_LEADERS:
                    return None
                if denial.rule not in (Rule.CHECK, Rule.ECHO):
                    return f"{denial.reason.text}{self._late(others, now)}"
                refusals[name] = denial.reason
        for name, refused in refusals.items():
            if refused.until is not None:
                return f"{name}: {refused.text}"
        return None if refusals else ""

    def _hostname(self, agent_id: str) -> str:
        for name in self._ledger.index.on_agent(agent_id):
            held = self._ledger.pods[name].reservation
            if held is not None:
                return held.hostname
        return agent_id

    def _late(self, others: Iterable[Window], now: float) -> str:
        """Return what to do about those of the windows that are over and still count."""
        late = [self._hostname(other.agent_id) for other in others if other.over(now)]
        if not late:
            return ""
        return (
            f". The window of {', '.join(late)} is over; it counts until up to 3 min after it is"
            " taken off Mesos' schedule. Do that once the machine is back"
        )

    def _unlisted(self, agent_id: str, now: float) -> None:
        """The agent may not be taken down any more. Its window is kept while something is down
        there."""
        self.answers.pop(agent_id, None)
        window = self._ledger.windows.get(agent_id)
        if window is None:
            return
        if window.going(now):
            window = replace(window, end=now)
            self._ledger.put_window(window)
        names = self._ledger.index.on_agent(agent_id)
        if not window.over(now) or all(self._ledger.pods[name].has_live_tasks for name in names):
            self._ledger.drop_window(agent_id)


def _words(answered: Answered, names: tuple[str, ...], now: float) -> str:
    window = answered.window
    minutes = max(0.0, window.start - now) / 60
    when = f"in {minutes:.0f} min" if minutes >= 1 else "now"
    if window.over(now):
        when += ", though its window is over, as Mesos' schedule still lists it"
    elif window.end is not None:
        seconds = window.end - window.start
        when += f" for {seconds / 60:.0f} min" if seconds >= 60 else f" for {seconds:.0f} s"
    if answered.refusal:
        return f"refused maintenance of agent {answered.hostname} {when}: {answered.refusal}"
    who = ", ".join(sorted(names)) or "nothing"
    return (
        f"accepted maintenance of agent {answered.hostname} {when}: {who} stops with it, keeps its"
        " data there and starts again when the agent is back"
    )
