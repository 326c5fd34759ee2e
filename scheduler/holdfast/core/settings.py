"""Core settings: backoff, reconciliation, suppress."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from holdfast.core.tasks.reconciler import PERIOD
from holdfast.core.tasks.status import DEFAULT_BACKOFF, CrashBackoff


@dataclass(frozen=True, slots=True)
class CoreSettings:
    """`reconciliation` is the time between two rounds of it, in seconds.

    Without `suppress` offers come also when nothing is to be done. `renew_before` is how many
    seconds before a certificate ends its instance is restarted for a new one; None is never.
    `repositories` are those for backups, each with the services that may use it, None for all.
    `storages` are the storage classes, in the same way.
    """

    backoff: CrashBackoff = DEFAULT_BACKOFF
    reconciliation: float = PERIOD
    suppress: bool = True
    renew_before: float | None = None
    repositories: Mapping[str, Collection[str] | None] | None = None
    storages: Mapping[str, Collection[str] | None] | None = None


USUAL = CoreSettings()
