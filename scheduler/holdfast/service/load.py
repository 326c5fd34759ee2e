"""Reads svc.yml: fills in Mustache tags, parses YAML, checks all rules, and reports all errors at
once.

The format is that of dcos-commons.
"""

import json
import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice
from pathlib import Path

from holdfast.inputs.document import MapNode, Null, Scalar, parse
from holdfast.inputs.limits import DEFINITION, TEMPLATE
from holdfast.inputs.problems import InputError, Problem, Report, Stopped, Warn
from holdfast.inputs.section import Entry, open_section
from holdfast.inputs.spelling import closest
from holdfast.inputs.text import decode, read_bytes, read_text
from holdfast.inputs.text import too_long as too_many_characters
from holdfast.service import vocabulary
from holdfast.service.admission.admit import Source, admit
from holdfast.service.broken_lines import warn_of_broken_lines
from holdfast.service.dcos_names import dcos_names
from holdfast.service.derived_env import derived_env_faults
from holdfast.service.external_volumes import shared_single_node
from holdfast.service.failure_section import REPLACEMENT_SETTINGS
from holdfast.service.filled_variables import (
    bare_numbers,
    switched_on,
    unit_twice,
    warn_of_lost_text,
    with_rendered_line,
)
from holdfast.service.model import ServiceSpec
from holdfast.service.name_limits import too_long, unresolvable, without_srv_record
from holdfast.service.patterns import OverBudget, budget
from holdfast.service.places import Locate, places_in
from holdfast.service.port_faults import port_faults
from holdfast.service.problems import ServiceError
from holdfast.service.sandbox_files import BOOTSTRAP_URI, SDK_BOOTSTRAP
from holdfast.service.service_section import DEFAULT_USER, read_service
from holdfast.service.settings.section import KEY, MISPLACED, declared_in
from holdfast.service.settings.staying import would_not_stay
from holdfast.service.settings.texts import render_with_texts
from holdfast.service.settings.values import check_values, values_of
from holdfast.service.size import MOST_SETTINGS, too_large
from holdfast.service.task_env import SETTING
from holdfast.service.template_lines import KEEP_BRACES, Rendered
from holdfast.service.template_variables import (
    MOST_REMARKS,
    doubled_units,
    misread_switches,
    template_remarks,
)
from holdfast.service.trigger_section import trigger_faults
from holdfast_executor.contract import mustache

CONFIG_TEMPLATE_PATH = "CONFIG_TEMPLATE_PATH"
MOST_OF_TEMPLATES = TEMPLATE.characters
_HERE = Path()
_KNOWN = "; `holdfast update diff` shows it as a running scheduler fills it in"

ReadTemplate = Callable[[str], str]


@dataclass(frozen=True, slots=True)
class Definition:
    """A service, the warnings about its file, and the line of each part."""

    spec: ServiceSpec
    warnings: tuple[Problem, ...]
    locate: Locate
    has_escapes: bool = False


def load(path: Path, environment: Mapping[str, str], *, warn: Warn | None = None) -> ServiceSpec:
    """Return the service in the file `path`, with variables from `environment` filled in.

    Config templates are read relative to the file's folder. Warnings go to `warn`. Raises
    ServiceError with all errors.
    """
    definition = read_file(path, environment)
    for problem in definition.warnings if warn else ():
        assert warn
        warn(problem)
    return definition.spec


def read_file(path: Path, environment: Mapping[str, str]) -> Definition:
    """Like `load`, but return the warnings and lines too."""
    text, read_template = open_file(path)
    return read_definition(text, str(path), read_template, environment, folder=path.parent)


def loads(
    text: str,
    *,
    source: str,
    read_template: ReadTemplate,
    environment: Mapping[str, str],
    warn: Warn | None = None,
    in_use: bool = False,
    user: str = DEFAULT_USER,
) -> ServiceSpec:
    """Return the service in `text`; `source` is its name in messages. Otherwise like `load`.

    `read_template` returns the text of a config template, or raises OSError or InputError.
    `in_use` is as in `Report`. `user` is the default of `scheduler.user`.
    """
    definition = read_definition(text, source, read_template, environment, in_use=in_use, user=user)
    for problem in definition.warnings if warn else ():
        assert warn
        warn(problem)
    return definition.spec


def open_file(path: Path) -> tuple[str, ReadTemplate]:
    """Return the text of svc.yml, and a function that reads its templates. Raises ServiceError."""
    try:
        text = read_text(path, DEFINITION)
    except InputError as error:
        raise ServiceError(str(path), [error.problem]) from None

    def read_template(name: str) -> str:
        """Keep line ends and a byte order mark: another text would restart tasks."""
        return decode(read_bytes(path.parent / name, TEMPLATE, regular=True), name)

    return text, read_template


