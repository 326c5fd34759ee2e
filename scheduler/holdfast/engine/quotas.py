"""Reads the quotas of roles from the leading Mesos master (`/roles`).

Mesos makes no offers beyond a role's quota limit, and does not say so. When instances wait for
offers, the scheduler's core requests the quotas (`AskQuotas`) to explain the wait. It gets them as
an event. After an error that event has no quotas, so all roles count as unlimited.

https://mesos.apache.org/documentation/latest/endpoints/master/roles/
"""

from collections.abc import Callable, Mapping
from typing import Any

import requests
import structlog

from holdfast.core.effects import AskQuotas
from holdfast.core.events import QuotasReceived
from holdfast.engine.background import Asker
from holdfast.mesos.access import Access
from holdfast.mesos.messages import Quota
from holdfast.mesos.service_account import LoginRefused
from holdfast.mesos.stream import connection_problem

TIMEOUT_SECONDS = 20.0
"""The timeout of the HTTP request."""

_RESOURCE_NAMES = ("cpus", "mem", "disk", "gpus")
"""The resources whose quotas matter to the scheduler."""

log = structlog.get_logger("holdfast.engine.quotas")


class QuotaAsker(Asker[AskQuotas, QuotasReceived]):
    """Reads the quotas in a background thread, and passes the result to `post`."""

    def __init__(
        self,
        access: Access,
        master_url: Callable[[], str | None],
        post: Callable[[QuotasReceived], None],
    ) -> None:
        super().__init__(post, "quotas")
        self._access = access
        """Makes HTTP sessions with the credentials and TLS settings for the master."""
        self._master_url = master_url
        """Returns the URL of the leading master, or None without a connection."""

    def answer(self, question: AskQuotas) -> QuotasReceived:
        """Request the quotas, and return the event for the core."""
        url = self._master_url()
        if url is None:
            return QuotasReceived({})
        try:
            with self._access.session(url) as session:
                response = session.get(f"{url}/roles", timeout=TIMEOUT_SECONDS)
            response.raise_for_status()
            return QuotasReceived(parse_quotas(response.json()))
        except LoginRefused as error:
            why = str(error)
        except requests.JSONDecodeError:
            why = "it did not return JSON"
        except requests.HTTPError as error:
            why = str(error)
        except requests.RequestException as error:
            why = connection_problem(error)
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            why = f"it returned an unexpected answer: {error!r}"
        return self.failed(question, why)

    def failed(self, question: AskQuotas, reason: str) -> QuotasReceived:
        """Log the error, and return an event without quotas."""
        log.warning("cannot read the quotas of roles from the Mesos master", why=reason)
        return QuotasReceived({})


def parse_quotas(body: Any) -> Mapping[str, Quota]:
    """Return by role the quotas that have limits. Raises KeyError, TypeError or ValueError."""
    quotas = {}
    for role in body["roles"]:
        quota = role.get("quota", {})
        limits = _parse_amounts(quota.get("limit", {}))
        consumed = _parse_amounts(quota.get("consumed", {}))
        if limits:
            quotas[role["name"]] = Quota(limits, consumed)
    return quotas


def _parse_amounts(amounts: Any) -> dict[str, float]:
    return {name: float(amount) for name, amount in amounts.items() if name in _RESOURCE_NAMES}
