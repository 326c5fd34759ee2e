"""Finds the service that `holdfast drill` is for, and asks it about its drills."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from holdfast_cli.client.connection import Connection, Query, Reply
from holdfast_cli.earlier_releases.schedulers import require_drills
from holdfast_cli.errors import ManyServices, Refused

Body = Mapping[str, Any]

UNCHANGED = 208
HOW_TO_ENABLE = (
    "To enable them, add `drills` to its svc.yml; a ready-made service has the setting DRILLS:"
    " `holdfast update start NAME -o DRILLS=true`. No task restarts."
)


@dataclass(frozen=True)
class Choice:
    """The options that change what a drill hits, and for how long."""

    instance: str | None = None
    seconds: int | None = None
    only_copy: tuple[str, ...] = ()

    def query(self, takes: list[str] | None = None) -> Query:
        """Return the parameters; with `takes`, without those that are not among them."""
        given = {"instance": self.instance, "for": self.seconds}
        used = [key for key in given if given[key] is not None and (takes is None or key in takes)]
        return {**{key: str(given[key]) for key in used}, "only_copy": self.only_copy}


class Drills:
    """The drills of one service. `listed` is what its scheduler said at first."""

    def __init__(self, api: Connection) -> None:
        try:
            self.listed = _listed(api)
        except ManyServices as many:
            if len(many.services) != 1:
                raise
            api = api.of_service(many.services[0])
            self.listed = _listed(api)
        self.api = api
        self.service: str = self.listed.data["service"]

    def require_enabled(self) -> None:
        if not self.listed.data["enabled"]:
            raise Refused(f"Drills are off for {self.service}. {HOW_TO_ENABLE}")

    def check(self, name: str, query: Query) -> Reply:
        return self.api.get("drills", name, "check", query=query)

    def runs(self) -> list[Body]:
        found: list[Body] = self.api.get("drills", "runs").data["runs"]
        return found

    def run(self, id_: str) -> Body:
        found: Body = self.api.get("drills", "runs", id_).data
        return found

    def stop(self, id_: str | None = None) -> Reply:
        query = {"id": id_} if id_ else None
        return self.api.post("drills", "stop", query=query, good=(200, UNCHANGED))


def _listed(api: Connection) -> Reply:
    reply = api.get("drills", query={"builtin": "true"})
    if not isinstance(reply.data, dict) or "enabled" not in reply.data:
        require_drills(api)  # it has answered with the service's own endpoint `drills`
    return reply
