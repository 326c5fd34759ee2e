"""The leader of an endpoint, as the API, notifications and the log show it."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class RoleStatus:
    """`leader` gets the clients. `withheld` say that they lead, and get none. `elected` had the
    clients last. `since` is when the leader, or whether it is disputed, last changed. `silent` are
    the running instances that do not answer, each since when. `starting` said no when they were
    last asked, but were not ready then. `lapsed` are the silent instances that answered earlier."""

    leader: str | None
    withheld: tuple[str, ...] = ()
    elected: str | None = None
    since: float = field(default=0.0, compare=False)
    silent: Mapping[str, float] = field(default_factory=dict, compare=False)
    starting: frozenset[str] = frozenset()
    lapsed: frozenset[str] = field(default=frozenset(), compare=False)

    def alarm(self, endpoint: str) -> str:
        """Return what an operator must know of withheld claims; "" without any."""
        if not self.withheld:
            return ""
        names = ", ".join(self.withheld)
        if self.leader is not None:
            state = (
                f"several instances say that they lead: {self.leader} keeps the clients, because"
                f" no later election of {names} was seen"
            )
        elif len(self.withheld) > 1:
            state = f"several instances say that they lead: {names}. None gets the clients"
        else:
            last = f" after {self.elected}" if self.elected else ""
            state = (
                f"{names} says that it leads, but it is not known whether it was elected{last}."
                " No instance gets the clients"
            )
        return (
            f"endpoint {endpoint}: {state}. Find out which one has the latest data, and make the"
            f" others follow it, or type `holdfast endpoints {endpoint} --leader INSTANCE`"
        )
