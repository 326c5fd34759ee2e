"""Conditions of certificates."""

from collections.abc import Iterator

from holdfast.core.conditions.codes import ERROR, WARNING, Code, Severity
from holdfast.core.conditions.condition import (
    SCHEDULER,
    SERVICE,
    Condition,
    condition,
    instance,
)
from holdfast.core.conditions.data import affecting
from holdfast.core.instances.data_loss import duration
from holdfast.core.launch.secrets import certificate_expiry
from holdfast.core.view import View

DAY = 86400.0
CERTIFICATE_SECONDS, AUTHORITY_SECONDS, URGENT_SECONDS = 30 * DAY, 90 * DAY, 3 * DAY
"""So long before its end a certificate or an authority is a warning, and either is an error."""


def of_certificates(view: View) -> Iterator[Condition]:
    """Yield the certificates that expire."""
    pods = (spec for service in view.configs.values() for spec in service.pods)
    if not any(task.transport_encryption for spec in pods for task in spec.tasks):
        return
    signer = view.signer
    if signer is not None and (left := signer.trusted_until - view.at) < AUTHORITY_SECONDS:
        text = f"the authority that signs the certificates of tasks {expiry_in_words(left)}"
        if signer.above:
            text = f"{text} with {signer.above[0]}, which is above it in its chain"
        command = "holdfast certificates rotate"
        if signer.stage is None:
            text, command = f"{text}. Change --tls-ca-certificate, and restart the scheduler", ""
        launches = (task.launched for pod in view.pods.values() for task in pod.tasks)
        used = min(view.begun, min(filter(None, launches), default=view.begun))
        since = max(signer.trusted_until - AUTHORITY_SECONDS, used)
        yield condition(Code.AUTHORITY_EXPIRING, SERVICE, since, text, command, _severity(left))
    for name, pod in view.pods.items():
        known = (certificate_expiry(view.configs, pod.type, t) for t in pod.tasks if t.live)
        ends = min(filter(None, known), default=None)
        if ends is None or (left := ends - view.at) >= CERTIFICATE_SECONDS:
            continue
        if signer is not None and signer.ends - ends < DAY:
            continue  # a restart would gain nothing: the authority's condition has the remedy
        launched = min(task.launched for task in pod.tasks if task.live)
        yield affecting(
            view,
            Code.CERTIFICATE_EXPIRING,
            instance(name),
            max(ends - CERTIFICATE_SECONDS, launched),
            f"the certificate of {name} {expiry_in_words(left)}. A restart gives it a new one",
            f"holdfast pod restart {name}",
            _severity(left),
        )


def of_api_certificate(ends: float | None, begun: float, now: float) -> Iterator[Condition]:
    """Yield a condition if the certificate of the API expires."""
    if ends is not None and (left := ends - now) < CERTIFICATE_SECONDS:
        text = (
            f"the certificate of the scheduler's API {expiry_in_words(left)}. Give the scheduler"
            " another one, and restart it: tasks keep running"
        )
        since = max(ends - CERTIFICATE_SECONDS, begun)
        yield condition(Code.API_CERTIFICATE_EXPIRING, SCHEDULER, since, text, "", _severity(left))


def expiry_in_words(left: float) -> str:
    """Return `expires in 3 d` or `expired 3 d ago`."""
    return f"expires in {duration(left)}" if left > 0 else f"expired {duration(-left)} ago"


def _severity(left: float) -> Severity:
    return ERROR if left < URGENT_SECONDS else WARNING
