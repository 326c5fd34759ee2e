"""Says in a preview where the value of each setting comes from, and what it hides."""

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from holdfast.printable import printable
from holdfast.ready_made import SERVICES

Row = Mapping[str, Any]

_WORDS = {
    "stored": "the stored value",
    "scheduler": "the scheduler's variable",
    "stays": "the value that stays",
    "default": "the default",
}


@dataclass(frozen=True, slots=True)
class Sources:
    """What the operator has given to an update."""

    svc_yml: Path | None = None
    env_file: Path | None = None
    options: Mapping[str, str] = field(default_factory=dict)

    @property
    def is_ready_made(self) -> bool:
        return self.svc_yml is not None and self.svc_yml.parent.parent == SERVICES

    def origin(self, row: Row) -> str:
        """Return the origin of a setting in the scheduler's answer, in words."""
        if row["origin"] != "request":
            return _WORDS.get(row["origin"], str(row["origin"]))
        if row["name"] in self.options:
            return "-o"
        return "the variable in --env-file" if self.env_file else "the variable in your shell"

    def command(self, values: Mapping[str, str]) -> str:
        """Return the same update with these further settings."""
        from holdfast.service.redact import NOT_SHOWN, shown_pairs

        words = ["holdfast", "update", "start"]
        if self.svc_yml is not None:
            words.append(self.svc_yml.parent.name if self.is_ready_made else str(self.svc_yml))
        if self.env_file is not None:
            words += ["--env-file", str(self.env_file)]
        for name, value in {**shown_pairs(self.options), **values}.items():
            words += ["-o", f"{name}={'VALUE' if NOT_SHOWN in value else value}"]
        return printable(shlex.join(words), 10_000)


def with_origins(changes: Iterable[Row], rows: Iterable[Row], sources: Sources) -> list[Row]:
    """Return the changes, with an `origin` for those of settings."""
    origins = {f"settings.{row['name']}": {"origin": sources.origin(row)} for row in rows}
    return [{**change, **origins.get(change["path"], {})} for change in changes]


def hidden_defaults(rows: Sequence[Row], sources: Sources, has_changes: bool) -> Iterator[str]:
    """Yield a warning for each default of the file that the operator may expect to count.

    Those are the changed defaults. If a file alone changes nothing, they are all that a stored
    value hides, because an earlier update may already have stored the edited file.
    """
    is_in_vain = not (has_changes or sources.options or sources.is_ready_made)
    for row in rows if sources.svc_yml is not None else ():
        name, hides = row["name"], row.get("hides")
        if hides is None or sources.origin(row) == "-o":
            continue
        if hides["is_new"] or (is_in_vain and row["origin"] == "stored"):
            default = printable(hides["default"])
            command = sources.command({name: hides["default"] if hides["stays"] else ""})
            yield (
                f"the {'new ' * hides['is_new']}default of {name} is {default}, but"
                f" {sources.origin(row)} hides it. To use the default, type `{command}`"
            )


def resets(names: Sequence[str], changes: Iterable[Row], sources: Sources) -> str:
    """Return the warning for settings that an update returns to their defaults."""
    old = {change["path"]: change["old"] for change in changes}
    values = {name: value for name in names if (value := old.get(f"settings.{name}")) is not None}
    text = f"this update does not set {', '.join(names)}, so the default applies again"
    return (
        f"{text}. To keep the present values, type `{sources.command(values)}`" if values else text
    )
