"""Reads and scales an app through Marathon's API.

https://mesosphere.github.io/marathon/api-console/index.html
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
from holdfast.core.effects import Deed
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.survey import OldInstance, OldService
from holdfast.http_session import Login, Origin, ask, open_session, origin_of
from holdfast.mesos.access import Access
from holdfast.mesos.messages import Json
from holdfast.mesos.service_account import ServiceAccount
from holdfast.mesos.stream import connection_problem

APP_PATH = re.compile(r"(/[\w.-]+)*/v2/apps/+[a-z0-9][a-z0-9./-]*")
ANSWER_SECONDS = 10.0
MOST_BYTES = 16 << 20
ACTIVE = ("TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING")
BEHIND_ADMIN_ROUTER = ("", "/marathon", "/service/marathon")
"""Where DC/OS has its own Marathon. Other paths below /service lead to tasks."""
_TASK_OF_INSTANCE = re.compile(r"(\._app)?(\.\d+)?\Z")


class Marathon:
    """The app at that URL.

    The URL comes from a request, and can lead anywhere. So it gets a credential only if it is that
    of a Marathon in `configured`, or of the Marathon at the service account's login server.
    """

    def __init__(self, url: str, access: Access, configured: Collection[str] = ()) -> None:
        self._url = url.rstrip("/")
        self._base = self._url.partition("/v2/apps/")[0]
        self._login = _login(self._base, access, configured)
        self._session = open_session(access.verify, login=self._login)

    def close(self) -> None:
        self._session.close()

    def act(self, deed: Deed) -> None:
        """Raises NoAnswer."""
        for task_id in deed.kill:
            query = "scale=true&force=true" if self._is_growing() else "scale=true"
            self._ask("DELETE", f"{self._url}/tasks/{quote(task_id, safe='')}?{query}")
        if deed.scale is not None:  # unlike PUT, this creates no app
            self._ask("PATCH", f"{self._url}?force=true", {"instances": deed.scale})

    def read(self) -> OldService:
        """Raises NoAnswer, also if it is not certain that Marathon itself has answered."""
        info = self._ask("GET", f"{self._base}/v2/info")
        app = self._app()
        if info is None:
            raise NoAnswer(f"there is no Marathon at {self._url}")
        if app is None:
            gone = f"Marathon shows no app at {self._url}. Check the URL, and the right to read it"
            return OldService(OldScheduler.MARATHON, obstacles=(gone,))
        return read_app(app, info)

    def _app(self) -> Any:
        found = self._ask("GET", f"{self._url}?embed=app.tasks&embed=app.deployments")
        return None if found is None else found["app"]

    def _is_growing(self) -> bool:
        """Return whether a deployment is under way, and all instances are to run.

        After some were given back, that one waits for the adopted ones for ever. No other may be
        overruled: its lock keeps the repetition of a kill from stopping a second instance.
        """
        app = self._app() or {}
        return bool(app.get("deployments")) and app["instances"] >= len(app["tasks"])

    def _ask(self, method: str, url: str, body: Json | None = None) -> Any:
        """Return the answer; None for 404."""
        try:
            answer = ask(self._session, method, url, ANSWER_SECONDS, MOST_BYTES, json=body)
        except requests.RequestException as error:
            raise NoAnswer(f"Marathon does not answer: {connection_problem(error)}") from error
        if answer.status in (401, 403) and self._login is None:
            raise NoAnswer(
                f"Marathon requires a login (HTTP {answer.status}), and none was sent. Start the"
                f" scheduler with --marathon-url {self._base}, and with a service account or a"
                " login in its .netrc"
            )
        if answer.status in (401, 403):
            raise NoAnswer(
                f"Marathon refuses the scheduler (HTTP {answer.status}). Check the login in its"
                " .netrc, or let its service account read /v2/info, and read and update the app"
            )
        if answer.status == 409:
            raise NoAnswer("a deployment of Marathon locks the app")
        if answer.status >= 300 and answer.status != 404:
            raise NoAnswer(f"Marathon answers {method} with HTTP {answer.status}")
        return None if answer.status == 404 else json.loads(answer.body or "{}")


def _login(base: str, access: Access, configured: Collection[str]) -> Login | None:
    """Return the credential for the Marathon at `base`; None unless the operator has named it."""
    account, address = access.account, _address(base)
    if address in map(_address, configured):
        credential = _of_netrc(urlsplit(base).hostname or "") or account
        return Login(base, credential) if credential else None
    if isinstance(account, ServiceAccount):
        router = origin_of(account.login_endpoint)
        if address in ((router, path) for path in BEHIND_ADMIN_ROUTER):
            return Login(account.login_endpoint, account)
    return None


def _address(url: str) -> tuple[Origin | None, str]:
    return origin_of(url), urlsplit(url).path.rstrip("/")


def _of_netrc(host: str) -> HTTPBasicAuth | None:
    """Unlike `requests`, this ignores the entry `default`, which is for every host."""
    try:
        known = netrc.netrc(os.path.expanduser(os.environ.get("NETRC", "~/.netrc"))).hosts
    except (OSError, ValueError, netrc.NetrcParseError):
        return None
    return HTTPBasicAuth(known[host][0], known[host][2] or "") if host in known else None


def read_app(app: Json, info: Json) -> OldService:
    """Parse an app with its tasks, and `/v2/info`. Raises LookupError, TypeError or ValueError."""
    tasks = [task for task in app.get("tasks", ()) if task.get("localVolumes")]
    instances = (_instance(app, task, info) for task in tasks)
    return OldService(
        OldScheduler.MARATHON,
        info["frameworkId"],
        {each.name: each for each in instances},
        app["instances"],
        obstacles=tuple(_obstacles(app, tasks)),
    )


def _instance(app: Json, task: Json, info: Json) -> OldInstance:
    container = app.get("container", {})
    docker = container.get("docker", {})
    mapped = container.get("portMappings") or docker.get("portMappings") or ()
    ports = [each for each in mapped if "hostPort" in each] or app.get("portDefinitions", ())
    user = app.get("user") or info["marathon_config"].get("mesos_user") or ""
    return OldInstance(
        _TASK_OF_INSTANCE.sub("", task["id"]),
        task["slaveId"],
        frozenset(volume["persistenceId"] for volume in task["localVolumes"]),
        ports=tuple(zip((p.get("name", "") for p in ports), task.get("ports", ()), strict=False)),
        healthy=_is_healthy(app, task),
        user="" if container.get("type") == "DOCKER" else user,  # only Docker obeys an image's USER
        image=docker.get("image", ""),
        mounts={
            normpath(each["containerPath"]): normpath(each["hostPath"])
            for each in container.get("volumes", ())
            if isabs(each["containerPath"]) and not isabs(each.get("hostPath", "/"))
        },
        outside=frozenset(
            each["external"]["name"] if "external" in each else normpath(each["hostPath"])
            for each in container.get("volumes", ())
            if each.get("mode") != "RO" and ("external" in each or isabs(each.get("hostPath", "")))
        ),
        stopped=task["state"] not in ACTIVE,
    )


def _is_healthy(app: Json, task: Json) -> bool:
    """Return whether the newest results say that each health check passes.

    For a check that Mesos runs, Marathon keeps a result from each version of the app that the
    instance has run, and scaling makes a version. Its times are in UTC, and of the same length.
    """

    def age(result: Json) -> tuple[str, bool]:
        at = max(result.get("lastSuccess") or "", result.get("lastFailure") or "")
        return at, not result["alive"]

    checks = len(app.get("healthChecks", ()))
    results = sorted(task.get("healthCheckResults", ()), key=age, reverse=True)
    # A result does not name its check. With several checks, an old failure may be the last word.
    counted = results[:checks] if checks <= 1 else results
    return len(counted) >= checks and all(each["alive"] for each in counted)


def _obstacles(app: Json, tasks: Sequence[Json]) -> Iterator[str]:
    if not tasks:
        yield (
            f"{app['id']} has no persistent volumes, so nothing needs adopting. Add the service"
            " without --adopt (docs/install/marathon.md)"
        )
    if app.get("deployments"):
        yield f"a deployment of {app['id']} is under way. Wait for its end, or cancel it"
