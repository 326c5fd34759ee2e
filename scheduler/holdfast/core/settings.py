"""The settings of the core that come from the scheduler's options, not from a service's svc.yml.

They are fixed when the scheduler starts, and apply to all services of the framework.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from holdfast.core.tasks.reconciler import PERIOD
from holdfast.core.tasks.status import DEFAULT_BACKOFF, CrashBackoff


@dataclass(frozen=True, slots=True)
class CoreSettings:
    """The scheduler's options that influence the core's decisions."""

    backoff: CrashBackoff = DEFAULT_BACKOFF
    """How long a task that has crashed waits before its next launch."""
    reconciliation_seconds: float = PERIOD
    """The seconds between two periodic reconciliations of all tasks."""
    suppress: bool = True
    """Whether to send SUPPRESS while no offer is needed. If False, offers always keep coming."""
    renew_before: float | None = None
    """How many seconds before a task's TLS certificate expires its pod instance is restarted to get
    a new one. None turns these restarts off."""
    repositories: Mapping[str, Collection[str] | None] | None = None
    """The backup repositories. A key is a repository's name, and its value has the services that
    may use it, or None for all services. Without this mapping, the core does not check whether the
    repository of a backup exists."""
    storages: Mapping[str, Collection[str] | None] | None = None
    """The storage classes for replicated volumes, which are images in Ceph. A key is the name of a
    class, and its value has the services that may use it, or None for all services."""


DEFAULT_CORE_SETTINGS = CoreSettings()
"""The settings of a scheduler that is started without any of these options."""
