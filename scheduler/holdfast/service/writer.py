"""Writes the text of a svc.yml, in which neither YAML nor Mustache changes a user's text."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

_WIDTH = 100
_PLAIN = re.compile(r"[A-Za-z_/]([\w./=@+-]|:(?=[\w/])| (?=[\w./-]))*|[0-9]+[A-Z]B", re.ASCII)
_NOT_TEXT = ("null", "true", "false", "yes", "no", "on", "off")
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\t": "\\t"})


@dataclass(frozen=True, slots=True)
class Raw:
    """A value that is written unchanged, such as the tag `{{MEMORY}}`."""

    text: str


@dataclass(frozen=True, slots=True)
class When:
    """A key for a mapping whose entries count only if the setting is on, or only if it is off."""

    setting: str
    on: bool = True


def svc_yml_text(service: Mapping[Any, Any], comment: str = "") -> str:
    """Return the file, which begins with the comment. Keys with None, {} or [] are left out."""
    comments = [f"# {_without_tags(_visible(line))}".rstrip() for line in comment.splitlines()]
    lines = list(_block(_pruned(service), ""))
    if any(r"{\x7B" in line for line in lines):
        comments.append(r"# {\x7B stands for two braces that are text, and begin no variable.")
    return "".join(f"{line}\n" for line in (*comments, *lines))


def _pruned(value: Any) -> Any:
    if isinstance(value, Mapping):
        entries = {key: _pruned(each) for key, each in value.items()}
        return {key: each for key, each in entries.items() if each not in (None, {}, [])}
    return [_pruned(each) for each in value] if isinstance(value, list | tuple) else value


def _block(mapping: Mapping[Any, Any], indent: str) -> Iterator[str]:
    for key, value in mapping.items():
        if isinstance(key, When):
            yield indent + "{{" + ("#" if key.on else "^") + key.setting + "}}"
            yield from _block(value, indent)
            yield indent + "{{/" + key.setting + "}}"
        else:
            yield from _entry(f"{indent}{_inline(key)}:", value, f"{indent}  ")


def _entry(start: str, value: Any, indent: str) -> Iterator[str]:
    if isinstance(value, dict) and not (_is_flat(value) and _fits(start, value)):
        yield start
        yield from _block(value, indent)
    elif isinstance(value, list) and not _fits(start, value):
        yield start
        yield from (f"{indent}- {_inline(each)}" for each in value)
    elif isinstance(value, str) and _is_script(value):
        yield f"{start} |" if value.endswith("\n") else f"{start} |-"
        yield from (f"{indent}{line}" if line else "" for line in value.splitlines())
    else:
        yield f"{start} {_inline(value)}"


def _is_flat(mapping: Mapping[Any, Any]) -> bool:
    return not any(isinstance(each, dict | Raw) for each in mapping.values())


def _fits(start: str, value: Any) -> bool:
    return len(start) + len(_inline(value)) < _WIDTH


def _is_script(text: str) -> bool:
    """Return whether the text has several lines, and stays the same below `|`."""
    lines = text.removesuffix("\n")
    return "\n" in lines and lines == lines.strip() and not _needs_escapes(lines.replace("\n", " "))


def _needs_escapes(text: str) -> bool:
    return "{{" in text or not text.isprintable()


def _inline(value: Any) -> str:
    match value:
        case Raw():
            return value.text
        case dict():
            return "{" + ", ".join(f"{_inline(k)}: {_inline(v)}" for k, v in value.items()) + "}"
        case list():
            return "[" + ", ".join(map(_inline, value)) + "]"
        case bool() | int() | float():
            return str(value).lower().removesuffix(".0")
        case str() if _PLAIN.fullmatch(value) and value.lower() not in _NOT_TEXT:
            return value
        case str() if _needs_escapes(value) or ("'" in value and '"' not in value):
            return '"' + _without_tags(_visible(value.translate(_ESCAPES))) + '"'
        case str():
            return "'" + value.replace("'", "''") + "'"
    raise TypeError(f"svc.yml has no value of type {type(value).__name__}")


def _visible(text: str) -> str:
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def _without_tags(text: str) -> str:
    """Write a brace that follows a brace as an escape, which YAML reads after Mustache has run."""
    return re.sub(r"(?<=\{)\{", r"\\x7B", text)
