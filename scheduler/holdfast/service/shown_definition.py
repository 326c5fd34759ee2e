"""Hides values whose names look like secrets in the text of a svc.yml, however it spells them."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise

import yaml

from holdfast.service.load import filled_in
from holdfast.service.redact import (
    NOT_SHOWN,
    looks_secret,
    precedes_secret,
    shown_pairs,
    without_logins,
)
from holdfast.service.secret_places import in_secret_places
from holdfast.service.settings.section import declared_in
from holdfast_executor.contract import mustache

_PAIRS_IN_TEXT = ("labels", "driver-options")
"""Keys whose value can be a text with names and values."""

_VARIABLE = ("", "&")
"""The kinds of Mustache tags that a value replaces."""


@dataclass(frozen=True, slots=True)
class ShownDefinition:
    """A svc.yml and its variables, as users with the role `read-only` may see them."""

    yaml: str
    environment: dict[str, str]


def shown_definition(text: str, environment: Mapping[str, str]) -> ShownDefinition:
    """Return the definition without secret values, and without the variables that are part of one.

    If they cannot be told from the rest, nothing is shown.
    """
    try:
        shown = _hidden(text, environment)
        rendered = filled_in(shown.yaml, shown.environment).text
        if all(node.value in ("", NOT_SHOWN) for node in _secret_values(rendered)):
            return shown
    except yaml.YAMLError, mustache.TemplateError, RecursionError:
        pass  # for example, a section of Mustache has a part of a line of YAML
    return ShownDefinition(NOT_SHOWN, dict.fromkeys(environment, NOT_SHOWN))


def _hidden(text: str, environment: Mapping[str, str]) -> ShownDefinition:
    tags = list(mustache.tags(text))
    variables = shown_pairs(environment)
    parts, position = [], 0
    variables |= dict.fromkeys(variables.keys() & in_secret_places(text), NOT_SHOWN)
    values = _secret_values(_without_tags(text, tags), declared_in(text).secrets)
    for node in sorted(values, key=lambda node: node.start_mark.index):
        start = node.start_mark.index
        written = text[start : node.end_mark.index].rstrip()
        if not node.value:
            continue
        for tag in tags:
            if start <= tag.start < start + len(written) and tag.name in variables:
                variables[tag.name] = NOT_SHOWN
        anchors = [word for word in written.split(None, 2)[:2] if word.startswith("&")]
        anchor = anchors[:1] if written.startswith(("&", "!")) else []
        parts += [text[position:start], " ".join([*anchor, f'"{NOT_SHOWN}"'])]
        position = start + len(written)
    return ShownDefinition(without_logins("".join([*parts, text[position:]])), variables)


def _without_tags(text: str, tags: list[mustache.Tag]) -> str:
    """Return YAML in which everything has the same position as in the template."""
    parts, position = [], 0
    for tag in tags:
        filler = "x" if tag.kind in _VARIABLE else " "
        written = text[tag.start : tag.end]
        parts += [text[position : tag.start], *(c if c == "\n" else filler for c in written)]
        position = tag.end
    return "".join([*parts, text[position:]])


def _secret_values(text: str, settings: Collection[str] = ()) -> Iterator[yaml.ScalarNode]:
    """Yield each secret value once; for an alias that is the value at its anchor.

    The defaults of the `settings` are secret, too.
    """
    todo = [("", yaml.compose(text, Loader=yaml.SafeLoader))]
    seen: set[int] = set()
    while todo:
        name, node = todo.pop()
        if id(node) in seen:
            continue
        if isinstance(node, yaml.MappingNode):
            seen.add(id(node))
            names = {"default": "secret"} if name in settings else {}
            todo += [
                (names.get(str(key.value), str(key.value)), value) for key, value in node.value
            ]
        elif isinstance(node, yaml.SequenceNode):
            seen.add(id(node))
            todo += [(name, item) for item in node.value]
            words = (item for item in node.value if isinstance(item, yaml.ScalarNode))
            todo += [("secret", b) for a, b in pairwise(words) if precedes_secret(a.value)]
        elif isinstance(node, yaml.ScalarNode) and _is_secret(name, node.value):
            seen.add(id(node))
            yield node


def _is_secret(name: str, value: str) -> bool:
    return looks_secret(value if name in _PAIRS_IN_TEXT else name)
