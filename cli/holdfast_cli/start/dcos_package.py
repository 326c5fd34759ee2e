"""Reads packages of DC/OS, and fills in their Marathon app as Cosmos, its package manager, does.

Source: Cosmos 0.6.3, PackageDefinitionRenderer.scala and JsonSchema.scala. Not supported, because
no package with a svc.yml uses them: `asJson`, and sections that repeat for each item of a list.
"""

import copy
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import jsonschema

from holdfast.inputs.json_document import JsonDocument, parse_json
from holdfast.inputs.limits import PACKAGE
from holdfast.inputs.problems import InputError, Warn
from holdfast.inputs.spelling import closest
from holdfast.inputs.text import read_text
from holdfast.printable import printable
from holdfast_cli.display import output
from holdfast_executor.contract import mustache

CONFIG, APP = "config.json", "marathon.json.mustache"
DETAILS, RESOURCE = "package.json", "resource.json"
EXPECTED = (
    f"a folder with {CONFIG} and {APP}, or with a folder `universe` that has them: frameworks/NAME"
    " of dcos-commons, or repo/packages/LETTER/NAME/NUMBER of the Universe"
)

_SHOWN = 10
_COSMOS = mustache.Dialect(escapes={}, blank_is_false=False)
_OF_DCOSDEV = re.compile(r"%\(([\w-]+)\)s")
_BUILD_SETTING = re.compile(r"^\s*export TEMPLATE_(\w+)=[\"']?(.*?)[\"']?\s*$", re.MULTILINE)


def _pattern(_validator: object, pattern: str, value: object, _schema: object) -> Iterator[Any]:
    """Match as JavaScript does for Cosmos: there, `$` does not match before a last newline."""
    exact = re.sub(r"(\\.|\[(?:\\.|[^]\\])*])|\$", lambda found: found[1] or r"\Z", pattern)
    if isinstance(value, str) and not re.search(exact, value):
        yield jsonschema.ValidationError(f"{value!r} does not match {pattern!r}")


_Validator = jsonschema.validators.extend(
    jsonschema.Draft4Validator,
    {"pattern": _pattern},
    type_checker=jsonschema.Draft6Validator.TYPE_CHECKER,
)
"""Takes 512.0 for a whole number, as Cosmos does."""


class PackageError(Exception):
    """The package or its options are invalid; the text says where."""


@dataclass(frozen=True, slots=True)
class Package:
    """The files of a package. `folder` has them; `source` is the folder that the user named."""

    source: Path
    folder: Path
    config: Mapping[str, Any]
    template: str
    resource: Mapping[str, Any]

    @property
    def files(self) -> Mapping[str, str]:
        """The addresses of the package's files, by name."""
        found: Mapping[str, str] = self.resource.get("assets", {}).get("uris", {})
        return found


def read_package(source: Path) -> Package:
    """Return the package in a folder. Raises PackageError.

    In the source of a package, the names that dcos-commons' builder replaces are replaced as far as
    they are known: the package's name, and what `versions.sh` sets. The builder dcosdev writes them
    as `%(name)s`.
    """
    folder = source / "universe" if (source / "universe").is_dir() else source
    if not (folder / APP).is_file():
        versions = [path.name for path in source.iterdir() if path.name.isdecimal()]
        hint = f"; the newest version is {source / max(versions, key=int)}" if versions else ""
        raise PackageError(f"{folder / APP} does not exist; expected {EXPECTED}{hint}")
    template = _text(folder / APP)
    details, resource = (
        read_object(folder / name, "a JSON object") if (folder / name).exists() else {}
        for name in (DETAILS, RESOURCE)
    )
    built = {"package-name": str(details.get("name", ""))}
    if (source / "versions.sh").is_file():
        for name, value in _BUILD_SETTING.findall(_text(source / "versions.sh")):
            built[name.lower().replace("_", "-")] = value
    return Package(
        source=source,
        folder=folder,
        config=read_object(folder / CONFIG, "a JSON schema"),
        template=_built(template, built),
        resource=json.loads(_built(json.dumps(resource), built)),
    )


def _built(text: str, values: Mapping[str, str]) -> str:
    text = _OF_DCOSDEV.sub(r"{{\1}}", text)
    for name, value in values.items():
        text = text.replace(f"{{{{{name}}}}}", value)
    return text


def _text(path: Path) -> str:
    try:
        return read_text(path, PACKAGE)
    except InputError as error:
        raise PackageError(str(error)) from None


def read_options(path: Path | None) -> JsonDocument:
    """Return the options in a file, as for `dcos package install --options`, and print warnings.

    Raises PackageError.
    """
    if path is None:
        return JsonDocument({}, {})
    return read_document(path, "a JSON object of option groups", output.warn)


def read_object(path: Path, expected: str) -> dict[str, Any]:
    """Return the JSON object in a file. Raises PackageError, with the line."""
    return dict(read_document(path, expected).value)


