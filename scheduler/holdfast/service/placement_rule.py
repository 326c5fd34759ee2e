"""The placement texts of dcos-commons (Marathon constraints) as constraints.

Three syntaxes: `[["@zone", "UNIQUE"], ["hostname", "MAX_PER", "2"]]`, one flat row
`["@zone", "UNIQUE"]`, and `@zone:UNIQUE,hostname:MAX_PER:2` with `\\` before a `:` or `,` that
belongs to a value. All rows must hold. svc.yml can also have the rows as a YAML list.
"""

import json
import re

from holdfast.inputs.document import ListNode, MapNode, Node, Scalar, describe
from holdfast.inputs.section import Section
from holdfast.inputs.spelling import closest, did_you_mean
from holdfast.service.model import Constraint, Operator
from holdfast.service.patterns import PatternError, check_pattern

_COUNT = re.compile(r"[0-9]{1,9}\Z")
_ALLOWED = ", ".join(Operator)
_EXAMPLE = '[["hostname", "UNIQUE"]]'
_FIELDS = ("hostname", "@zone", "@region")
_COUNTED = (Operator.MAX_PER, Operator.GROUP_BY)
_MATCHED = (Operator.LIKE, Operator.UNLIKE)


class PlacementError(ValueError):
    """Invalid placement text; the message says which part, and what is allowed."""


def read_placement(pod: Section) -> tuple[Constraint, ...]:
    """Return the constraints of a pod; errors go to the section's report."""
    node = pod.node.entries.get("placement")
    try:
        if isinstance(node, MapNode):
            raise PlacementError(f"expected a list such as {_EXAMPLE}, found a mapping")
        if isinstance(node, ListNode):
            found = tuple(map(_constraint, _list_rows(node)))
        else:
            found = parse_placement(pod.text("placement", ""))
    except PlacementError as error:
        pod.error("placement", str(error))
        return ()
    for field in dict.fromkeys(each.field for each in found if each.field != "hostname"):
        if closest(field, ("hostname", "host", "kubernetes.io/hostname"), 0.8):
            why = f"{field!r} is read as an attribute that agents must have"
            pod.remark("placement", f"{why}; did you mean 'hostname'?")
    return found


def _list_rows(node: ListNode) -> list[list[str]]:
    """Return the rows of `[[a, UNIQUE]]`, `[a, UNIQUE]` or `[a:UNIQUE]`."""
    if node.items and isinstance(first := node.items[0], Scalar) and ":" not in first.text:
        return [list(map(_text, node.items))]
    rows: list[list[str]] = []
    for item in node.items:
        if isinstance(item, ListNode):
            rows.append(list(map(_text, item.items)))
        else:
            rows += _colon_rows(_text(item))
    return rows


def _text(node: Node) -> str:
    if not isinstance(node, Scalar):
        raise PlacementError(f"expected texts in a rule, as in {_EXAMPLE}, found {describe(node)}")
    return node.text


def parse_placement(text: str) -> tuple[Constraint, ...]:
    """Return the constraints in `text`; none for an empty text or `[]`. Raises PlacementError."""
    text = text.strip()
    if not text:
        return ()
    rows = _json_rows(text) if text.startswith("[") else _colon_rows(text)
    return tuple(_constraint(row) for row in rows)


def _json_rows(text: str) -> list[list[str]]:
    try:
        value = json.loads(text)
    except json.JSONDecodeError as error:
        hint = ", with quotes that have no backslash" if '\\"' in text else ""
        raise PlacementError(
            f"invalid JSON ({error.msg} at character {error.pos + 1}): {text}; expected "
            f'[["field", "OPERATOR", "parameter"], ...]{hint}'
        ) from None
    except RecursionError, ValueError:  # nested too deeply, or a number with thousands of digits
        raise PlacementError('is too large; expected [["field", "OPERATOR"], ...]') from None
    nested = [item for item in value if isinstance(item, list)]
    if nested and len(nested) != len(value):
        raise PlacementError(
            f"expected each rule in its own [ ], found rows and single texts: {text!r}"
        )
    rows = nested or ([value] if value else [])
    return [[_cell(cell, row) for cell in row] for row in rows]


def _cell(cell: object, row: object) -> str:
    if isinstance(cell, bool) or not isinstance(cell, str | int):
        raise PlacementError(f"expected texts in a rule, found {json.dumps(row)}")
    return str(cell)


def _colon_rows(text: str) -> list[list[str]]:
    return [_escaped_split(row, ":") for row in _escaped_split(text, ",")]


def _escaped_split(text: str, separator: str) -> list[str]:
    """`text` cut at every separator without a backslash before it; other backslashes stay."""
    parts = [""]
    escaped = False
    for char in text:
        if escaped:
            parts[-1] += char if char == separator else "\\" + char
            escaped = False
        elif char == "\\":
            escaped = True
        elif char == separator:
            parts.append("")
        else:
            parts[-1] += char
    if escaped:
        parts[-1] += "\\"
    return [part.strip() for part in parts]


def _constraint(row: list[str]) -> Constraint:
    shown = ":".join(row)
    if not 2 <= len(row) <= 3:
        raise PlacementError(
            f"expected field, operator and, for some operators, a parameter; rule {shown!r} has "
            f"{len(row)} parts"
        )
    field, name = row[0], row[1].upper()
    if name not in Operator.__members__:
        raise PlacementError(
            f"unknown operator {row[1]!r}{did_you_mean(name, Operator.__members__)} in rule "
            f"{shown!r}; use one of {_ALLOWED}"
        )
    operator = Operator[name]
    parameter = row[2] if len(row) == 3 else ""
    return Constraint(_field(field, shown), operator, _parameter(operator, parameter, shown))


def _parameter(operator: Operator, parameter: str, shown: str) -> str:
    if operator is Operator.UNIQUE:  # the operator takes no parameter; dcos-commons ignores it, too
        return ""
    if operator in (Operator.GROUP_BY, Operator.SPREAD) and not parameter:
        return ""
    if operator is Operator.SPREAD:
        raise PlacementError(
            f"SPREAD in rule {shown!r} takes no parameter; to require a number of values, use"
            " GROUP_BY"
        )
    found = repr(parameter) if parameter else "none"
    if operator in _COUNTED:
        if not _COUNT.match(parameter) or not int(parameter):
            raise PlacementError(
                f"{operator} in rule {shown!r} needs a whole number of at least 1 as its "
                f"parameter, found {found}"
            )
        return str(int(parameter))
    if not parameter:
        what = "a regular expression" if operator in _MATCHED else "a value"
        raise PlacementError(f"{operator} in rule {shown!r} needs {what} as its parameter")
    if operator in _MATCHED:
        try:
            check_pattern(parameter)
        except PatternError as error:
            raise PlacementError(
                f"{operator} in rule {shown!r} needs a regular expression, found {found}: {error}"
            ) from None
    return parameter


def _field(field: str, shown: str) -> str:
    if field in ("hostname", "@hostname"):
        return "hostname"
    if field in ("@zone", "@region"):
        return field
    if not field or field.startswith("@"):
        raise PlacementError(
            f"unknown field {field!r}{did_you_mean(field, _FIELDS)} in rule {shown!r}; use "
            "hostname, @zone, @region or the name of an agent attribute"
        )
    return field
