"""Lists the old and new values that differ between two definitions, with secrets hidden.

Values are compared before they are hidden, so a changed password is listed as a change.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import MISSING, Field, fields, is_dataclass, replace
from itertools import accumulate, filterfalse
from typing import Any, NamedTuple, TypedDict

from holdfast.service.backup_section import backup_plans
from holdfast.service.differences import field_name
from holdfast.service.encode import with_all_keys
from holdfast.service.file_secrets import without_secret_entries
from holdfast.service.image_pins import without_pins
from holdfast.service.line_diff import Budget, OverBudget, unified_lines
from holdfast.service.model import ImagePin, ServiceSpec, TaskSpec
from holdfast.service.recipe import Recipe
from holdfast.service.recipe_secrets import secrets_of, variables_of
from holdfast.service.redact import (
    NOT_SHOWN,
    looks_secret,
    redacted,
    without_private_keys,
)
from holdfast.service.settings.present import hiding_secrets
from holdfast_executor.contract import mustache
from holdfast_executor.contract.credentials import names_secrets
from holdfast_executor.contract.masking import Mask

STEPS = 20_000_000
"""The budget of one request, about two seconds. What exceeds it is shown only by its size."""
STEPS_FOR_A_LINE, STEPS_FOR_A_CHARACTER = 300, 15
"""What it costs to mask a value, or a line of a text."""

Values = dict[str, tuple[Any, bool]]
"""Each value by its path, and whether it is secret as a whole."""


class _Item(NamedTuple):
    """A value of a definition, with a path such as `node.server.env.LEVEL`."""

    path: str
    value: Any
    is_secret: bool = False
    is_default: bool = False


class Change(TypedDict):
    """`old` or `new` is null if it is not set. A text with several lines has only a `diff`."""

    path: str
    old: str | None
    new: str | None
    diff: list[str]


def changed_values(old: Recipe, new: Recipe, *, steps: int = STEPS) -> list[Change]:
    """Return the changed settings, and then the changed keys of the definition."""
    before, after = _settings(old), _settings(new)
    if before is None or after is None:
        before, after = {}, {}
    of_old, of_new = (list(_flattened(_without_backup_plans(each.spec))) for each in (old, new))
    before.update(_without_defaults(of_old, of_new))
    after.update(_without_defaults(of_new, of_old))
    mask = Mask()
    for secret in filterfalse(names_secrets, (*secrets_of(old), *secrets_of(new))):
        for form in (secret, secret.translate(mustache.DEFINITION.escapes)):
            mask.add(form.encode(errors="replace"))
    # An earlier release has not kept the secret settings, so any text may contain one.
    in_doubt = any(each.kept and each.kept.withheld for each in (old, new))
    # A gap in the name of an image would give away a password such as `postgres`.
    images = [pod.image for each in (old, new) for pod in each.spec.pods]
    changes, budget = [], Budget(steps)
    for path in sorted({**after, **before}, key=lambda path: not path.startswith("settings.")):
        (was, was_secret), (now, is_secret) = (s.get(path, (None, False)) for s in (before, after))
        if was != now:
            hide = was_secret or is_secret or (in_doubt and isinstance(was or now, str | list))
            its = Mask() if was in images and now in images else mask
            changes.append(_change(path, was, now, None if hide else its, budget))
    return changes


def definition_values(spec: ServiceSpec) -> dict[str, Any]:
    """Return the values of a definition by path, with secrets, but without image digests."""
    plain = _without_backup_plans(without_pins(spec))
    return {item.path: item.value for item in _flattened(plain) if "read-by" not in item.path}


def _without_defaults(items: Sequence[_Item], others: Sequence[_Item]) -> Values:
    """Leave out the defaults of a task, a volume or any other part that the `others` lack.

    A part that has nothing but defaults keeps them, so that the part itself is still listed.
    """
    shared = {part for item in others for part in _parts(item.path)}
    listed = {part for item in items if not item.is_default for part in _parts(item.path)}

    def is_omitted(item: _Item) -> bool:
        added = next((part for part in _parts(item.path) if part not in shared), None)
        return item.is_default and added in listed

    return {item.path: (item.value, item.is_secret) for item in items if not is_omitted(item)}


def _parts(path: str) -> Iterator[str]:
    """Yield the paths that contain this one, the shortest first."""
    return accumulate(path.split(".")[:-1], lambda above, key: f"{above}.{key}")


def _without_backup_plans(spec: ServiceSpec) -> ServiceSpec:
    """Drop the plans that are generated from `backups`: no svc.yml has their keys."""
    made = [plan for pod, of in spec.backups.values() for plan in backup_plans(pod.type, of.name)]
    return replace(spec, plans=tuple(plan for plan in spec.plans if plan not in made))


def _change(path: str, was: Any, now: Any, mask: Mask | None, budget: Budget) -> Change:
    """Without a `mask`, both values are hidden."""
    if mask is None:
        return Change(path=path, old=_shown(was, None), new=_shown(now, None), diff=[])
    texts = ["" if each is None else str(each) for each in (was, now)]
    sizes = f"@@ {len(texts[0])} -> {len(texts[1])} characters @@"
    try:
        if any(isinstance(each, str) and "\n" in each for each in (was, now)):
            diff = _diff(texts[0], texts[1], mask, budget)
            return Change(path=path, old=None, new=None, diff=diff or [sizes])
        budget.spend(_cost_of_masking(texts))
    except OverBudget:
        return Change(path=path, old=None, new=None, diff=[sizes])
    return Change(path=path, old=_shown(was, mask), new=_shown(now, mask), diff=[])


def _diff(was: str, now: str, mask: Mask, budget: Budget) -> list[str]:
    """Raises OverBudget."""
    budget.spend(len(was) + len(now))
    lines = list(unified_lines(was.splitlines(), now.splitlines(), budget))
    budget.spend(_cost_of_masking(lines))
    budget.spend(STEPS_FOR_A_CHARACTER // 3 * (len(was) + len(now)))
    secret_lines = _secret_lines(was) | _secret_lines(now)

    def shown(line: str) -> str:
        return f"{line[0]}{_shown(secret_lines.get(line[1:], line[1:]), mask)}"

    return [line if line[0] == "@" else shown(line) for line in lines]


def _secret_lines(text: str) -> dict[str, str]:
    """Return the lines that have a secret, each without it. The lines before may give it away."""
    lines = text.splitlines()
    shown = without_secret_entries(without_private_keys("\n".join(lines))).split("\n")
    return {line: masked for line, masked in zip(lines, shown, strict=False) if line != masked}


def _cost_of_masking(texts: list[str]) -> int:
    return sum(STEPS_FOR_A_LINE + STEPS_FOR_A_CHARACTER * len(text) for text in texts)


def _shown(value: Any, mask: Mask | None) -> str | None:
    if value is None or mask is None:
        return None if value is None else NOT_SHOWN
    if isinstance(value, list) and all(isinstance(each, str) for each in value):
        return json.dumps(redacted({"args": [mask.output(each) for each in value]})["args"])
    if not isinstance(value, str):
        return json.dumps(value).removesuffix(".0")
    text = without_secret_entries(redacted(mask.output(value)))
    return text.encode(errors="replace").decode()


def _flattened(value: Any, *path: str) -> Iterator[_Item]:
    """Yield the values in a definition, or in the part of it at `path`."""
    if isinstance(value, ImagePin):
        yield _Item(".".join((*path[:-1], "image-digest")), value.digest)
    elif is_dataclass(value):
        for each in fields(value):
            key = () if each.name in ("pods", "tasks") else (field_name(each.name),)
            if (inner := getattr(value, each.name)) not in path[-1:] or each.name != "name":
                items = _flattened(inner, *path, *key)
                if _is_default(value, each):
                    items = (item._replace(is_default=True) for item in items)
                yield from items
    elif isinstance(value, Mapping):
        yield from (_Item(".".join((*path, k)), v, looks_secret(k)) for k, v in value.items())
    elif isinstance(value, tuple) and value and is_dataclass(value[0]):
        names = [_name_of(item) for item in value]
        by_name = all(names) and len(set(names)) == len(names) and path[-1:] != ("phases",)
        for number, item in enumerate(value):
            yield from _flattened(item, *path, names[number] if by_name else str(number))
    elif value not in (None, "", ()):
        yield _Item(".".join(path), list(value) if isinstance(value, tuple) else value)


def _is_default(part: object, field: Field[Any]) -> bool:
    """Return whether the field has a value that svc.yml need not name."""
    if isinstance(part, TaskSpec) and part.backup and field.name in ("goal", "essential"):
        return True  # the task is generated from `backups`
    value = getattr(part, field.name)
    return bool(value == (0 if field.default is MISSING else field.default))


def _name_of(item: object) -> str:
    return next((getattr(item, k) for k in ("name", "type", "path", "id") if hasattr(item, k)), "")


def _settings(recipe: Recipe) -> Values | None:
    if (present := recipe.settings()) is None:
        return None
    shown = hiding_secrets(present, with_all_keys(recipe.spec))
    real = {**present.values, **variables_of(recipe.yaml, recipe.environment)}
    return {
        f"settings.{s.name}": (real.get(s.name, v.text) or None, NOT_SHOWN in v.text)
        for s, v in shown.listed()
        if not s.name.startswith("FRAMEWORK_")
    }
