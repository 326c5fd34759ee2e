"""A definition together with the svc.yml and the settings that it was made from."""

import base64
import json
import zlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from holdfast.codec import Codec
from holdfast.service.encode import from_json, to_json
from holdfast.service.hosted import Hosted, files_of
from holdfast.service.model import ServiceSpec
from holdfast.service.settings.present import PresentSettings, present_settings

_SETTINGS = Codec(PresentSettings)
_MOST_UNPACKED = 32 << 20


class Undone(NamedTuple):
    """The `names` of values that a scheduler's start took back, and the `command` to set them."""

    names: str
    command: str


@dataclass(frozen=True, slots=True)
class Recipe:
    """`yaml` is empty if an earlier release took the file. It may have `kept` the settings.

    `undone` is there if the definition has brought old values back, until the next update.
    """

    spec: ServiceSpec
    yaml: str = ""
    environment: Mapping[str, str] = field(default_factory=dict)
    kept: PresentSettings | None = None
    undone: Undone | None = None

    @property
    def hosted(self) -> Hosted:
        return Hosted(self.spec.name, self.yaml, self.environment, dict(files_of(self.spec)))

    def settings(self, own: Mapping[str, str] | None = None) -> PresentSettings | None:
        """Return the settings, if they are known. `own` are the scheduler's variables."""
        return present_settings(self.yaml, self.environment, own) if self.yaml else self.kept


def pack(recipe: Recipe) -> str:
    """Return the recipe as a compressed text: a definition contains all its scripts."""
    document = {
        "definition": to_json(recipe.spec),
        "yaml": recipe.yaml,
        "environment": dict(sorted(recipe.environment.items())),
        "kept": recipe.kept and _SETTINGS.to_json(recipe.kept),
        **({"undone": recipe.undone} if recipe.undone else {}),
    }
    return base64.b64encode(zlib.compress(json.dumps(document).encode())).decode()


def unpack(text: str) -> Recipe | None:
    """Return what `pack` got; None if the text is empty, damaged, or needs a later release."""
    try:
        found = _document(text)
        kept = found["kept"] and _SETTINGS.from_json(found["kept"])
        return Recipe(from_json(found["definition"]), found["yaml"], found["environment"], kept)
    except KeyError, TypeError, ValueError, zlib.error:
        return None


def unpack_source(text: str) -> tuple[str, Mapping[str, str]] | None:
    """Return only the svc.yml and its variables, which is much quicker than `unpack`."""
    try:
        found = _document(text)
        return found["yaml"], found["environment"]
    except KeyError, TypeError, ValueError, zlib.error:
        return None


def unpack_undone(text: str) -> Undone | None:
    """Return only `Recipe.undone`, which `unpack` leaves out."""
    try:
        return Undone(*_document(text)["undone"])
    except KeyError, TypeError, ValueError, zlib.error:
        return None


def _document(text: str) -> Any:
    return json.loads(zlib.decompressobj().decompress(base64.b64decode(text), _MOST_UNPACKED))
