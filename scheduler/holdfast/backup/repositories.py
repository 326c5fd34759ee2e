"""Reads the file of `--backup-repositories`: where backups go, and with which credentials."""

import hashlib
import json
import shutil
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from holdfast.backup.agent.restic_urls import URL
from holdfast.backup.urls import plain_url, why_refused
from holdfast.core.repository.work import PASSWORD
from holdfast.secrets.delivery import RepositoryAccess
from holdfast.service.document import Null, parse
from holdfast.service.env_file import EnvFileError, read_env_file
from holdfast.service.hosted import index_folder
from holdfast.service.problems import Report, Stopped
from holdfast.service.section import Entry, Keys, Section, open_section
from holdfast_executor.contract.masking import Mask

FILE = Keys(("repositories", "records"))
REPOSITORY = Keys(("url", "env-file", "services"))
ANY_SERVICE = "*"


class BadRepositories(Exception):
    """The file cannot be used; the text has all that is wrong with it."""


@dataclass(slots=True)
class Repository:
    """`environment` is what restic needs to work on it, and holds its credentials. `services` of a
    framework of many may use it; a single service may use all repositories. `env_file` is
    where the credentials are from.
    """

    name: str
    environment: Mapping[str, str] = field(repr=False)
    services: frozenset[str] = frozenset()
    env_file: Path | None = None

    @property
    def path(self) -> Path | None:
        """Its folder; None for other storage."""
        url = self.environment[URL]
        return Path(url) if url.startswith("/") else None

    def reload(self) -> str:
        """Read the env-file again. Return why it cannot be used; then the credentials stay."""
        if self.env_file is None:
            return ""
        try:
            told = _credentials(self.env_file)
        except EnvFileError as error:
            return str(error)
        self.environment = {**told, URL: self.environment[URL]}
        return ""

    def masked(self, text: str) -> str:
        """Return a message of restic without the credentials."""
        mask = Mask()
        mask.add_repository(self.environment)
        return mask.message(text)


@dataclass(frozen=True, slots=True)
class Repositories:
    """All repositories, and the program that works on them. `records` names the one for the
    scheduler's own records; "" if they are not copied.
    """

    repositories: tuple[Repository, ...]
    restic: Path
    restic_sha256: str
    records: str = ""

    @property
    def artifact(self) -> str:
        """The name under which agents fetch restic, which tells its content."""
        return f"restic-{self.restic_sha256}"

    def named(self, name: str) -> Repository:
        """Return one of them. Raises KeyError."""
        return {each.name: each for each in self.repositories}[name]

    def for_agents(self, artifacts: str, many: str = "") -> Mapping[str, RepositoryAccess]:
        """Return what the program on agents is told of each, by name; `artifacts` is the URL of the
        folder where it finds restic. `many` is the name of a framework of many services. Its
        index vouches for the password with which a new service begins."""
        witnesses = (index_folder(many),) if many else ()
        return _ForAgents(self, artifacts, self.allowed(bool(many)), witnesses)

    def allowed(self, many: bool) -> dict[str, frozenset[str] | None]:
        """Return which services may use each, by name; None for all."""
        return {
            each.name: None if not many or ANY_SERVICE in each.services else each.services
            for each in self.repositories
        }


@dataclass(frozen=True, slots=True)
class _ForAgents(Mapping[str, RepositoryAccess]):
    """Has the credentials as the env-files were last read."""

    known: Repositories
    artifacts: str
    allowed: Mapping[str, frozenset[str] | None]
    witnesses: tuple[str, ...]

    def __getitem__(self, name: str) -> RepositoryAccess:
        environment = self.known.named(name).environment
        told = {
            "environment": dict(environment),
            "restic_url": f"{self.artifacts}/{self.known.artifact}",
            "restic_sha256": self.known.restic_sha256,
            "witnesses": self.witnesses,
        }
        return RepositoryAccess(json.dumps(told).encode(), self.allowed[name], environment)

    def __iter__(self) -> Iterator[str]:
        return iter(self.allowed)

    def __len__(self) -> int:
        return len(self.allowed)


NONE = Repositories((), Path(), "")
"""Those of a scheduler without `--backup-repositories`."""


def read_repositories(path: Path) -> Repositories:
    """Return what the file says. Raises BadRepositories."""
    report = Report(str(path))
    found: list[Repository] = []
    records = ""
    with suppress(Stopped):  # the report says why
        found, records = _read(path, report)
    if report.errors:
        listed = "".join(f"\n  {problem}" for problem in sorted(report.errors))
        raise BadRepositories(f"the file of --backup-repositories cannot be used:{listed}")
    restic = shutil.which("restic")
    if restic is None:
        raise BadRepositories(
            "--backup-repositories needs the program restic, which is not in the PATH of the"
            " scheduler. Agents get it from there; they need not have it"
        )
    digest = hashlib.sha256(Path(restic).read_bytes()).hexdigest()
    return Repositories(tuple(found), Path(restic), digest, records)


def _read(path: Path, report: Report) -> tuple[list[Repository], str]:
    try:
        text = path.read_text()
    except (OSError, UnicodeDecodeError) as error:
        report.stop(0, "", f"cannot be read: {error}")
    root = parse(text, range(1, text.count("\n") + 2), report)
    if root is None or isinstance(root, Null):
        report.stop(0, "", "expected `repositories`")
    top = open_section(Entry("", root, root.line, ""), FILE, report)
    if top is None:
        return [], ""
    entries = top.named("repositories", what="repository", required=True)
    sections = [(each.name, open_section(each, REPOSITORY, report)) for each in entries]
    found = [
        _repository(name, section, path.parent) for name, section in sections if section is not None
    ]
    records = top.choice("records", [each.name for each in entries]) if top.has("records") else ""
    return found, records


def _repository(name: str, section: Section, folder: Path) -> Repository:
    url = section.words("url")
    environment: dict[str, str] = {}
    env_file = folder.absolute() / section.words("env-file")
    try:
        environment = _credentials(env_file)
    except EnvFileError as error:
        section.error("env-file", str(error))
    if url and (why := why_refused(url, environment)):
        section.error("url", why)
    services = frozenset(text for _, _, text in section.texts("services"))
    return Repository(name, {**environment, URL: plain_url(url)}, services, env_file)


def _credentials(env_file: Path) -> dict[str, str]:
    """Return the variables of the file. Raises EnvFileError."""
    found = read_env_file(env_file)
    if not found.get(PASSWORD):
        raise EnvFileError(
            f"{env_file} has no {PASSWORD}, which backups are encrypted with. Keep a copy of it:"
            " nobody can read a backup without it"
        )
    return found
