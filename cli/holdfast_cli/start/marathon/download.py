"""Gets the JSON of an app, a group or a pod from a running Marathon."""

import os
import re

import click
import requests

from holdfast import http_session
from holdfast.inputs.limits import PACKAGE
from holdfast.inputs.text import text_of
from holdfast_cli.client.connection import access_for, open_session
from holdfast_cli.errors import Failure, NotAllowed, NotFound, Unknown, Unreachable

SECONDS = 30
_URL = re.compile(r"https?://[^@?#\s]+?/v2/(apps|groups|pods)(/[^@?#\s]*)?(\?[^@#\s]*)?")
_WITH_TASKS = {
    "apps": "?embed=apps.tasks",
    "groups": "?embed=group.groups&embed=group.apps&embed=group.pods&embed=group.apps.tasks",
}
_LOGIN = "Give --marathon-user, or on DC/OS set DCOS_URL and DCOS_ACS_TOKEN."
_FAILURES: dict[int, tuple[type[Failure], str]] = {
    401: (Unknown, _LOGIN),
    403: (NotAllowed, "Use a login that may read this app."),
    404: (NotFound, "Check the id, and whether it is an app, a group or a pod."),
}


def download(url: str, user: str | None, ca: str | None) -> str:
    """Return the answer. The scheduler's credentials are never sent. Raises Failure, InputError."""
    if not (found := _URL.fullmatch(url)):
        raise click.UsageError(
            "Marathon's URL must end in /v2/apps/ID, /v2/groups/ID or /v2/pods/ID, and have no"
            " password: give that with --marathon-user"
        )
    asked = url if found[3] else url + _WITH_TASKS.get(found[1], "")
    try:
        with open_session(url, access_for(url, None, user, ca, os.environ)) as session:
            answer = http_session.within(
                SECONDS,
                lambda: http_session.ask(session, "GET", asked, SECONDS, PACKAGE.characters),
            )
    except requests.exceptions.SSLError as error:
        remedy = "Name its certificate authority with --marathon-ca."
        raise Unreachable(f"No secure connection to {url}: {error}. {remedy}") from None
    except (requests.RequestException, ValueError) as error:
        raise Unreachable(f"Cannot read {url}: {error}. Check the URL, or import a file.") from None
    if answer.status != 200:
        failure, remedy = _FAILURES.get(answer.status, (Unreachable, "Check that it is Marathon."))
        raise failure(f"{url} answered with HTTP {answer.status}. {remedy}")
    return text_of(answer.body, url, PACKAGE)
