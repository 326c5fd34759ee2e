"""Reads the key `settings` of svc.yml.

The rest of the file depends on it. So it is cut out and read before Mustache fills in anything.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache

from holdfast.inputs.document import MapNode, parse
from holdfast.inputs.limits import DEFINITION
from holdfast.inputs.problems import Problem, Report, Stopped
from holdfast.inputs.section import Section, open_section
from holdfast.inputs.spelling import did_you_mean
from holdfast.service import vocabulary
from holdfast.service.patterns import PatternError, budget, check_pattern
from holdfast.service.redact import looks_secret
from holdfast.service.secret_places import in_secret_places
from holdfast.service.settings.model import NUMBERS, Setting, Type, as_number
from holdfast_executor.contract import mustache

KEY = "settings"
GIVEN = ".given"
"""`{{#NAME.given}}` is true if the setting has a value of its own, not its default."""

MOST = 300
MOST_CHARACTERS = 50_000
MISPLACED = (
    "is read before the variables are filled in. Write it once, at the start of a line, and"
    " outside all {{#...}} sections"
)

_START = re.compile(r"""^(["']?)settings\1[ \t]*:(?=\s|\Z)""", re.MULTILINE)
_END = re.compile(r"^(?![\s#}]|- )", re.MULTILINE)
_SIGN = re.compile("[=~]")
_NAME = re.compile(r"[A-Z_][A-Z0-9_]{0,99}\Z")
_JSON = re.compile(r'\s*\{\s*"')
_JSON_PART = re.compile(r'"(?:[^"\\]|\\.)*"?(?:\s*:)?|[][{},]')


@dataclass(frozen=True, slots=True)
class Stay:
    """Where a definition has the value of a setting, and its value in one that has none there."""

    path: str
    former: str


@dataclass(frozen=True, slots=True)
class Declared:
    """The settings of a svc.yml by name, the line of each, and the problems of the key.

    `template` is the file with empty lines in place of the key. `names` are all variables of the
    file, and `secrets` those whose values must not be shown. An existing service keeps the values
    of those in `stays`.
    """

    template: str
    settings: Mapping[str, Setting]
    lines: Mapping[str, int]
    names: frozenset[str] = frozenset()
    secrets: frozenset[str] = frozenset()
    errors: tuple[Problem, ...] = ()
    warnings: tuple[Problem, ...] = ()
    stays: Mapping[str, Stay] = field(default_factory=dict)


def variable_of(tag: str) -> str:
    """Return the variable that a tag such as `MODE=fast` or `COUNT.given` asks about."""
    return comparison(tag)[0].removesuffix(GIVEN)


def comparison(tag: str) -> tuple[str, str, str]:
    """Return the name in a tag, its sign `=` or `~`, and the value or the regular expression."""
    found = _SIGN.search(tag)
    return tag.partition(found[0]) if found else (tag, "", "")


@lru_cache(maxsize=32)
@budget()
def declared_in(text: str) -> Declared:
    """Return what the text of a svc.yml declares. Raises mustache.TemplateError."""
    is_json = _JSON.match(text)
    start, end = _place_in_json(text) if is_json else _place(text)
    key = "{" + text[start:end] + "}" if is_json and end else text[start:end]
    template = text[:start] + "\n" * text.count("\n", start, end) + text[end:]
    report = Report("", vocabulary.PLACES, in_use=True)  # a default is judged where it is used
    settings: dict[str, Setting] = {}
    lines: dict[str, int] = {}
    stays: dict[str, Stay] = {}
    with suppress(Stopped):  # the reason is in the report
        for line, setting, stay in _read(key, text.count("\n", 0, start) + 1, report):
            settings[setting.name], lines[setting.name] = setting, line
            if stay is not None:
                stays[setting.name] = stay
        _check_tags(template, settings, report)
    names = {
        variable_of(name) if variable_of(name) in settings else name
        for name in mustache.names(template)
    }.union(settings)
    found = {*filter(looks_secret, names), *in_secret_places(template)}
    for name, each in reversed(settings.items()) if not report.errors else ():
        is_secret = name in found and each.type is Type.TEXT  # and so are the parts of its default
        found.update(in_secret_places(f"token: x{each.default}" if is_secret else each.default))
    secrets = frozenset(n for n in found if n not in settings or settings[n].type is Type.TEXT)
    settings = {name: replace(each, secret=name in secrets) for name, each in settings.items()}
    problems = tuple(report.errors), tuple(report.warnings)
    return Declared(template, settings, lines, frozenset(names), secrets, *problems, stays)


def _place(text: str) -> tuple[int, int]:
    """Return where the key begins and ends; (0, 0) if it is not there, outside of all tags."""
    found = _START.search(text)
    if found is None:
        return 0, 0
    try:
        mustache.names(text[: found.start()])
    except mustache.TemplateError:
        return 0, 0
    end = _END.search(text, found.end())
    return found.start(), end.start() if end else len(text)


def _place_in_json(text: str) -> tuple[int, int]:
    """Like `_place`, for a file that is one object of JSON. The key ends after its comma."""
    start = depth = 0
    for part in _JSON_PART.finditer(text):
        if depth == 1 and start and part[0] in ",}":
            return start, part.end() if part[0] == "," else part.start()
        if depth == 1 and _START.match(part[0]):
            start = part.start()
        depth += (part[0] in "[{") - (part[0] in "]}")
    return 0, 0


def _read(text: str, first: int, report: Report) -> Iterator[tuple[int, Setting, Stay | None]]:
    if len(text) > MOST_CHARACTERS:
        report.stop(first, KEY, f"is too long: at most {MOST_CHARACTERS} characters are allowed")
    lines = range(first, first + text.count("\n") + 1)
    root = parse(text, lines, report, DEFINITION) if text else None
    if not isinstance(root, MapNode):
        return
    entries = Section("", first, root, report).named(KEY, what="setting")
    if len(entries) > MOST:
        report.stop(first, KEY, f"has {len(entries)} settings; at most {MOST} are allowed")
    above: list[str] = []
    for entry in entries:
        if not _NAME.match(entry.name):
            why = "is the name of a variable: use up to 100 capital letters, digits and _"
            report.error(entry.line, entry.path, why)
        elif section := open_section(entry, vocabulary.SETTING, report):
            setting = _setting(entry.name, section, above)
            yield entry.line, setting, _stay(setting, section)
        above.append(entry.name)


def _setting(name: str, section: Section, above: list[str]) -> Setting:
    type_ = section.member("type", Type) or Type.TEXT
    setting = Setting(
        name,
        type_,
        section.text("default", ""),
        " ".join(section.text("description", "").split()),
        section.boolean("required", False),
        at_least=_bound(section, "at-least", type_),
        at_most=_bound(section, "at-most", type_),
        matches=_pattern(section, type_),
        secret=type_ is Type.TEXT and looks_secret(name),
    )
    least, most = setting.at_least, setting.at_most
    if least is not None and most is not None and least > most:
        section.error("at-most", "is less than `at-least`, so no value is possible")
    choices = list(section.texts("one-of"))
    for line, path, text in choices:
        if why := setting.why_not(text):
            section.report.error(line, path, why)
    if choices and type_ is Type.BOOLEAN:
        section.error("one-of", "is not for a boolean, which is true or false; remove it")
    setting = replace(setting, one_of=tuple(setting.filled_in(text) for _, _, text in choices))
    if why := _why_no_default(setting, above):
        section.error("default", why)
    return setting


def _stay(setting: Setting, section: Section) -> Stay | None:
    path, former = section.text("stays", ""), section.text("former-default", "")
    if not section.has("stays"):
        if section.has("former-default"):
            section.error(
                "former-default", "needs `stays`, which says where a service has its value"
            )
        return None
    if not path.startswith("pods."):
        example = "pods.node.tasks.server.env.VERSION"
        section.error("stays", f"expected a path such as {example}, found {path[:60]!r}")
    elif setting.secret:
        section.error("stays", "is not for secret values; give the value in each update")
    elif "{{" in former:
        section.error("former-default", "cannot have tags; write the value itself")
    elif why := former and setting.why_not(former, strictly=True):
        section.error("former-default", why)
    return Stay(path, setting.filled_in(former) if former else "")


def _bound(section: Section, key: str, type_: Type) -> float | None:
    if not section.has(key):
        return None
    text = section.text(key)
    number = as_number(type_ if type_ in NUMBERS else Type.NUMBER, text.strip())
    if number is None:
        section.error(key, f"expected a value of the setting's type, found {text[:60]!r}")
    elif type_ not in NUMBERS:
        section.error(key, f"is for the types {', '.join(NUMBERS)}; this setting is a {type_}")
    return number


def _pattern(section: Section, type_: Type) -> str:
    pattern = section.text("matches", "")
    try:
        check_pattern(pattern)
    except PatternError as error:
        section.error("matches", f"invalid regular expression: {error}")
        return ""
    if pattern and type_ not in (Type.TEXT, Type.SECRET_PATH):
        section.error("matches", f"is for texts; this setting is a {type_}")
        return ""
    return pattern


def _why_no_default(setting: Setting, above: list[str]) -> str:
    """Return what is wrong with the default. One with tags is checked when they are filled in."""
    default = setting.default
    if not default:
        return ""
    if setting.required:
        return "cannot be used together with `required`; remove one"
    try:
        tags = sorted(map(variable_of, mustache.names(default)))
    except mustache.TemplateError as error:
        return f"invalid Mustache template: {error}"
    for name in filter(mustache.USUAL_NAME.match, tags):
        if name not in above:
            return f"uses {name}{did_you_mean(name, above)}, which must be a setting above this one"
    if tags:
        return next(filter(None, map(_why_no_pattern, sorted(mustache.names(default)))), "")
    if setting.type is Type.BOOLEAN and default.lower() not in mustache.BOTH_BOOLEANS:
        return f"expected true or false, found {default[:60]!r}"
    if not setting.is_set_by(default):
        return "is false, which turns a variable off; write `type: boolean`, or remove the default"
    return setting.why_not(default)


def _check_tags(template: str, settings: Mapping[str, Setting], report: Report) -> None:
    """Refuse `{{#MODE=fsat}}`: its section would silently never count."""
    for tag in mustache.tags(template) if settings else ():
        name, sign, value = comparison(tag.name)
        if tag.kind not in ("#", "^") or not mustache.USUAL_NAME.match(variable_of(name)):
            continue
        if variable_of(name) not in settings:
            if sign or name.endswith(GIVEN):
                name = variable_of(name)
                report.error(
                    tag.line, "", f"there is no setting {name}{did_you_mean(name, settings)}"
                )
        elif sign == "~":
            if why := _why_no_pattern(tag.name):
                report.error(tag.line, "", why)
        elif sign and name in settings and (why := settings[name].why_not(value)):
            report.error(tag.line, "", f"setting {name} never has this value: {why}")


def _why_no_pattern(tag: str) -> str:
    name, sign, pattern = comparison(tag)
    try:
        check_pattern(pattern if sign == "~" else "")
    except PatternError as error:
        return f"invalid regular expression for {name}: {error}"
    return ""
