"""Reports expiring API tokens, an invalid credentials file, and a failing login to DC/OS.

Clients of the scheduler's API authenticate with the tokens in the file of `--api-credentials`. On
DC/OS, the scheduler itself logs in with a service account. `of_credentials` yields conditions,
which are the faults that operators are shown. `scheduler.py` calls it with the vitals, which are
what the scheduler process knows of its own state.
"""

from collections.abc import Iterator

from holdfast.core.conditions.certificates import DAY, describe_expiry
from holdfast.core.conditions.codes import ERROR, ConditionCode
from holdfast.core.conditions.condition import SCHEDULER, Condition, make_condition
from holdfast.core.conditions.vitals import Vitals

TOKEN_WARNING_SECONDS = 7 * DAY
"""A token is reported for this long before it expires, and for this long afterwards. A token that
has been expired for longer is evidently not needed."""

INVALID_FILE_GRACE_SECONDS = 30.0
"""The credentials file may be invalid for this long, because it may be being written."""


def of_credentials(vitals: Vitals, started_at: float, now: float) -> Iterator[Condition]:
    """Yield the conditions of the API's tokens, of their file, and of the scheduler's login.

    `started_at` is when this scheduler began its work. The warning of a token begins no earlier.
    """
    yield from _of_expiring_tokens(vitals, started_at, now)
    yield from _of_invalid_file(vitals, now)
    yield from _of_failing_login(vitals, now)


def _of_expiring_tokens(vitals: Vitals, started_at: float, now: float) -> Iterator[Condition]:
    """Yield one condition that lists all tokens that expire soon or have just expired."""
    expiring = sorted(
        (expires_at, name)
        for name, expires_at in vitals.token_expiries.items()
        if abs(expires_at - now) < TOKEN_WARNING_SECONDS
    )
    if not expiring:
        return
    token_texts = [
        f"token {name} {describe_expiry(expires_at - now)}" for expires_at, name in expiring
    ]
    text = f"{'; '.join(token_texts)}. Replace or remove that in the file of --api-credentials"
    first_expiry, _name = expiring[0]
    since = max(first_expiry - TOKEN_WARNING_SECONDS, started_at)
    yield make_condition(
        ConditionCode.TOKEN_EXPIRING, SCHEDULER, since, text, "holdfast access token"
    )


def _of_invalid_file(vitals: Vitals, now: float) -> Iterator[Condition]:
    invalid_since = vitals.credentials_invalid_since
    if invalid_since is None or now - invalid_since < INVALID_FILE_GRACE_SECONDS:
        return
    text = (
        "the file of --api-credentials is invalid: its old content stays in use, and no"
        " scheduler can start with it. The scheduler's log names the mistake"
    )
    yield make_condition(ConditionCode.CREDENTIALS_INVALID, SCHEDULER, invalid_since, text, "")


def _of_failing_login(vitals: Vitals, now: float) -> Iterator[Condition]:
    """Yield a condition while the login fails. It is an error once no valid token is left."""
    login = vitals.login
    if login is None:
        return
    token_seconds_left = login.token_expires_at - now
    text = login.why
    if login.token_expires_at:  # This is 0 if the login has never succeeded.
        text += f". Its token {describe_expiry(token_seconds_left)}"
    code = ConditionCode.LOGIN_FAILING
    severity = code.severity if token_seconds_left > 0 else ERROR
    yield make_condition(code, SCHEDULER, login.since, text, "", severity)
