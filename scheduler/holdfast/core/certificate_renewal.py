"""Restarts pod instances before their TLS certificates expire, and rotates the authority.

A task gets its certificates at its launch, so only a restart renews them. With the option
`--renew-certificates`, the core calls `CertificateRenewal.step` in each step. An instance is
restarted only under these conditions:

- All instances of the service are deployed, and each task of the instance is ready or finished.
- No other operation, such as a move of its data, is in the way.
- The *gate*, which decides on every planned stop, allows it. The gate applies `max-unavailable` and
  the *disruption check*: a command or URL in svc.yml that says whether tasks may stop now. It also
  makes a leader, such as a database's primary, restart after its followers.

Every few seconds, at most one instance is restarted. The *ledger* has the service's records.

The *signer* is the certificate authority. `holdfast authority rotate` replaces it in three steps:
trust the new one, sign with it, drop the old one. `check_rotation` says whether the next is safe.
"""

from datetime import UTC, datetime

from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import StopAction, StopRequest, StopRule
from holdfast.core.errors import Conflict
from holdfast.core.instances.activity import announce, why_blocked
from holdfast.core.instances.activity_table import CHECKED_BY_GATE, Activity
from holdfast.core.instances.replace import restart_pod
from holdfast.core.launch.secrets import VALIDITY_SECONDS
from holdfast.core.outbox import Outbox
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.task_records import Task
from holdfast.core.shortage import RotationStage, Signer
from holdfast.service.instance_names import type_of

CHECK_INTERVAL_SECONDS = 5.0
"""The time between two searches for instances that need new certificates."""

MIN_GAIN_SECONDS = 86400.0
"""One day. A restart is worthwhile only if the new certificate expires more than this much later
than the old one. It is also the tolerance when expiry times are compared."""

_PENDING_RENEWAL = "{it} is about to be restarted for a new certificate"
"""How a pending renewal is described to other operations. `{it}` stands for the instance."""

_RESTART_CAUSE = Cause(CauseCode.NEW_CERTIFICATE, "restarted for a new certificate")
"""The reason that is stored with the stop of the tasks."""

_NEXT_ROTATION_STEP = {
    RotationStage.ALONE: (
        "step 1 of 3: there is a new authority. Tasks trust it from their next launch on; the old"
        " one still signs. Restart all instances with certificates, then rotate again"
    ),
    RotationStage.COMING: (
        "step 2 of 3: the new authority signs; the old one is still trusted. Restart all"
        " instances with certificates, then rotate again"
    ),
    RotationStage.FORMER: (
        "step 3 of 3: the old authority is removed. Tasks stop trusting it at their next launch"
    ),
}
"""The reply to `authority rotate`, by the stage that the authority had before the command."""


