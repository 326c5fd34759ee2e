"""Describes the leader of an endpoint for the API, for notifications and for the log.

An endpoint with a `role` in svc.yml points at the *leader* of a service, for example the primary of
a database. The scheduler asks each instance once a second whether it leads. An instance that says
yes gets the clients only if there is a sign that the service has elected it: it might be a former
leader with old data. Without such a sign its claim is *withheld*, and an operator must decide.

`leaders.py` builds the status.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class RoleStatus:
    """The published state of one endpoint. Instances are given by name.

    Times are seconds since the epoch. A change of a field with `compare=False` does not count as a
    change of the status.
    """

    leader: str | None
    """The instance that gets the clients; None if no instance does."""
    withheld: tuple[str, ...] = ()
    """The instances that say that they lead, but do not get the clients."""
    elected: str | None = None
    """The instance that had the clients last, even if it has lost them since."""
    since: float = field(default=0.0, compare=False)
    """When the leader last changed, or when a period with withheld claims began or ended."""
    silent: Mapping[str, float] = field(default_factory=dict, compare=False)
    """The running instances that do not answer, each with the time since when."""
    starting: frozenset[str] = frozenset()
    """The instances that said no when they were last asked, but were not ready at that time."""
    stopped_answering: frozenset[str] = field(default=frozenset(), compare=False)
    """The `silent` instances whose running task has answered earlier."""

    def withheld_warning(self, endpoint: str) -> str:
        """Return the warning for the operator about withheld claims; "" if there are none."""
        if not self.withheld:
            return ""
        names = ", ".join(self.withheld)
        if self.leader is not None:
            situation = (
                f"several instances say that they lead: {self.leader} keeps the clients, because"
                f" no later election of {names} was seen"
            )
        elif len(self.withheld) > 1:
            situation = f"several instances say that they lead: {names}. None gets the clients"
        else:
            after_last_leader = f" after {self.elected}" if self.elected else ""
            situation = (
                f"{names} says that it leads, but it is not known whether it was"
                f" elected{after_last_leader}. No instance gets the clients"
            )
        return (
            f"endpoint {endpoint}: {situation}. Find out which one has the latest data, and make"
            f" the others follow it, or type `holdfast endpoints {endpoint} --leader INSTANCE`"
        )