def _beside(read_template: ReadTemplate, folder: str) -> ReadTemplate:
    """Return a function that reads `folder`/NAME and /NAME as NAME, unless such a file exists.

    `folder` is CONFIG_TEMPLATE_PATH, where packages of early dcos-commons keep svc.yml and its
    templates. If the variable is not set, /NAME remains.
    """

    def read(name: str) -> str:
        try:
            return read_template(name)
        except OSError, InputError:
            for start in (f"{folder.rstrip('/')}/", "/"):
                if name.startswith(start):
                    return read_template(name.removeprefix(start))
            raise

    return read


def _all_within(read_template: ReadTemplate) -> ReadTemplate:
    """Return a reader that stops after `MOST_OF_TEMPLATES` characters in all, and reads each file
    once.
    """
    left = MOST_OF_TEMPLATES

    def read(name: str) -> str:
        nonlocal left
        text = read_template(name)
        left -= len(text)
        if left < 0:
            raise OSError(
                f"the templates together have more than {MOST_OF_TEMPLATES} characters, which is "
                "the limit"
            )
        return text

    return read


@budget()
def read_definition(
    text: str,
    source: str,
    read_template: ReadTemplate,
    environment: Mapping[str, str],
    *,
    folder: Path = _HERE,
    in_use: bool = False,
    escapes: bool = True,
    user: str = DEFAULT_USER,
) -> Definition:
    """Like `loads`, but return the warnings and lines too. Messages name templates in `folder`.

    Without `escapes`, YAML reads the values of text settings, as in releases before 0.17.0.
    """
    report = Report(source, vocabulary.PLACES, in_use=in_use)
    found = rendered = None
    given = environment
    try:
        rendered, environment = _rendered(text, report, given, escapes)
        found = _definition(rendered, report, read_template, environment, folder, user)
        if found is not None and not report.errors:
            for problem in would_not_stay(text, given, found[0]):
                report.error(problem.line, problem.path, problem.message)
    except Stopped:
        pass  # the reason is in the report
    except OverBudget as error:
        raise ServiceError(source, [Problem(0, "", str(error), source)]) from None
    if rendered is not None:
        if numbers := bare_numbers(rendered, environment, report):
            given = {**given, **numbers}
            return read_definition(
                text,
                source,
                read_template,
                given,
                folder=folder,
                in_use=in_use,
                escapes=escapes,
                user=user,
            )
        report.errors = [with_rendered_line(each, rendered, environment) for each in report.errors]
    report.warnings.sort(key=lambda each: (each.source != source, each.source, each.line))
    if rendered is None or found is None or report.errors:
        raise ServiceError(source, sorted(report.errors, key=lambda p: p.line), report.warnings)
    return Definition(found[0], tuple(report.warnings), found[1], rendered.has_escapes)


def _definition(
    rendered: Rendered,
    report: Report,
    read_template: ReadTemplate,
    environment: Mapping[str, str],
    folder: Path,
    user: str,
) -> tuple[ServiceSpec, Locate] | None:
    root = parse(rendered.text, rendered.lines, report, DEFINITION)
    warn_of_lost_text(rendered, environment, root, report)
    if root is None:
        return None
    if isinstance(root, Null):
        report.stop(root.line, "", "is empty")
    warn_of_broken_lines(root, report)
    locate = places_in(root)
    section = open_section(Entry("", root, root.line, ""), vocabulary.SERVICE, report)
    if section is None:
        return None
    if KEY in section.node.entries:
        report.stop(section.node.lines[KEY], KEY, MISPLACED)
    for_tasks = {name: value for name, value in environment.items() if name.startswith(SETTING)}
    if len(for_tasks) > MOST_SETTINGS:
        text = f"found {len(for_tasks)} variables {SETTING}...; at most {MOST_SETTINGS} are allowed"
        report.stop(0, "", text)
    others = (BOOTSTRAP_URI, *REPLACEMENT_SETTINGS)
    settings = for_tasks | {name: environment[name] for name in others if name in environment}
    beside = _beside(read_template, environment.get(CONFIG_TEMPLATE_PATH, ""))
    spec = read_service(section, _all_within(beside), settings, user)
    if not report.errors:
        if large := too_large(spec):
            report.stop(*locate(large[0]), large[1])
        if faulty := next(derived_env_faults(spec), None):  # later checks fill these in
            report.stop(*locate(faulty[0]), faulty[1])
        finders = (too_long, shared_single_node, trigger_faults, port_faults)
        for place, text in chain.from_iterable(find(spec) for find in finders):
            report.error(*locate(place), text)
        for place, text in unresolvable(spec):
            report.warn(*locate(place), text)
        for place, text in chain(
            without_srv_record(spec), misread_switches(spec), doubled_units(spec)
        ):
            report.remark(*locate(place), text)
        for problem in admit(spec, None, Source.FILE, locate=locate):
            report.error(problem.line, problem.path, problem.message)
        for problem in dcos_names(spec, environment, locate):
            report.warn(problem.line, problem.path, problem.message)
        for problem in islice(template_remarks(spec, locate), MOST_REMARKS):
            source = str(folder / problem.source)
            report.warn(problem.line, problem.path, problem.message, source)
    return spec, locate