def read_document(path: Path, expected: str, warn: Warn | None = None) -> JsonDocument:
    """Like `read_object`, with the line of each key."""
    try:
        found = parse_json(read_text(path, PACKAGE), str(path), PACKAGE, warn)
    except InputError as error:
        raise PackageError(f"{error}; expected {expected}") from None
    if not isinstance(found.value, dict):
        raise PackageError(f"{path}: expected {expected}")
    return found


def default_options(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return the defaults in a config.json, of properties and nested properties."""
    found = {}
    for name, inner in schema.get("properties", {}).items():
        if "default" in inner:
            found[name] = inner["default"]
        elif below := default_options(inner):
            found[name] = below
    return found


def merged(below: Mapping[str, Any], above: Mapping[str, Any]) -> dict[str, Any]:
    """Merge objects; other values in `above` replace those below."""
    result = copy.deepcopy(dict(below))
    for name, value in above.items():
        if isinstance(value, Mapping) and isinstance(result.get(name), Mapping):
            result[name] = merged(result[name], value)
        else:
            result[name] = value
    return result


Fault = tuple[tuple[str, ...], str]
"""The path of an option, and what is wrong with it."""


def wrong_options(schema: Mapping[str, Any], options: Mapping[str, Any]) -> Iterator[Fault]:
    """Yield the faults of all options that config.json does not allow."""
    for error in sorted(_Validator(schema).iter_errors(options), key=str):
        path = tuple(map(str, error.absolute_path))
        if error.validator == "additionalProperties":
            known = error.schema.get("properties", {})
            for name in sorted(set(error.instance) - set(known)):
                yield (
                    (*path, name),
                    f"unknown option; {_home(name, schema) or nearest(name, known)}",
                )
        elif error.validator == "not" and "title" in error.schema["not"]:
            yield path, error.schema["not"]["title"]
        elif error.validator == "anyOf" and error.schema.keys() == {"title", "anyOf"}:
            yield path, error.schema["title"]
        elif error.validator == "anyOf":
            known = [name for one in error.schema["anyOf"] for name in one.get("properties", ())]
            yield path, f"expected one of {', '.join(known)}" if known else error.message
        else:
            yield path, error.message + _remedy(error.instance, error.schema, error.validator)


def _remedy(value: object, schema: Mapping[str, Any], rule: str) -> str:
    """Return the end of the message about a wrong option. Its description has unit and form."""
    kind = schema.get("type")
    about = f". The option is: {schema['description']}" if "description" in schema else ""
    if rule != "type":
        return about if kind in ("integer", "number") else ""
    if value is None:
        return "; remove the key to get its default"
    if kind == "string":
        return f'; write one text in double quotes, with \\" for a quote in it{about}'
    if isinstance(value, str) and re.fullmatch("[0-9.]+|true|false", value):
        return "; write it without quotes"
    return about


def _home(name: str, schema: Mapping[str, Any]) -> str:
    """Return in which groups an option of that name belongs; "" if in none."""
    groups = schema.get("properties", {})
    homes = [repr(group) for group in groups if name in groups[group].get("properties", ())]
    return f"it belongs in {' or '.join(homes[:_SHOWN])}" if homes else ""


def nearest(name: str, known: Mapping[str, Any]) -> str:
    """Return the known option that was probably meant, or else the first of them."""
    if near := closest(name, known):
        return f"did you mean {near!r}?"
    more = f" and {len(known) - _SHOWN} more" if len(known) > _SHOWN else ""
    return f"expected one of {', '.join(sorted(known)[:_SHOWN])}{more}"


def fill_in(template: str, values: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """Return the Marathon app of a template, and the names in it without a value, which are empty.

    Raises PackageError.
    """
    if "{{#asJson}}" in template:
        raise PackageError("the app's template uses asJson, which is not supported here")
    known = dict(_flat(values))
    try:
        unset = [
            tag.name
            for tag in mustache.fill(template, known, _COSMOS).remarks
            if tag.what in (mustache.EMPTY, mustache.KEPT)
        ]
        text = mustache.render(template, {**dict.fromkeys(unset, ""), **known}, _COSMOS)
        found = parse_json(text, APP, PACKAGE).value
    except mustache.TemplateError as error:
        raise PackageError(f"the app's template is invalid: {error}") from None
    except InputError as error:
        line = printable(text.split("\n")[error.problem.line - 1].strip())
        raise PackageError(
            f"the app's template does not produce JSON with these options: the result"
            f" {error.problem.message}. The line is: {line}"
        ) from None
    if not isinstance(found, dict):
        raise PackageError("the app's template does not produce a JSON object")
    return found, unset


def _flat(values: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, object]]:
    """Return values by dotted name, as JSON texts without quotes."""
    for key, value in values.items():
        name = f"{prefix}{key}"
        if isinstance(value, Mapping):
            yield from _flat(value, f"{name}.")
        elif isinstance(value, str):
            yield name, json.dumps(value, ensure_ascii=False)[1:-1]
        elif isinstance(value, float) and value.is_integer():
            yield name, int(value)
        elif isinstance(value, list):
            yield name, json.dumps(value, ensure_ascii=False)
        else:
            yield name, value
