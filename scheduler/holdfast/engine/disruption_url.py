"""Asks the URLs of disruption checks, by POST with JSON."""

import json

import requests

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.http_session import BadAnswer, ask, open_session
from holdfast.mesos.stream import connection_problem
from holdfast.service.redact import without_logins

ANSWER_SECONDS = 5.0
"""Time limit for the whole answer, in seconds."""

MOST_BYTES = 65_536
MOST_OF_A_REASON = 200

EXPECTED = '{"allow": true} or {"allow": false, "reason": "..."}'


def said_by_url(question: AskDisruption, seconds: float = ANSWER_SECONDS) -> DisruptionAnswered:
    """Return the URL's answer; anything except a clear yes means no.

    Never raises for errors of the network or the other side.
    """
    url = question.check.url
    try:
        with open_session() as session:
            said = ask(session, "POST", url, seconds, MOST_BYTES, question.question)
    except BadAnswer as error:
        return _no(question, f"{url} {error}")
    except requests.RequestException as error:
        why = without_logins(connection_problem(error), anywhere=True)
        return _no(question, f"{url} does not answer: {why}")
    if not 200 <= said.status < 300:
        why = _quoted(said.body) or "no reason given"
        return _no(question, f"{url} returned HTTP {said.status}: {why}")
    try:
        answer = json.loads(said.body)
    except ValueError:
        answer = None
    if not isinstance(answer, dict) or not isinstance(answer.get("allow"), bool):
        text = f"expected {EXPECTED} from {url}, found {_quoted(said.body)!r}"
        return _no(question, text)
    if answer["allow"]:
        return DisruptionAnswered(question.id, question.service, True)
    reason = str(answer.get("reason") or "it gave no reason")
    return _no(question, _quoted(reason.encode(errors="replace")))


def _quoted(said: bytes) -> str:
    """Return the beginning of what the other side said. It may repeat the request."""
    return without_logins(said.decode(errors="replace").strip(), anywhere=True)[:MOST_OF_A_REASON]


def _no(question: AskDisruption, reason: str) -> DisruptionAnswered:
    return DisruptionAnswered(question.id, question.service, False, without_logins(reason))
