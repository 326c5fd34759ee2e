"""Conditions of the credentials of the API, and of the scheduler's own login."""

from collections.abc import Iterator

from holdfast.core.conditions.certificates import DAY, expiry_in_words
from holdfast.core.conditions.codes import ERROR, Code
from holdfast.core.conditions.condition import SCHEDULER, Condition, condition
from holdfast.core.conditions.vitals import Vitals

TOKEN_SECONDS = 7 * DAY
"""A token is named for so long before it expires, and after. By then nobody misses it."""

INVALID_SECONDS = 30.0
"""A file may be invalid for a moment while it is written."""


def of_credentials(vitals: Vitals, begun: float, now: float) -> Iterator[Condition]:
    """Yield these conditions."""
    tokens = vitals.tokens.items()
    if due := sorted((ends, name) for name, ends in tokens if abs(ends - now) < TOKEN_SECONDS):
        told = "; ".join(f"token {name} {expiry_in_words(ends - now)}" for ends, name in due)
        text = f"{told}. Replace or remove that in the file of --api-credentials"
        since = max(due[0][0] - TOKEN_SECONDS, begun)
        yield condition(Code.TOKEN_EXPIRING, SCHEDULER, since, text, "holdfast access token")
    invalid = vitals.credentials_invalid
    if invalid is not None and now - invalid >= INVALID_SECONDS:
        text = (
            "the file of --api-credentials is invalid: its old content stays in use, and no"
            " scheduler can start with it. The scheduler's log names the mistake"
        )
        yield condition(Code.CREDENTIALS_INVALID, SCHEDULER, invalid, text, "")
    if (login := vitals.login) is not None:
        left = login.ends - now
        text = f"{login.why}. Its token {expiry_in_words(left)}" if login.ends else login.why
        severity = None if left > 0 else ERROR
        yield condition(Code.LOGIN_FAILING, SCHEDULER, login.since, text, "", severity)
