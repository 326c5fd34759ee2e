"""Restarts instances before the certificates of their tasks expire (`--renew-certificates`).

One at a time, within `max-unavailable` and what the disruption check lets happen, and only while
the whole service is deployed and none of the instance's tasks is on its way to anything else.
A leader comes last.
"""

from datetime import UTC, datetime

from holdfast.core.disruption.gate import Action, Gate, Rule, StopRequest
from holdfast.core.errors import Conflict
from holdfast.core.instances.activity import announce, obstacle
from holdfast.core.instances.activity_table import OF_PEERS, Activity
from holdfast.core.instances.replace import restart_pod
from holdfast.core.launch.secrets import VALIDITY_SECONDS
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.shortage import Signer, Stage
from holdfast.service.instance_names import type_of

LOOK_SECONDS = 5.0
"""How often it is looked for what is due."""

GAIN_SECONDS = 86400.0
"""A new certificate that ends no later than that after the former is not worth a restart."""

DUE = "{it} is about to be restarted for a new certificate"
RENEWED = Cause(CauseCode.NEW_CERTIFICATE, "restarted for a new certificate")


class CertificateRenewal:
    """Finds who is due; `before` is how many seconds before the end, None for never."""

    def __init__(self, ledger: Ledger, out: Outbox, gate: Gate, before: float | None) -> None:
        self._ledger = ledger
        self._out = out
        self._gate = gate
        self._before = before
        self._next = 0.0
        self._awaits_echo = False
        self._obstacles: dict[str, str] = {}
        announce(ledger, Activity.RENEWAL, {})

    def step(self, now: float) -> None:
        """Have one instance restarted, if one is due and may be."""
        ledger, signer = self._ledger, self._gate.shortage.signer
        if self._before is None or signer is None or now < self._next:
            return
        if self._awaits_echo and not self._gate.news.is_confirmed(now):
            return
        self._next, self._awaits_echo = now + LOOK_SECONDS, False
        leaders = self._gate.leaders
        is_deployed = ledger.deployed == ledger.target_id
        reasons = self._reasons(signer, self._before, now) if is_deployed else {}
        announce(ledger, Activity.RENEWAL, dict.fromkeys(reasons, DUE))
        urgent = {n for n in reasons if _ends_within(ledger.pods[n], self._before / 2, now)}
        asks = {n: Activity.URGENT_RENEWAL if n in urgent else Activity.RENEWAL for n in reasons}
        up = (n for n in reasons if _is_up(ledger.pods[n]))
        obstacles = {n: obstacle(ledger, asks[n], n, but=OF_PEERS) for n in up}
        self._tell(obstacles)
        names = [name for name, why in obstacles.items() if not why]
        for name in sorted(names, key=lambda name: leaders.known.weights.get(name, 0)):
            pod, why = ledger.pods[name], reasons[name]
            tasks = [task.name for task in pod.tasks]
            request = StopRequest(
                Action.RENEW_CERTIFICATE, pod, tasks, RENEWED, activity=asks[name]
            )
            # A follower that cannot be renewed must not let the leader's certificate expire.
            if name in leaders.known.weights and name not in urgent:
                request.ahead = [other for other in names if type_of(other) == pod.type]
            if denial := self._gate.denial(request, now):
                if denial.rule is Rule.ECHO:
                    self._next, self._awaits_echo = now, True
                    return
                continue
            restart_pod(ledger, name, RENEWED)
            self._gate.checks.done(name)
            self._out.log(f"{name} is being restarted on its volumes: {why}")
            return

    def _tell(self, obstacles: dict[str, str]) -> None:
        """Log once which operation a renewal waits for. One that stops gets new certificates."""
        for name, why in obstacles.items():
            if why and why != self._obstacles.get(name) and not self._ledger.pods[name].stopping:
                self._out.log(f"the renewal of the certificates of {name} waits: {why}")
        self._obstacles = obstacles

    def _reasons(self, signer: Signer, before: float, now: float) -> dict[str, str]:
        """Return why instances are due. With a leader, so are its followers that soon would be:
        the lead would otherwise go from one to the next, as their certificates were made."""
        pods = self._ledger.pods
        leaders = (pods[name] for name in self._gate.leaders.known.weights if name in pods)
        led = {pod.type for pod in leaders if due(pod, signer, before, now)}
        found = (
            (name, due(pod, signer, before + (GAIN_SECONDS if pod.type in led else 0.0), now))
            for name, pod in pods.items()
        )
        return {name: why for name, why in found if why}


def _ends_within(pod: Pod, seconds: float, now: float) -> bool:
    return any(t.live and t.certified and t.certified.ends - now < seconds for t in pod.tasks)


def due(pod: Pod, signer: Signer, before: float, now: float) -> str:
    """Return why the instance needs new certificates, "" if it does not."""
    ends = min(now + VALIDITY_SECONDS, signer.ends)
    for task in pod.tasks:
        held = task.certified
        if held is None or not task.live:
            continue
        if held.signer != signer.id:
            return f"another authority signed the certificate of {task.name}"
        if held.ends > now + VALIDITY_SECONDS + GAIN_SECONDS:
            return f"the certificate of {task.name} was made while a clock was ahead"
        if held.ends - now < before and ends - held.ends > GAIN_SECONDS:
            day = datetime.fromtimestamp(held.ends, UTC)
            return f"the certificate of {task.name} expires on {day:%Y-%m-%d}"
    return ""


def outdated(ledger: Ledger, signer: Signer) -> list[str]:
    """Return the instances with a certificate of another authority than the one that signs now."""
    return [
        name
        for name, pod in ledger.pods.items()
        if any(t.certified and t.certified.signer != signer.id and not t.dead for t in pod.tasks)
    ]


def rotate(ledger: Ledger, signer: Signer | None, force: bool) -> str:
    """Take the next step to another authority, and say so. Raises CommandRefused.

    Before it, every certificate has to be of the step before: or else tasks would not trust others.
    """
    if signer is None:
        raise Conflict("no task here has a certificate; nothing was changed")
    if signer.stage is None:
        raise Conflict(
            "the operator provides the authority (--tls-ca-certificate): change that file and"
            " restart the scheduler. Nothing was changed",
        )
    late = outdated(ledger, signer)
    if late and not force:
        raise Conflict(
            f"{', '.join(late)} {'has a certificate' if len(late) == 1 else 'have certificates'}"
            " from before the last step. After the next step, other tasks would not trust them."
            " Nothing was changed. Restart them first, one after the other",
        )
    return _STEPS[signer.stage]


_STEPS = {
    Stage.ALONE: "step 1 of 3: there is a new authority. Tasks trust it from their next launch on;"
    " the old one still signs. Restart all instances with certificates, then rotate"
    " again",
    Stage.COMING: "step 2 of 3: the new authority signs; the old one is still trusted. Restart all"
    " instances with certificates, then rotate again",
    Stage.FORMER: (
        "step 3 of 3: the old authority is removed. Tasks stop trusting it at their next launch"
    ),
}


def _is_up(pod: Pod) -> bool:
    """Return whether each task is ready, or has reached its goal."""
    return all(task.running or (task.dead and task.reached) for task in pod.tasks)