class CertificateRenewal:
    """The component that finds instances with expiring certificates, and restarts them."""

    def __init__(
        self, ledger: Ledger, outbox: Outbox, gate: Gate, renew_before: float | None
    ) -> None:
        self._ledger = ledger
        self._outbox = outbox
        self._gate = gate
        self._renew_before = renew_before
        """How many seconds before its expiry a certificate is renewed. None turns renewal off."""
        self._next_check_at = 0.0
        """The earliest time of the next check."""
        self._awaits_echo = False
        """Whether a restart waits only for the *echo*: the master's confirmation that all status
        updates have arrived. The next check then runs as soon as the echo is there."""
        self._logged_obstacles: dict[str, str] = {}
        """By instance, the operation that its renewal waited for at the last check, or ""."""
        # An update of svc.yml creates this object anew. Withdraw its predecessor's renewals.
        announce(ledger, Activity.RENEWAL, {})

    def step(self, now: float) -> None:
        """Restart one instance, if one needs new certificates and may stop now.

        1. Find the instances that need new certificates, and how urgently.
        2. Leave out those that are not up, or that are busy with another operation.
        3. Restart the first remaining instance that the gate lets stop.
        """
        ledger = self._ledger
        renew_before = self._renew_before
        # `shortage` says what the scheduler can deliver to tasks. No signer means no certificates.
        signer = self._gate.shortage.signer
        if renew_before is None or signer is None or now < self._next_check_at:
            return
        if self._awaits_echo and not self._gate.freshness.is_confirmed_by_echo(now):
            return
        self._next_check_at = now + CHECK_INTERVAL_SECONDS
        self._awaits_echo = False

        is_deployed = ledger.deployed_config_id == ledger.target_id
        reasons = self._renewal_reasons(signer, renew_before, now) if is_deployed else {}
        # Make the pending renewals visible to other operations on the same instances.
        announce(ledger, Activity.RENEWAL, dict.fromkeys(reasons, _PENDING_RENEWAL))

        # In the second half of `renew_before`, a renewal is urgent: it waits for fewer operations.
        urgency: dict[str, Activity] = {}
        for name in reasons:
            is_urgent = _expires_within(ledger.pods[name], renew_before / 2, now)
            urgency[name] = Activity.URGENT_RENEWAL if is_urgent else Activity.RENEWAL

        # By instance, the operation that is in the way, or "". Those that the gate checks later
        # anyway, such as a change of the leader, are ignored here.
        obstacles = {
            name: why_blocked(ledger, urgency[name], name, ignored=CHECKED_BY_GATE)
            for name in reasons
            if _is_up(ledger.pods[name])
        }
        self._log_new_obstacles(obstacles)
        candidates = [name for name, other_operation in obstacles.items() if not other_operation]
        self._restart_first_allowed(candidates, reasons, urgency, now)

    def _renewal_reasons(self, signer: Signer, renew_before: float, now: float) -> dict[str, str]:
        """Return, by instance, why each instance needs new certificates.

        A leader hands its lead to a follower before it restarts. If that follower became due
        minutes later, the lead would move twice. So while a leader is due, its followers count as
        due a day earlier than usual, and restart first.
        """
        pods = self._ledger.pods
        types_with_due_leader = set()
        possible_leader_names = self._gate.leaders.current_roles.stop_weights
        for leader_name in possible_leader_names:
            leader = pods.get(leader_name)
            if leader is not None and renewal_reason(leader, signer, renew_before, now):
                types_with_due_leader.add(leader.type)

        reasons = {}
        for name, pod in pods.items():
            extra_seconds = MIN_GAIN_SECONDS if pod.type in types_with_due_leader else 0.0
            if reason := renewal_reason(pod, signer, renew_before + extra_seconds, now):
                reasons[name] = reason
        return reasons

    def _log_new_obstacles(self, obstacles: dict[str, str]) -> None:
        """Log once which operation each renewal waits for.

        Nothing is logged for an instance that is stopping: its next launch gets new certificates.
        """
        for name, other_operation in obstacles.items():
            is_new = other_operation and other_operation != self._logged_obstacles.get(name)
            if is_new and not self._ledger.pods[name].stopping:
                self._outbox.log(
                    f"the renewal of the certificates of {name} waits: {other_operation}"
                )
        self._logged_obstacles = obstacles

    def _restart_first_allowed(
        self,
        candidates: list[str],
        reasons: dict[str, str],
        urgency: dict[str, Activity],
        now: float,
    ) -> None:
        """Restart the first of the instances that the gate lets stop. Leaders are tried last."""
        # A higher weight stops later. Only the instances that lead, or may lead, have one.
        leader_weights = self._gate.leaders.current_roles.stop_weights
        for name in sorted(candidates, key=lambda name: leader_weights.get(name, 0)):
            pod = self._ledger.pods[name]
            task_names = [task.name for task in pod.tasks]
            request = StopRequest(
                StopAction.RENEW_CERTIFICATE,
                pod,
                task_names,
                _RESTART_CAUSE,
                activity=urgency[name],
            )
            # The gate makes a leader wait for the instances in `due_to_stop`. An urgent renewal
            # lists none: a follower that is stuck must not let the leader's certificate expire.
            if name in leader_weights and urgency[name] is not Activity.URGENT_RENEWAL:
                request.due_to_stop = [other for other in candidates if type_of(other) == pod.type]

            denial = self._gate.check_stop(request, now)
            if denial is None:
                restart_pod(self._ledger, name, _RESTART_CAUSE)
                # Earlier answers of the disruption check must not count for the next stop.
                self._gate.disruption_checks.on_stop(name)
                self._outbox.log(f"{name} is being restarted on its volumes: {reasons[name]}")
                return
            # Only the master's confirmation is missing. Try again as soon as it has arrived.
            if denial.rule is StopRule.ECHO:
                self._next_check_at = now
                self._awaits_echo = True
                return


