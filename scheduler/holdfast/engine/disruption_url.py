"""Runs a disruption check that is a URL.

A *disruption check* is a service's own test of whether an instance may be stopped now. The
scheduler sends a JSON description of the planned stop by POST. Only a 2xx response with `{"allow":
true}` allows the stop. Every other result denies it, with a reason that operators see.
"""

import json

import requests

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.http_session import BadAnswer, ask, open_session
from holdfast.mesos.stream import connection_problem
from holdfast.service.redact import without_logins

TIMEOUT_SECONDS = 5.0
"""The time limit for the complete response."""

MAX_BODY_BYTES = 65_536
"""The size limit for the response's body."""

MAX_REASON_LENGTH = 200
"""A reason quotes at most this many characters of the response."""

EXPECTED_BODY = '{"allow": true} or {"allow": false, "reason": "..."}'


def check_by_url(request: AskDisruption, seconds: float = TIMEOUT_SECONDS) -> DisruptionAnswered:
    """Call the check's URL, and return whether it allows the stop.

    An error of the network or the server is returned as a denial, and not raised.
    """
    url = request.check.url
    try:
        with open_session() as session:
            response = ask(session, "POST", url, seconds, MAX_BODY_BYTES, request.question)
    except BadAnswer as error:
        return _denial(request, f"{url} {error}")
    except requests.RequestException as error:
        why = without_logins(connection_problem(error), anywhere=True)
        return _denial(request, f"{url} does not answer: {why}")
    if not 200 <= response.status < 300:
        why = _excerpt(response.body) or "no reason given"
        return _denial(request, f"{url} returned HTTP {response.status}: {why}")
    try:
        body = json.loads(response.body)
    except ValueError:
        body = None
    if not isinstance(body, dict) or not isinstance(body.get("allow"), bool):
        text = f"expected {EXPECTED_BODY} from {url}, found {_excerpt(response.body)!r}"
        return _denial(request, text)
    if body["allow"]:
        return DisruptionAnswered(request.id, request.service, allowed=True)
    reason = str(body.get("reason") or "it gave no reason")
    return _denial(request, _excerpt(reason.encode(errors="replace")))


def _excerpt(text: bytes) -> str:
    """Return the beginning of the server's text, without credentials: it may repeat the URL."""
    return without_logins(text.decode(errors="replace").strip(), anywhere=True)[:MAX_REASON_LENGTH]


def _denial(request: AskDisruption, reason: str) -> DisruptionAnswered:
    safe_reason = without_logins(reason)
    return DisruptionAnswered(request.id, request.service, allowed=False, reason=safe_reason)
