"""Reads the file of `--notify`: who is told of what."""

import base64
import binascii
import re
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from urllib.parse import urlsplit

from holdfast.inputs.keys import Keys
from holdfast.inputs.limits import PASSWORD
from holdfast.inputs.problems import InputError, Problem, Report, Stopped
from holdfast.inputs.section import Section, open_section, open_settings
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.text import read_text
from holdfast.inputs.units import SECONDS
from holdfast.inputs.urls import ENCODE, has_cut_password
from holdfast.notify.mail import mail_doubts
from holdfast.notify.message import Kind

AFTER_SECONDS = 300
LEAST_SECRET = 24
MAKE_A_SECRET = "openssl rand -base64 32"
SECRET_PREFIX = "whsec_"

OPSGENIE = "https://api.opsgenie.com/v2/alerts"
JIRA = "https://api.atlassian.com/jsm/ops/integration/v2/alerts"

PROBLEMS = frozenset({Kind.FAILURE, Kind.ACTION_REQUIRED})
"""What a route is told of that names no events."""


class Target(StrEnum):
    """How a route is reached."""

    WEBHOOK = "webhook"
    OPSGENIE = "opsgenie"
    APPRISE = "apprise"


WEB_URL = "expected a URL that begins with https:// or http://, with a valid host and port"
NO_CHAT = (
    "`webhook` sends CloudEvents as application/cloudevents+json; for a chat or pager use"
    " `apprise`, and for plain JSON its jsons://"
)
_CHAT = re.compile(
    r"https://(hooks\.slack\.com/services|discord(app)?\.com|chat\.googleapis\.com"
    r"|[\w-]+\.webhook\.office\.com|api\.telegram\.org)/"
)

FILE = Keys(("after", "routes"))
ROUTE = Keys(
    (
        *("events", "services"),
        *(key for target in Target for key in (target.value, f"{target}-file")),
        *("secret", "secret-file", "opsgenie-url"),
    )
)
PLACES = {"at the top of the file": FILE, "in a route": ROUTE}


class BadRoutes(Exception):
    """The file cannot be used. `problems` are all that is wrong with it."""

    def __init__(self, problems: Collection[Problem]) -> None:
        self.problems = tuple(problems)
        listed = "".join(f"\n  {problem}" for problem in self.problems)
        super().__init__(f"the file of --notify cannot be used; nothing was changed:{listed}")


class CannotSend(Exception):
    """Apprise is not there, or cannot do what a route says."""


@dataclass(frozen=True, slots=True)
class Route:
    """Who is told of what. `address` is a URL or key and may hold credentials, `secret` signs.

    Without `services` it is told of all. `line` is that of its address.
    """

    name: str
    target: Target
    address: str = field(repr=False)
    secret: bytes | None = field(default=None, repr=False)
    events: frozenset[Kind] = PROBLEMS
    services: frozenset[str] = frozenset()
    opsgenie_url: str = OPSGENIE
    line: int = field(default=0, compare=False)

    def concerns(self, service: str) -> bool:
        """Return whether it is told of that service; what is of none concerns everybody."""
        return not self.services or not service or service in self.services


@dataclass(frozen=True, slots=True)
class Routes:
    """The whole file. What fails for less than `after` seconds is told to nobody.

    `files` are those with credentials that it names. `doubts` are the warnings of its reader.
    """

    routes: tuple[Route, ...]
    after: float = AFTER_SECONDS
    files: tuple[Path, ...] = ()
    doubts: tuple[Problem, ...] = ()

    def tells_failures(self, service: str) -> bool:
        """Return whether a route gets the failures of that service."""
        return any(Kind.FAILURE in each.events and each.concerns(service) for each in self.routes)

    def warnings(self) -> list[str]:
        """Return the doubts, and a text for each route whose receiver is shut down."""
        return [str(each) for each in self.doubts] + [
            f"Route {route.name} sends to Opsgenie, whose API works only until 5 April 2027. Move"
            f" to Jira Service Management, and set `opsgenie-url: {JIRA}`."
            for route in self.routes
            if route.target is Target.OPSGENIE
            and (urlsplit(route.opsgenie_url).hostname or "").endswith(".opsgenie.com")
        ]


