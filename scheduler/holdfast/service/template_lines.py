"""Renders svc.yml and keeps the operator's line numbers.

Rendering removes and adds lines. So a marker with the line number is added to the end of each
source line before rendering, and removed afterwards.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from holdfast_executor.contract import mustache

_OPEN, _CLOSE = "\ue0f0", "\ue0f1"  # private-use characters, which mean nothing in Mustache or YAML
_MARKER = re.compile(f"{_OPEN}([0-9]{{1,9}}){_CLOSE}")

KEEP_BRACES = "to keep all braces, write {{=<% %>=}} as the first line; variables are <%NAME%> then"
"""Advice for templates that contain braces of other programs."""


@dataclass(frozen=True, slots=True)
class Rendered:
    """A rendered text; `lines[i]` is the source line of its line i, `remarks` are about its
    tags. `variables` has the names that each source line fills in, `defaults` the texts of
    `{{^NAME}}text{{/NAME}}`. It `has_escapes` if a text setting needed escapes of YAML.
    """

    text: str
    lines: Sequence[int]
    remarks: Sequence[mustache.Remark]
    variables: Mapping[int, Sequence[str]]
    defaults: Mapping[str, str]
    has_escapes: bool = False


def render(text: str, values: Mapping[str, object]) -> Rendered:
    """Return `text` with its Mustache tags filled in. Raises mustache.TemplateError."""
    marked, remarks = mustache.fill(_mark(text), values)
    lines: list[int] = []
    pending = 0
    last = 0
    plain: list[str] = []
    for line in marked.split("\n"):
        found = _MARKER.findall(line)
        plain.append(_MARKER.sub("", line))
        if found:
            last = int(found[-1])
            lines.extend([last] * (pending + 1))
            pending = 0
        else:
            pending += 1
    lines.extend([last or 1] * pending)
    tags, kept = list(mustache.tags(text)), set(lines)
    variables: dict[int, list[str]] = {}
    for tag in tags:
        is_variable = tag.name in values or mustache.USUAL_NAME.match(tag.name)
        if tag.kind in ("", "&") and tag.line in kept and is_variable:
            variables.setdefault(tag.line, []).append(tag.name)
    defaults = {
        start.name: text[start.end : end.start]
        for start, end in pairwise(tags)
        if (start.kind, end.kind) == ("^", "/")
    }
    return Rendered("\n".join(plain), lines, remarks, variables, defaults)


def _mark(text: str) -> str:
    """Add the markers, except at line ends inside a tag, which they would break."""
    inside = set[int]()
    for tag in mustache.tags(f"{text}\n"):
        inside.update(i for i in range(tag.start, tag.end) if text[i : i + 1] in ("\n", ""))
    out: list[str] = []
    position = 0
    for number, line in enumerate(text.split("\n"), start=1):
        position += len(line)
        out.append(line if position in inside else f"{line}{_OPEN}{number}{_CLOSE}")
        position += 1
    return "\n".join(out)
