"""Says where the values of settings come from: in an update, and in the running service."""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Annotated, NotRequired, TypedDict

from holdfast.api.answers import Example
from holdfast.core.records.revisions import Revision
from holdfast.service.encode import with_all_keys
from holdfast.service.recipe import Recipe, unpack_source
from holdfast.service.settings.origins import Origin, hidden_defaults
from holdfast.service.settings.present import PresentSettings, hiding_secrets
from holdfast.service.settings.section import declared_in
from holdfast.service.settings.values import is_equal


class HiddenDefaultBody(TypedDict):
    """The file has this `default`, which `is_new` if the running one has another. A setting that
    `stays` gets its default only if the update names that value."""

    default: Annotated[str, Example("3")]
    is_new: Annotated[bool, Example(True)]
    stays: Annotated[bool, Example(False)]


class OriginBody(TypedDict):
    """The `origin` of a setting in an update: request, stored, scheduler, stays or default."""

    name: Annotated[str, Example("NODE_COUNT")]
    origin: Annotated[str, Example("stored")]
    hides: NotRequired[HiddenDefaultBody]


class SetInBody(TypedDict):
    """The revision since which a setting has its value, and the cause of that revision."""

    revision: int
    cause: str


def origin_bodies(old: Recipe, new: Recipe, origins: Mapping[str, Origin]) -> list[OriginBody]:
    """Return the origin of each setting of an update from `old` to `new`."""
    before, after = _shown(old), _shown(new)
    if after is None or not origins:
        return []
    stays = declared_in(new.yaml).stays
    hidden = {each.name: each for each in hidden_defaults(before, after)}
    bodies = []
    for setting, value in after.listed():
        origin = origins.get(setting.name, Origin.DEFAULT) if value.given else Origin.DEFAULT
        body = OriginBody(name=setting.name, origin=origin.value)
        if found := hidden.get(setting.name):
            body["hides"] = HiddenDefaultBody(
                default=found.default, is_new=found.is_new, stays=setting.name in stays
            )
        bodies.append(body)
    return bodies


def _shown(recipe: Recipe) -> PresentSettings | None:
    present = recipe.settings()
    return present and hiding_secrets(present, with_all_keys(recipe.spec))


def set_in(revisions: Sequence[Revision], present: PresentSettings) -> dict[str, SetInBody]:
    """Return for each setting that is set the oldest kept revision since which it has its value."""
    found: dict[str, SetInBody] = {}
    current = _variables(revisions[-1].recipe) if revisions else {}
    names = {
        n for n in present.names & current.keys() if present.values.get(n) in (None, current[n])
    }
    for revision in reversed(revisions):
        variables = _variables(revision.recipe)
        names = {name for name in names if variables.get(name) == current[name]}
        found |= dict.fromkeys(names, SetInBody(revision=revision.number, cause=revision.cause))
    return found


def hidden_variables(own: Mapping[str, str], present: PresentSettings) -> list[str]:
    """Return the scheduler's `own` variables that the service has with another value."""
    return [
        setting.name
        for setting, value in present.listed()
        if setting.name not in present.withheld and setting.is_set_by(own.get(setting.name, ""))
        if not is_equal(setting, setting.filled_in(own[setting.name]), value.text)
    ]


@lru_cache(maxsize=64)
def _variables(recipe: str) -> Mapping[str, str]:
    source = unpack_source(recipe)
    return source[1] if source else {}
