"""Reads the file of `--backup-repositories`: where backups go, and with which credentials."""

import hashlib
import json
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from holdfast.agent.backup import download
from holdfast.agent.backup.restic_urls import URL
from holdfast.agent.backup.rules.work import PASSWORD, why_password_unused
from holdfast.backup.urls import plain_url, why_refused
from holdfast.inputs.env_file import read_env_file
from holdfast.inputs.keys import Keys
from holdfast.inputs.problems import InputError, Problem, Report, Stopped
from holdfast.inputs.section import Section, open_section, open_settings
from holdfast.inputs.spelling import closest
from holdfast.inputs.urls import ENCODE, has_cut_password, with_encoded_password
from holdfast.secrets.delivery import RepositoryAccess
from holdfast.service.hosted import index_folder
from holdfast.service.service_name import ANY_SERVICE, permitted_services
from holdfast_executor.contract.masking import Mask

FILE = Keys(("repositories", "records"))
REPOSITORY = Keys(("url", "env-file", "services"))
PLACES = {"at the top of the file": FILE, "in a repository": REPOSITORY}
MOST_DOUBTS = 3


class BadRepositories(Exception):
    """The file cannot be used; the text has all that is wrong with it."""


@dataclass(slots=True)
class Repository:
    """`environment` is what restic needs to work on it, and holds its credentials. `services` of a
    framework of many may use it; a single service may use all repositories. `env_file` is
    where the credentials are from, and `doubts` are the warnings about it.
    """

    name: str
    environment: Mapping[str, str] = field(repr=False)
    services: frozenset[str] = frozenset()
    env_file: Path | None = None
    doubts: tuple[Problem, ...] = ()

    @property
    def path(self) -> Path | None:
        """Its folder; None for other storage."""
        url = self.environment[URL]
        return Path(url) if url.startswith("/") else None

    def reload(self) -> str:
        """Read the env-file again. Return why it cannot be used; then the credentials stay."""
        if self.env_file is None or _is_pipe(self.env_file):
            return ""
        try:
            told, self.doubts = _credentials(self.env_file, regular=True)
        except InputError as error:
            return str(error)
        self.environment = {**told, URL: self.environment[URL]}
        return ""

    @property
    def doubt(self) -> str:
        """What may be wrong with the env-file although it is used; "" if nothing."""
        said = (why_password_unused(self.environment), *map(str, self.doubts[:MOST_DOUBTS]))
        return ". ".join(filter(None, said))

    def masked(self, text: str) -> str:
        """Return a message of restic without the credentials."""
        mask = Mask()
        mask.add_repository(self.environment)
        return mask.message(text)


@dataclass(frozen=True, slots=True)
class Repositories:
    """All repositories, and the program that works on them. `records` names the one for the
    scheduler's own records; "" if they are not copied. `warnings` are about all files at the start.
    """

    repositories: tuple[Repository, ...]
    restic: Path
    restic_sha256: str
    records: str = ""
    warnings: tuple[Problem, ...] = ()

    @property
    def artifact(self) -> str:
        """The name under which agents fetch restic, which tells its content."""
        return download.artifact(download.RESTIC, self.restic_sha256)

    def named(self, name: str) -> Repository:
        """Return one of them. Raises KeyError."""
        return {each.name: each for each in self.repositories}[name]

    def for_agents(self, artifacts: str, many: str = "") -> Mapping[str, RepositoryAccess]:
        """Return what the program on agents is told of each, by name; `artifacts` is the URL of the
        folder with it and restic. `many` is the name of a framework of many services. Its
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
            "artifacts": self.artifacts,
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


def read_repositories(path: Path, own_restic: Path | None = None) -> Repositories:
    """Return what the file says. `own_restic` wins over that in PATH. Raises BadRepositories."""
    report = Report(str(path), PLACES, has_secrets=True)
    found: list[Repository] = []
    records = ""
    with suppress(Stopped):  # the report says why
        found, records = _read(path, report)
    if report.errors:
        listed = "".join(f"\n  {problem}" for problem in sorted(report.warnings + report.errors))
        raise BadRepositories(f"the file of --backup-repositories cannot be used:{listed}")
    restic = own_restic or shutil.which("restic")
    if restic is None:
        raise BadRepositories(
            "--backup-repositories needs the program restic, which is not in the PATH of the"
            " scheduler. Install it there, or use --runtimes. Agents get it from the scheduler"
        )
    digest = hashlib.sha256(Path(restic).read_bytes()).hexdigest()
    warnings = (*report.warnings, *(doubt for each in found for doubt in each.doubts))
    return Repositories(tuple(found), Path(restic), digest, records, warnings)


def _read(path: Path, report: Report) -> tuple[list[Repository], str]:
    top = open_settings(path, FILE, report)
    entries = top.named("repositories", what="repository", required=True)
    sections = [(each.name, open_section(each, REPOSITORY, report)) for each in entries]
    found = [
        _repository(name, section, path.parent) for name, section in sections if section is not None
    ]
    records = top.choice("records", [each.name for each in entries]) if top.has("records") else ""
    return found, records


def _repository(name: str, section: Section, folder: Path) -> Repository:
    url = with_encoded_password(section.words("url"))
    if has_cut_password(url):
        section.remark("url", ENCODE)
    environment: dict[str, str] = {}
    doubts: tuple[Problem, ...] = ()
    env_file = folder.absolute() / section.words("env-file")
    try:
        if section.has("env-file"):
            environment, doubts = _credentials(env_file)
    except InputError as error:
        section.error("env-file", str(error))
    if url and (why := why_refused(url, environment)):
        section.error("url", why)
    services = permitted_services(section, "services")
    return Repository(name, {**environment, URL: plain_url(url)}, services, env_file, doubts)


def _is_pipe(env_file: Path) -> bool:
    """A pipe can be read only once."""
    return os.path.exists(env_file) and env_file.is_fifo()


def _credentials(
    env_file: Path, *, regular: bool = False
) -> tuple[dict[str, str], tuple[Problem, ...]]:
    """Return the variables of the file, and the warnings about it. Raises InputError."""
    doubts: list[Problem] = []
    found = read_env_file(env_file, doubts.append, regular=regular)
    for name in (name for name, value in found.items() if "\0" in value):
        raise InputError(str(env_file), 0, f"{name} has a zero byte; type its line again")
    if not found.get(PASSWORD):
        near = closest(PASSWORD, found.keys() - {PASSWORD}, 0.8)
        raise InputError(
            str(env_file),
            0,
            f"has no {PASSWORD}{f' (only {near})' if near else ''}, which backups are encrypted"
            " with. Keep a copy of it: nobody can read a backup without it",
        )
    return found, tuple(doubts)