def read_routes(path: Path) -> Routes:
    """Return what the file says. Raises BadRoutes with everything that is wrong."""
    report = Report(str(path), PLACES, has_secrets=True)
    found = None
    with suppress(Stopped):  # the report says why
        found = _routes(path, report)
    if found is None or report.errors:
        raise BadRoutes(sorted([*report.warnings, *report.errors]))
    return found


def _routes(path: Path, report: Report) -> Routes:
    top = open_settings(path, FILE, report)
    files: list[Path] = []
    routes = []
    for entry in top.named("routes", what="route", required=True):
        section = open_section(entry, ROUTE, report)
        if section is not None:
            routes.append(_route(entry.name, section, path.parent, files))
    after = top.whole("after", AFTER_SECONDS, least=1, unit=SECONDS)
    return Routes(tuple(routes), after, tuple(files), tuple(report.warnings))


def _route(name: str, section: Section, folder: Path, files: list[Path]) -> Route:
    given = [
        target for target in Target if section.has(target) or section.has(f"{target.value}-file")
    ]
    if len(given) != 1:
        found = " and ".join(given) or "none"
        section.error("", f"expected one of {', '.join(Target)}, found {found}")
        return Route(name, Target.WEBHOOK, "")
    (target,) = given
    address = _credential(section, target, folder, files)
    is_cut, at = has_cut_password(address), _key(section, target)
    if target is Target.WEBHOOK and address and not _is_web_url(address):
        section.error(at, ENCODE if is_cut else WEB_URL)
    elif is_cut:
        section.remark(at, ENCODE)
    elif target is Target.WEBHOOK and _CHAT.match(address):
        section.remark(at, f"is the address of a chat, which has its own format: {NO_CHAT}")
    for doubt in mail_doubts(address):
        section.remark(at, doubt)
    opsgenie_url = section.words("opsgenie-url", OPSGENIE)
    if not _is_web_url(opsgenie_url):
        section.error("opsgenie-url", WEB_URL)
    secret = None
    if section.has("secret") or section.has("secret-file"):
        key = _key(section, "secret")
        secret = _secret(section, key, _credential(section, "secret", folder, files))
        if target is not Target.WEBHOOK:
            section.error(key, "is for a webhook alone, whose messages it signs")
    events = _events(section)
    if target is Target.OPSGENIE and Kind.COMMAND in events:
        section.error("events", f"{target} takes alerts, which `{Kind.COMMAND}` is none of")
    services = frozenset(text for _, _, text in section.texts("services"))
    line = section.node.lines[at]
    return Route(name, target, address, secret, events or PROBLEMS, services, opsgenie_url, line)


def _events(section: Section) -> frozenset[Kind]:
    events = set()
    for line, path, text in section.texts("events"):
        if text in list(Kind):
            events.add(Kind(text))
        else:
            found = f"{text!r}{did_you_mean(text, [kind.value for kind in Kind])}"
            section.report.error(line, path, f"expected one of {', '.join(Kind)}, found {found}")
    return frozenset(events)


def _key(section: Section, name: str) -> str:
    return name if section.has(name) else f"{name}-file"


def _credential(section: Section, name: str, folder: Path, files: list[Path]) -> str:
    """Return a value that may be secret, written there or in a file. No message shows it."""
    from_file = f"{name}-file"
    if section.has(name) and section.has(from_file):
        section.error(from_file, f"`{name}` is given, too; expected one of them")
        return ""
    if section.has(name):
        return section.words(name).strip()
    file = folder / section.words(from_file)
    try:
        text = read_text(file, PASSWORD).strip()
    except InputError as error:
        section.error(from_file, f"expected a text file; {error}")
        return ""
    files.append(file)
    if not text or len(text.splitlines()) > 1:
        section.error(from_file, f"expected one line in {file}, found {len(text.splitlines())}")
    return text


def _is_web_url(text: str) -> bool:
    try:
        parts = urlsplit(text)
        return parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False


def _secret(section: Section, key: str, text: str) -> bytes | None:
    """Return the key that signs, in the form of Standard Webhooks."""
    try:
        secret = base64.b64decode(text.removeprefix(SECRET_PREFIX), validate=True)
    except binascii.Error, ValueError:
        secret = b""
    if text and len(secret) < LEAST_SECRET:
        section.error(
            key,
            f"expected at least {LEAST_SECRET} bytes in base64; make them with `{MAKE_A_SECRET}`",
        )
    return secret or None
