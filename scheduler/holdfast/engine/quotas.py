"""Asks the leading master for the quotas of roles (`/roles`).

https://mesos.apache.org/documentation/latest/endpoints/master/roles/
"""

from collections.abc import Callable, Mapping
from typing import Any

import requests
import structlog

from holdfast.core.effects import AskQuotas
from holdfast.core.events import QuotasTold
from holdfast.engine.background import Asker
from holdfast.mesos.access import Access
from holdfast.mesos.messages import Quota
from holdfast.mesos.service_account import LoginRefused
from holdfast.mesos.stream import connection_problem

ANSWER_SECONDS = 20.0

log = structlog.get_logger("holdfast.engine.quotas")


class QuotaAsker(Asker[AskQuotas, QuotasTold]):
    """Asks for quotas; roles without an answer count as unlimited."""

    def __init__(
        self,
        access: Access,
        master_url: Callable[[], str | None],
        post: Callable[[QuotasTold], None],
    ) -> None:
        super().__init__(post, "quotas")
        self._access = access
        self._master_url = master_url

    def answer(self, question: AskQuotas) -> QuotasTold:
        url = self._master_url()
        if url is None:
            return QuotasTold({})
        try:
            with self._access.session(url) as session:
                answer = session.get(f"{url}/roles", timeout=ANSWER_SECONDS)
            answer.raise_for_status()
            return QuotasTold(parse_quotas(answer.json()))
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

    def failed(self, question: AskQuotas, reason: str) -> QuotasTold:
        log.warning("cannot read the quotas of roles from the Mesos master", why=reason)
        return QuotasTold({})


def parse_quotas(body: Any) -> Mapping[str, Quota]:
    """Return the quotas with limits, by role. Raises KeyError, TypeError or ValueError."""
    found = {}
    for role in body["roles"]:
        quota = role.get("quota", {})
        limits, consumed = (
            {name: float(amount) for name, amount in quota.get(key, {}).items() if name in _SCALARS}
            for key in ("limit", "consumed")
        )
        if limits:
            found[role["name"]] = Quota(limits, consumed)
    return found


_SCALARS = ("cpus", "mem", "disk", "gpus")
