"""Reads and scales an app through Marathon's API, for an adoption.

In an adoption, Holdfast takes over the instances of an app in place, with their persistent volumes.
Marathon lets an instance go if its task is killed with `scale=true`: the app's count falls by one,
and Marathon does not restart the task. To give instances back, Holdfast raises the count again.

The API is described at https://mesosphere.github.io/marathon/api-console/index.html
"""

import json
import netrc
import os
import re
from collections.abc import Collection, Iterator, Sequence
from posixpath import isabs, normpath
from typing import Any
from urllib.parse import quote, urlsplit

import requests
from requests.auth import HTTPBasicAuth

from holdfast.adoption.errors import NoAnswer
from holdfast.core.effects import OldSchedulerAction
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance, OldService
from holdfast.http_session import Login, Origin, ask, open_session, origin_of
from holdfast.mesos.access import Access
from holdfast.mesos.messages import Json
from holdfast.mesos.service_account import ServiceAccount
from holdfast.mesos.stream import connection_problem

APP_PATH = re.compile(r"(/[\w.-]+)*/v2/apps/+[a-z0-9][a-z0-9./-]*")
"""The path in an app's URL, after any prefix that a proxy adds."""

TIMEOUT_SECONDS = 10.0
"""The time limit of each request."""

MAX_RESPONSE_BYTES = 16 << 20
"""The size limit of each response."""

ACTIVE_STATES = ("TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING")
"""In any other state, Marathon only keeps the instance's reservation."""

ADMIN_ROUTER_PATHS = ("", "/marathon", "/service/marathon")
"""The paths of DC/OS's own Marathon behind Admin Router. Other paths in /service lead to tasks."""

_TASK_ID_SUFFIX = re.compile(r"(\._app)?(\.\d+)?\Z")
"""What Marathon appends to the id of an instance to make the id of its task."""


class Marathon:
    """A client for the one Marathon app at `url`.

    The URL comes from an API request, so it can name any server. A credential is therefore sent
    only to a Marathon that the operator has `configured` with `--marathon-url`, or to the Marathon
    at the login server of the scheduler's DC/OS service account.
    """

    def __init__(self, url: str, access: Access, configured: Collection[str] = ()) -> None:
        self._app_url = url.rstrip("/")
        self._marathon_url = self._app_url.partition("/v2/apps/")[0]
        self._login = _login(self._marathon_url, access, configured)
        """The credential that is sent with each request, if any."""
        self._session = open_session(access.verify, login=self._login)

    def close(self) -> None:
        """Close the connections to Marathon."""
        self._session.close()

    def act(self, action: OldSchedulerAction) -> None:
        """Kill the action's tasks for good, then scale the app if it says so. Raises NoAnswer."""
        for task_id in action.kill:
            query = "scale=true&force=true" if self._is_scaling_up() else "scale=true"
            self._request("DELETE", f"{self._app_url}/tasks/{quote(task_id, safe='')}?{query}")
        if action.scale is not None:
            # Unlike PUT, PATCH does not create an app that was deleted.
            self._request("PATCH", f"{self._app_url}?force=true", {"instances": action.scale})

    def read(self) -> OldService:
        """Return the app with its instances. A missing app has no instances, and an obstacle.

        Raises NoAnswer, also if `/v2/info` is missing: then a 404 may come from another server,
        and does not prove that the app was deleted.
        """
        info = self._request("GET", f"{self._marathon_url}/v2/info")
        app = self._get_app()
        if info is None:
            raise NoAnswer(f"there is no Marathon at {self._app_url}")
        if app is None:
            not_found = (
                f"Marathon shows no app at {self._app_url}. Check the URL, and the right to read it"
            )
            return OldService(OldScheduler.MARATHON, obstacles=(not_found,))
        return read_app(app, info)

    def _get_app(self) -> Any:
        """Return the app's JSON with its tasks and deployments, or None if there is no such app."""
        body = self._request("GET", f"{self._app_url}?embed=app.tasks&embed=app.deployments")
        return None if body is None else body["app"]

    def _is_scaling_up(self) -> bool:
        """Return whether a deployment is under way that does not remove any instance.

        Only such a deployment may be overridden with `force`. It remains after Holdfast has given
        some instances back, because it waits for ever for those that are still adopted.
        A deployment that scales down must keep its lock on the app. That lock keeps a repeated
        kill from stopping a second instance.
        """
        app = self._get_app() or {}
        return bool(app.get("deployments")) and app["instances"] >= len(app["tasks"])

    def _request(self, method: str, url: str, body: Json | None = None) -> Any:
        """Send a request and return the response's JSON, or None for 404. Raises NoAnswer."""
        try:
            response = ask(
                self._session, method, url, TIMEOUT_SECONDS, MAX_RESPONSE_BYTES, json=body
            )
        except requests.RequestException as error:
            raise NoAnswer(f"Marathon does not answer: {connection_problem(error)}") from error
        if response.status in (401, 403) and self._login is None:
            raise NoAnswer(
                f"Marathon requires a login (HTTP {response.status}), and none was sent. Start the"
                f" scheduler with --marathon-url {self._marathon_url}, and with a service account"
                " or a login in its .netrc"
            )
        if response.status in (401, 403):
            raise NoAnswer(
                f"Marathon refuses the scheduler (HTTP {response.status}). Check the login in its"
                " .netrc, or let its service account read /v2/info, and read and update the app"
            )
        if response.status == 409:
            raise NoAnswer("a deployment of Marathon locks the app")
        if response.status >= 300 and response.status != 404:
            raise NoAnswer(f"Marathon answers {method} with HTTP {response.status}")
        return None if response.status == 404 else json.loads(response.body or "{}")


