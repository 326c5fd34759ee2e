"""Reports the TLS certificates that expire soon, or have expired.

A task with `transport-encryption` in svc.yml gets a new certificate at each launch. The signing
authority is either the scheduler's own, or was given with `--tls-ca-certificate`. The scheduler's
API can have a certificate, too.

The functions `of_...` yield conditions, which are the faults that operators are shown. `summary.py`
calls `of_certificates` with the view, a snapshot of the service. `scheduler.py` calls
`of_api_certificate`.
"""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ERROR, WARNING, ConditionCode, Severity
from holdfast.core.conditions.condition import (
    SCHEDULER,
    SERVICE,
    Condition,
    instance_subject,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.launch.secrets import certificate_expiry
from holdfast.core.records.pods import Pod
from holdfast.core.view import View

DAY = 86400.0
"""One day, in seconds."""

CERTIFICATE_WARNING_SECONDS = 30 * DAY
"""The certificate of a task or of the API is a warning from this long before it expires."""

AUTHORITY_WARNING_SECONDS = 90 * DAY
"""The signing authority is a warning from this long before it expires."""

URGENT_SECONDS = 3 * DAY
"""Any certificate or authority is an error from this long before it expires."""


def of_certificates(view: View) -> Iterator[Condition]:
    """Yield a condition for an expiring authority, and for each instance's expiring certificate."""
    if not _uses_certificates(view):
        return
    yield from _of_authority(view)
    for name, pod in view.pods.items():
        yield from _of_instance(view, name, pod)


def _uses_certificates(view: View) -> bool:
    """Return whether a task has `transport-encryption` in any stored version of svc.yml."""
    for definition in view.configs.values():
        for spec in definition.pods:
            if any(task.transport_encryption for task in spec.tasks):
                return True
    return False


def _of_authority(view: View) -> Iterator[Condition]:
    """Yield a condition if the signing authority, or a certificate above it, expires soon."""
    authority = view.signer
    if authority is None:
        return
    # Clients trust the authority until the first certificate in its chain expires.
    seconds_left = authority.trusted_until - view.taken_at
    if seconds_left >= AUTHORITY_WARNING_SECONDS:
        return
    text = f"the authority that signs the certificates of tasks {describe_expiry(seconds_left)}"
    if authority.earlier_expiring_issuer:
        issuer_name, _issuer_expiry = authority.earlier_expiring_issuer
        text += f" with {issuer_name}, which is above it in its chain"
    # Only the scheduler's own authority can be rotated, and so has a stage of rotation.
    is_given_by_operator = authority.stage is None
    if is_given_by_operator:
        text += ". Change --tls-ca-certificate, and restart the scheduler"
        command = ""
    else:
        command = "holdfast certificates rotate"
    # The condition cannot have begun before the service was running.
    since = max(authority.trusted_until - AUTHORITY_WARNING_SECONDS, _in_use_since(view))
    yield make_condition(
        ConditionCode.AUTHORITY_EXPIRING, SERVICE, since, text, command, _severity(seconds_left)
    )


def _in_use_since(view: View) -> float:
    """Return the time of the oldest recorded launch, or of this scheduler's start if earlier."""
    times = [view.core_started_at]
    for pod in view.pods.values():
        times += [task.launched_at for task in pod.tasks if task.launched_at]
    return min(times)


def _of_instance(view: View, name: str, pod: Pod) -> Iterator[Condition]:
    """Yield a condition if a certificate of the instance expires soon, and a restart would help."""
    live_tasks = [task for task in pod.tasks if task.live]
    expiries = (certificate_expiry(view.configs, pod.type, task) for task in live_tasks)
    expires_at = min((expiry for expiry in expiries if expiry), default=None)
    if expires_at is None:
        return
    seconds_left = expires_at - view.taken_at
    if seconds_left >= CERTIFICATE_WARNING_SECONDS:
        return
    authority = view.signer
    if authority is not None and authority.ends - expires_at < DAY:
        # The authority's own certificate `ends` at about the same time, and no new certificate
        # would last longer. So a restart does not help. The authority's condition has the fix.
        return
    launched_at = min(task.launched_at for task in live_tasks)
    since = max(expires_at - CERTIFICATE_WARNING_SECONDS, launched_at)
    expiry_text = describe_expiry(seconds_left)
    text = f"the certificate of {name} {expiry_text}. A restart gives it a new one"
    command = f"holdfast pod restart {name}"
    severity = _severity(seconds_left)
    yield make_instance_condition(
        view,
        ConditionCode.CERTIFICATE_EXPIRING,
        instance_subject(name),
        since,
        text,
        command,
        severity,
    )


def of_api_certificate(
    expires_at: float | None, started_at: float, now: float
) -> Iterator[Condition]:
    """Yield a condition if the certificate of the API expires soon.

    `expires_at` is None if the API has no certificate. `started_at` is when this scheduler began
    its work. The condition begins no earlier.
    """
    if expires_at is None:
        return
    seconds_left = expires_at - now
    if seconds_left >= CERTIFICATE_WARNING_SECONDS:
        return
    text = (
        f"the certificate of the scheduler's API {describe_expiry(seconds_left)}. Give the"
        " scheduler another one, and restart it: tasks keep running"
    )
    since = max(expires_at - CERTIFICATE_WARNING_SECONDS, started_at)
    severity = _severity(seconds_left)
    yield make_condition(
        ConditionCode.API_CERTIFICATE_EXPIRING, SCHEDULER, since, text, "", severity
    )


def describe_expiry(seconds_left: float) -> str:
    """Return a phrase such as "expires in 3 d", or "expired 3 d ago" for a negative time."""
    if seconds_left > 0:
        return f"expires in {duration(seconds_left)}"
    return f"expired {duration(-seconds_left)} ago"


def _severity(seconds_left: float) -> Severity:
    return ERROR if seconds_left < URGENT_SECONDS else WARNING