@budget()
def values_for(text: str, environment: Mapping[str, str]) -> tuple[str, dict[str, object]]:
    """Return the template in svc.yml, and the values for its tags. Raises TemplateError."""
    declared = declared_in(text)
    settings = values_of(declared.settings, environment)
    values = mustache.env_values(settings.in_environment(environment))
    values |= settings.for_tags(declared.template, declared.settings)
    values.setdefault(CONFIG_TEMPLATE_PATH, "")
    if values.get(BOOTSTRAP_URI, "") == "":
        values[BOOTSTRAP_URI] = SDK_BOOTSTRAP  # nothing is fetched from this address
    return declared.template, values


def filled_in(text: str, environment: Mapping[str, str], escapes: bool = True) -> Rendered:
    """Return the YAML that svc.yml becomes with these variables. Raises TemplateError."""
    template, values = values_for(text, environment)
    names = (name for name, each in declared_in(text).settings.items() if each.is_free_text)
    texts = {name: it for name in names if (it := values.get(name)) and isinstance(it, str)}
    return render_with_texts(template, values, texts if escapes else {})


def name_in(text: str, environment: Mapping[str, str]) -> str:
    """Return the name of the service, even if its other settings are wrong; "" if it has none."""
    return text_at(text, environment, "name")


def text_at(text: str, environment: Mapping[str, str], *path: str) -> str:
    """Return the value of a key in a svc.yml that may be invalid; "" if it cannot be read."""
    with suppress(mustache.TemplateError, Stopped):
        if len(text) <= DEFINITION.characters:
            node: object = parse(filled_in(text, environment).text, (), Report(""), DEFINITION)
            for key in path:
                node = node.entries.get(key) if isinstance(node, MapNode) else None
            if isinstance(node, Scalar):
                return node.text
    return ""


def _with_settings(text: str, report: Report, given: Mapping[str, str]) -> dict[str, str]:
    """Return the variables as the file gets them. Raises Stopped, or TemplateError."""
    declared = declared_in(text)
    for problem in declared.warnings:
        report.remark(problem.line, problem.path, problem.message)
    for problem in declared.errors:
        report.error(problem.line, problem.path, problem.message)
    if report.errors:
        raise Stopped
    values = values_of(declared.settings, given)
    check_values(declared, values, given, report)
    if report.errors:
        raise Stopped  # each use of a wrong value would be another error
    return values.in_environment(given)


def _json_keys(text: str) -> set[str]:
    """Return the keys if the text is an object of JSON, or a list that begins with one."""
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        return set()
    top = value[0] if isinstance(value, list) and value else value
    return set(top) if isinstance(top, dict) else set()


def _rendered(
    text: str, report: Report, given: Mapping[str, str], escapes: bool
) -> tuple[Rendered, dict[str, str]]:
    """Return the text with its variables filled in, and those with the defaults. Raises Stopped."""
    if len(text) > DEFINITION.characters:
        report.stop(0, "", too_many_characters(report.source, DEFINITION).problem.message)
    keys = _json_keys(text)
    if keys >= {"name", "principal", "zookeeper"} and keys & {"deploy", "pod-specs"}:
        remedy = "to get the svc.yml of the service, type: holdfast describe --svc-yml"
        report.stop(0, "", f"is the output of `holdfast describe`, not a svc.yml; {remedy}")
    if keys & {"id", "app", "apps", "groups"} and not keys >= {"name", "pods"}:
        command = f"holdfast import {shlex.quote(report.source)} FOLDER"
        report.stop(
            0, "", f"is a definition for Marathon; to make a svc.yml of it, type: {command}"
        )
    try:
        environment = _with_settings(text, report, given)
        rendered = filled_in(text, given, escapes)
    except OverBudget:
        raise
    except mustache.TemplateError as error:
        report.stop(0, "", f"invalid Mustache template: {error}; {KEEP_BRACES}")
    text, settings = declared_in(text).template, declared_in(text).settings
    unset = (each for each in rendered.remarks if each.what == mustache.UNSET_SECTION)
    for name, line, _ in islice(unset, MOST_REMARKS):
        if meant := closest(name, settings, cutoff=0.8):
            report.remark(line, "", f"variable {name} is not set; did you mean setting {meant}?")
    for line, warning in chain(switched_on(text, environment), unit_twice(text, environment)):
        report.remark(line, "", warning)
    for name, line, what in rendered.remarks:
        if what == mustache.EMPTY:
            known = _KNOWN if name.startswith("FRAMEWORK_") else ""
            report.warn(line, "", f"variable {name} is not set, so it is empty here{known}")
        elif what == mustache.KEPT and name.isidentifier():
            report.warn(line, "", f"variable {name} is not set, so {{{{{name}}}}} is not replaced")
        elif what == mustache.ESCAPED:
            told = "escapes special characters as HTML (&quot; for a quote)"
            report.warn(
                line, "", f"{{{{{name}}}}} {told}; to prevent that, write {{{{{{{name}}}}}}}"
            )
    return rendered, environment