def _login(marathon_url: str, access: Access, configured: Collection[str]) -> Login | None:
    """Return the credential for that Marathon, or None if the URL is not trusted or has none."""
    account = access.account
    address = _origin_and_path(marathon_url)
    if address in map(_origin_and_path, configured):
        credential = _netrc_login(urlsplit(marathon_url).hostname or "") or account
        return Login(marathon_url, credential) if credential else None
    if isinstance(account, ServiceAccount):
        admin_router = origin_of(account.login_endpoint)
        if address in [(admin_router, path) for path in ADMIN_ROUTER_PATHS]:
            return Login(account.login_endpoint, account)
    return None


def _origin_and_path(url: str) -> tuple[Origin | None, str]:
    """Return the parts by which two URLs of Marathon are compared."""
    return origin_of(url), urlsplit(url).path.rstrip("/")


def _netrc_login(host: str) -> HTTPBasicAuth | None:
    """Return the host's login from .netrc, or None if there is none or the file is unreadable.

    Unlike `requests`, this ignores the entry `default`, which would be sent to every host.
    """
    try:
        entries = netrc.netrc(os.path.expanduser(os.environ.get("NETRC", "~/.netrc"))).hosts
    except OSError, ValueError, netrc.NetrcParseError:
        return None
    if host not in entries:
        return None
    user, _account, password = entries[host]
    return HTTPBasicAuth(user, password or "")


def read_app(app: Json, info: Json) -> OldService:
    """Parse an app with its tasks. Only tasks with persistent volumes become instances.

    `info` is Marathon's `/v2/info`. Raises LookupError, TypeError or ValueError.
    """
    tasks = [task for task in app.get("tasks", ()) if task.get("localVolumes")]
    instances = [_parse_instance(app, task, info) for task in tasks]
    return OldService(
        OldScheduler.MARATHON,
        info["frameworkId"],
        {instance.name: instance for instance in instances},
        app["instances"],
        obstacles=tuple(_obstacles(app, tasks)),
    )


def _parse_instance(app: Json, task: Json, info: Json) -> OldInstance:
    """Parse the instance that has this task."""
    container = app.get("container", {})
    volumes = container.get("volumes", ())
    user = app.get("user") or info["marathon_config"].get("mesos_user") or ""
    if container.get("type") == "DOCKER":
        user = ""  # the Docker containerizer runs the image's USER, which Marathon does not know
    return OldInstance(
        _TASK_ID_SUFFIX.sub("", task["id"]),
        task["slaveId"],
        frozenset(volume["persistenceId"] for volume in task["localVolumes"]),
        ports=_named_ports(app, task),
        healthy=_is_healthy(app, task),
        user=user,
        image=container.get("docker", {}).get("image", ""),
        mounts=_sandbox_mounts(volumes),
        outside=frozenset(_writable_volumes_outside_sandbox(volumes)),
        stopped=task["state"] not in ACTIVE_STATES,
    )


def _named_ports(app: Json, task: Json) -> tuple[tuple[str, int], ...]:
    """Return the name and number of each host port. The task has only the numbers, in order."""
    container = app.get("container", {})
    docker = container.get("docker", {})
    mappings = container.get("portMappings") or docker.get("portMappings") or ()
    definitions = [mapping for mapping in mappings if "hostPort" in mapping]
    if not definitions:
        definitions = app.get("portDefinitions", ())
    names = (definition.get("name", "") for definition in definitions)
    return tuple(zip(names, task.get("ports", ()), strict=False))


def _sandbox_mounts(volumes: Sequence[Json]) -> dict[str, str]:
    """Return the paths of the sandbox that are mounted into the image, by their mount points.

    This is how Marathon shows a persistent volume at an absolute path: a second volume has the
    first one's relative path as its `hostPath`.
    """
    return {
        normpath(volume["containerPath"]): normpath(volume["hostPath"])
        for volume in volumes
        if isabs(volume["containerPath"]) and not isabs(volume.get("hostPath", "/"))
    }


def _writable_volumes_outside_sandbox(volumes: Sequence[Json]) -> Iterator[str]:
    """Yield the names of external volumes, and the host paths, to which the app can write."""
    for volume in volumes:
        if volume.get("mode") == "RO":
            continue
        if "external" in volume:
            yield volume["external"]["name"]
        elif isabs(volume.get("hostPath", "")):
            yield normpath(volume["hostPath"])


def _is_healthy(app: Json, task: Json) -> bool:
    """Return whether the task passes each health check of the app.

    For a check that Mesos runs, Marathon keeps one result from each version of the app that the
    instance has run, and scaling makes a new version. So there can be more results than checks.
    """

    def recency(result: Json) -> tuple[str, bool]:
        # The times are in UTC and of equal length, so they sort as text. A failure wins a tie.
        time = max(result.get("lastSuccess") or "", result.get("lastFailure") or "")
        return time, not result["alive"]

    check_count = len(app.get("healthChecks", ()))
    results = sorted(task.get("healthCheckResults", ()), key=recency, reverse=True)
    # A result does not name its check. With one check, the newest result counts. With several, an
    # old failure may still be the newest result of its check, so all results count.
    if check_count <= 1:
        results = results[:check_count]
    return len(results) >= check_count and all(result["alive"] for result in results)


def _obstacles(app: Json, tasks: Sequence[Json]) -> Iterator[str]:
    """Yield the reasons against beginning an adoption. `tasks` are those with volumes."""
    if not tasks:
        yield (
            f"{app['id']} has no persistent volumes, so nothing needs adopting. Add the service"
            " without --adopt (docs/install/marathon.md)"
        )
    if app.get("deployments"):
        yield f"a deployment of {app['id']} is under way. Wait for its end, or cancel it"