def renewal_reason(pod: Pod, signer: Signer, renew_before: float, now: float) -> str:
    """Return why the instance needs new certificates, or "" if it does not."""
    # `ends` is an expiry time. A new certificate cannot outlive the authority that signs it.
    new_expiry = min(now + VALIDITY_SECONDS, signer.ends)
    for task in pod.tasks:
        certificate = task.certificates
        if certificate is None or not task.live:
            continue
        if certificate.signer != signer.id:
            return f"another authority signed the certificate of {task.name}"
        # It expires later than a certificate made today would, so it was dated in the future.
        if certificate.ends > now + VALIDITY_SECONDS + MIN_GAIN_SECONDS:
            return f"the certificate of {task.name} was made while a clock was ahead"
        expires_soon = certificate.ends - now < renew_before
        if expires_soon and new_expiry - certificate.ends > MIN_GAIN_SECONDS:
            day = datetime.fromtimestamp(certificate.ends, UTC)
            return f"the certificate of {task.name} expires on {day:%Y-%m-%d}"
    return ""


def _expires_within(pod: Pod, seconds: float, now: float) -> bool:
    """Return whether a live task of the instance has a certificate that expires that soon."""
    for task in pod.tasks:
        if task.live and task.certificates and task.certificates.ends - now < seconds:
            return True
    return False


def _is_up(pod: Pod) -> bool:
    """Return whether each task of the instance is ready, or has ended after reaching its goal."""
    # `goal_reached_under` is the config id under which the task reached its goal, or None.
    return all(task.running or (task.dead and task.goal_reached_under) for task in pod.tasks)


def instances_with_outdated_certificates(ledger: Ledger, signer: Signer) -> list[str]:
    """Return the instances that may run a task with a certificate from an earlier signer."""

    def is_outdated(task: Task) -> bool:
        return (
            task.certificates is not None
            and task.certificates.signer != signer.id
            and not task.dead
        )

    return [name for name, pod in ledger.pods.items() if any(map(is_outdated, pod.tasks))]


def check_rotation(ledger: Ledger, signer: Signer | None, force: bool) -> str:
    """Return the reply to `authority rotate` if its next step is allowed, or raise Conflict.

    The caller then rotates the authority with an effect. A step is safe only if all tasks were
    launched after the previous step. Otherwise some tasks would not trust the others.
    """
    if signer is None:
        raise Conflict("no task here has a certificate; nothing was changed")
    if signer.stage is None:
        raise Conflict(
            "the operator provides the authority (--tls-ca-certificate): change that file and"
            " restart the scheduler. Nothing was changed",
        )
    outdated_names = instances_with_outdated_certificates(ledger, signer)
    if outdated_names and not force:
        have = "has a certificate" if len(outdated_names) == 1 else "have certificates"
        raise Conflict(
            f"{', '.join(outdated_names)} {have}"
            " from before the last step. After the next step, other tasks would not trust them."
            " Nothing was changed. Restart them first, one after the other",
        )
    return _NEXT_ROTATION_STEP[signer.stage]
