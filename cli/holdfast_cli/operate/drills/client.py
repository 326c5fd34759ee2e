"""Finds the service that `holdfast drill` is for, and asks it about its drills."""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import click
from click.core import ParameterSource

from holdfast_cli.client.connection import Connection, Query, Reply, access_for
from holdfast_cli.earlier_releases.schedulers import AnyRelease, require_drills
from holdfast_cli.errors import Failure, ManyServices, Refused, Unreachable
from holdfast_cli.start.run import playground_module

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


def drills_at(api: Connection) -> Drills:
    """Return the drills of the service at the URL, or of the only service of its scheduler.

    Without any URL, and no scheduler at the default address, that is the one of `holdfast run`.
    """
    try:
        return Drills(api)
    except Unreachable:
        source = click.get_current_context().find_root().get_parameter_source("url")
        own = _of_playground() if source is ParameterSource.DEFAULT else None
        if own is None:
            raise
    click.echo(f"No scheduler answers at {api.url}: using the playground's, {own.url}.", err=True)
    return Drills(own)


def _of_playground() -> Connection | None:
    from holdfast import local_clusters

    try:
        url: str | None = playground_module("scheduler").own_url()
    except Failure:  # its libraries are not installed, so there is none
        return None
    if url is None:
        return None
    token = local_clusters.variables(url, os.environ).get("HOLDFAST_TOKEN")
    return AnyRelease(url, access_for(url, token, None, None, os.environ))
