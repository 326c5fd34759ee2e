"""Reads the file of `--storage`: the pools for replicated volumes, and who may use them."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from holdfast.agent.ceph import names
from holdfast.inputs.keys import Keys
from holdfast.inputs.problems import Problem, Report, Stopped
from holdfast.inputs.section import Entry, Section, open_section, open_settings
from holdfast.service.service_name import permitted_services

FILE = Keys(("storage",), synonyms={"classes": "storage", "storage-classes": "storage"})
CLASS = Keys(
    ("engine", "conf", "keyring", "user", "pool", "services", "clone-from"),
    synonyms={"type": "engine", "driver": "engine", "config": "conf", "id": "user"},
)
PLACES = {"at the top of the file": FILE, "in a storage class": CLASS}
ENGINE = "ceph-rbd"
DEFAULT_CONF = "/etc/ceph/ceph.conf"


class BadClasses(Exception):
    """The file cannot be used; the text has all that is wrong with it."""


@dataclass(frozen=True, slots=True)
class StorageClass:
    """Without a `keyring`, `conf` tells where the key is. `services` of a framework of many may use
    it; a single service may use all classes. Others may clone the volumes of those in `clone_from`.
    """

    name: str
    conf: Path
    keyring: Path | None
    user: str
    pool: str
    services: frozenset[str] = frozenset()
    clone_from: frozenset[str] = frozenset()


def read_classes(path: Path) -> tuple[Mapping[str, StorageClass], tuple[Problem, ...]]:
    """Return the classes by name, and warnings. Raises BadClasses."""
    report = Report(str(path), PLACES)
    found: list[StorageClass | None] = []
    with suppress(Stopped):  # the report says why
        top = open_settings(path, FILE, report, regular=True)
        entries = top.named("storage", what="storage class")
        found = [_class(entry, report, path.absolute().parent) for entry in entries]
    if report.errors:
        listed = "".join(f"\n  {problem}" for problem in sorted(report.warnings + report.errors))
        raise BadClasses(f"the file of --storage cannot be used:{listed}")
    return {each.name: each for each in found if each is not None}, tuple(report.warnings)


def _class(entry: Entry, report: Report, folder: Path) -> StorageClass | None:
    section = open_section(entry, CLASS, report)
    if section is None:
        return None
    if not names.CLASS_NAME.fullmatch(entry.name):
        section.error("", f"expected a name of at most 63 {names.ALLOWED}")
    section.choice("engine", [ENGINE])
    return StorageClass(
        entry.name,
        conf=_file(section, "conf", folder, DEFAULT_CONF),
        keyring=_file(section, "keyring", folder) if section.has("keyring") else None,
        user=_name(section, "user", names.DEFAULT).removeprefix("client."),
        pool=_name(section, "pool"),
        services=permitted_services(section, "services"),
        clone_from=permitted_services(section, "clone-from"),
    )


def _file(section: Section, key: str, folder: Path, default: str | None = None) -> Path:
    """It may appear later, as when Ceph is a service of the same scheduler."""
    file = folder / section.words(key, default).strip()
    if why := why_unreadable(file):
        section.warn(key, f"{why}; its volumes wait until that is corrected")
    return file


def why_unreadable(file: Path) -> str:
    """Return why Ceph cannot read that file; "" if it can."""
    try:
        if file.is_file():
            file.open("rb").close()
            return ""
        return f"{file} {'is not a regular file' if file.exists() else 'does not exist'}"
    except OSError as error:
        return f"{file} cannot be read: {error.strerror}"


def _name(section: Section, key: str, default: str | None = None) -> str:
    name = section.words(key, default).strip()
    if name and not names.CEPH_NAME.fullmatch(name):
        section.error(key, f"expected {names.ALLOWED}, found {name!r}")
    return name
