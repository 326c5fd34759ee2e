"""Collects what the programs and their files declare: no scheduler runs for it."""

import importlib.util
import inspect
import json
import re
import runpy
import sys
from functools import cache

import click

from tests.surface.facts import at_most, with_value
from tests.surface.scheduler import PROGRAMS

PACKAGES = ("scheduler", "executor", "cli", "playground")


@cache
def program(name):
    """Return the click command behind an installed program."""
    return runpy.run_path(str(PROGRAMS / name))["main"]


def _modules(package):
    program("holdfast"), program("holdfast-scheduler")
    return [module for name, module in list(sys.modules.items()) if name.split(".")[0] == package]


def _named(name, kind=object):
    """Return the scheduler's only object of that name and kind, in whichever module it is."""
    named = (vars(module)[name] for module in _modules("holdfast") if name in vars(module))
    found = {id(each): each for each in named if isinstance(each, kind)}
    assert len(found) == 1, f"expected one {name} in the scheduler, found {len(found)}"
    return found.popitem()[1]


def _section(root, page, heading):
    (file,) = root.glob(page)  # A pattern, because pages move between releases.
    found = re.search(rf"(?ms)^## {heading}$(.*?)(?=^## |\Z)", file.read_text())
    assert found, f"{page} has no section {heading}"
    return found[1]


@cache
def _source(root):
    files = (file for package in PACKAGES for file in (root / package).rglob("*.py"))
    return "\n".join(file.read_text() for file in files)


# -- command lines


def commands(_root):
    """Commands, arguments, options, their choices, defaults and variables."""
    from holdfast_cli import dcos

    trees = {name: program(name) for name in ("holdfast", "holdfast-scheduler")}
    for name, command in trees.items():
        yield from _command(name, command)
    plugin = dcos.command("holdfast", {})
    for word, command in plugin.commands.items():
        yield f"command dcos holdfast {word}"
        if command is not trees["holdfast"].commands.get(word):
            yield from _command(f"dcos holdfast {word}", command)
    yield from _parameters("dcos holdfast", plugin)


def _command(name, command):
    yield f"command {name}"
    yield from _parameters(name, command)
    for word in getattr(command, "commands", ()):
        _, below, _ = command.resolve_command(click.Context(command), [word])
        yield from _command(f"{name} {word}", below)


def _parameters(name, command):
    prefix = command.context_settings.get("auto_envvar_prefix")
    required, arguments = [], 0
    for parameter in command.params:
        if isinstance(parameter, click.Argument):
            arguments += 1
            word = f"argument-{arguments}"
            yield f"option {name} {word}"
        else:
            word = max(parameter.opts, key=len)
            for spelling in (*parameter.opts, *parameter.secondary_opts):
                yield f"option {name} {spelling}{'' if parameter.is_flag else ' VALUE'}"
            if prefix and parameter.allow_from_autoenv and not parameter.envvar:
                yield f"variable {name} {word} {prefix}_{parameter.name.upper()}"
        required += [word] if parameter.required else []
        if parameter.multiple or parameter.nargs < 0:
            yield f"option {name} {word} repeatable"
        for choice in getattr(parameter.type, "choices", ()):
            yield f"option {name} {word} choice {choice}"
        if isinstance(parameter.default, str | int | float) and parameter.default is not False:
            yield with_value(f"default {name} {word}", parameter.default)
        names = [parameter.envvar] if isinstance(parameter.envvar, str) else parameter.envvar
        for variable in names or ():
            yield f"variable {name} {word} {variable}"
    yield at_most(f"requires {name}", required)


def exit_codes(_root):
    """The codes that the programs define. `observed` has which one a command ends with."""
    for name, package in (("holdfast", "holdfast_cli"), ("holdfast-scheduler", "holdfast")):
        for module in _modules(package):
            for word, value in vars(module).items():
                is_error = inspect.isclass(value) and issubclass(value, click.ClickException)
                if is_error or word.startswith("EXIT_"):
                    yield f"exit-code {name} {value.exit_code if is_error else value}"


# -- variables and metrics


def scheduler_variables(_root):
    """The variables that the scheduler reads besides those of its options."""
    asked = []

    class Environment(dict):
        def get(self, name, default=None):
            asked.append(name)
            return default

    _named("read_settings")(Environment())
    return (f"variable holdfast-scheduler {name}" for name in (*asked, *_named("IGNORED", dict)))


def documented_variables(root):
    """Variables that the manual names and the code has, such as those of backups."""
    kinds = ("svc-yml", "svc-yml/*", "backup*", "restoring", "endpoints", "switchover", "cli")
    pages = [page for kind in kinds for page in (root / "docs").rglob(f"{kind}.md")]
    text = "\n".join(page.read_text() for page in pages)
    names = set(re.findall(r"\b(?!GET_|SVC_YML)[A-Z][A-Z0-9]+(?:_[A-Z0-9]+)+\b", text))
    in_code = set(re.findall(r"""["']([A-Z][A-Z0-9_]+)["']""", _source(root)))
    in_code.add("SSL_CERT_FILE")  # OpenSSL reads it for the executor's downloads
    return (f"variable documented {name}" for name in names & in_code)


def documented_metrics(root):
    """Metrics that the manual names and the code has. Many exist only in rare situations."""
    section = _section(root, "docs/**/api.md", "Metrics")
    in_code = {name.replace(".", "_") for name in re.findall(r'"([a-z_.]+)"', _source(root))}
    for name, labels in re.findall(r"`([a-z_.]+)(?:\{([a-z_,]+)\})?`", section):
        if name.replace(".", "_") in in_code:
            yield f"metric documented {name}"
            yield from (f"metric documented {name} {one}" for one in labels.split(",") if one)


# -- definitions


def svc_yml_keys(root):
    """The keys of svc.yml and the words they take, according to its reader."""
    committed = root / "docs" / "svc-yml-keys.md"  # up to release 0.2.0
    if committed.exists():
        page = committed.read_text()
    else:
        page = importlib.import_module("tests.surface.accepted_keys").tables(root)
    for heading, table in re.findall(r"(?ms)^## (.*?)$(.*?)(?=^## |\Z)", page):
        rows = re.findall(r"(?m)^\| `(.+?)` \| (.*?) \| ?(.*?) ?\|$", table)
        for path in re.findall("`(.+?)`", heading) or [""]:
            for key, takes, _ in rows:
                yield f"svc.yml {path}.{key}"
                if re.fullmatch(r"([\w-]+, )*[\w-]+ or [\w-]+", takes):
                    yield from (f"svc.yml {path}.{key} {w}" for w in re.split(", | or ", takes))
            required = (key for key, _, remark in rows if remark == "required")
            yield at_most(f"svc.yml {path or '.'} requires", required)


def ready_made_services(root):
    """The parameters of each ready-made service, and their defaults."""
    for file in (root / "services").glob("*/svc.yml"):
        name, text = file.parent.name, file.read_text()
        for parameter in re.findall(r"{{[{#^&]?\s*([A-Z][A-Z0-9_]*)", text):
            yield f"service {name} {parameter}"
        for parameter, default in re.findall(r"{{\^(\w+)}}([^{\n]*){{/\1}}", text):
            yield with_value(f"service {name} {parameter}", default)
        if "\nsettings:" in text:  # since 0.12.0
            yield from _settings(f"service {name}", text)


def _settings(service, text):
    """The defaults are those that a service of an earlier release goes on with.

    A setting that stays may have another one for new services. SPREAD forbids no agent.
    """
    former = _named("with_staying")(text, {}, {}) if "    stays: " in text else {}
    for name, value in _named("values_of")(_named("declared_in")(text).settings, former).of.items():
        yield f"{service} {name}"
        if value.text:
            yield with_value(f"{service} {name}", value.text.replace(', ["@zone", "SPREAD"]', ""))


def package_options(root):
    """The options of the DC/OS package."""

    def options(path, schema):
        yield f"package {path} {schema['type']}"
        if "default" in schema:
            yield with_value(f"package {path}", schema["default"])
        yield from (f"package {path} choice {choice}" for choice in schema.get("enum", ()))
        below = schema.get("properties", {})
        if below:
            needed = (key for key in schema.get("required", ()) if "default" not in below[key])
            yield at_most(f"package {path} requires", needed)
        for key, inner in below.items():
            yield from options(f"{path.rstrip('.')}.{key}", inner)

    return options(".", json.loads((root / "universe-package" / "config.json").read_text()))


# -- Python


def python_api(root):
    """All of `holdfast.pymesos`, and what the manual names of `holdfast_playground`."""
    if importlib.util.find_spec("holdfast.pymesos"):  # since 0.2.0
        package = importlib.import_module("holdfast.pymesos")
        for name in package.__all__:
            yield from _python(f"holdfast.pymesos.{name}", getattr(package, name))
    if (root / "tests" / "cluster" / "README.md").exists():  # since 0.3.0
        faults = _section(root, "tests/cluster/README.md", "Faults")
    else:
        faults = _section(root, "docs/testing.md", "Faults of real clusters")
    quoted = re.findall(r"`([^`\n]+)`", faults)
    named = set(re.findall(r"\w+", " ".join(quoted)))
    for module_name in ("faults", "cluster", "spec", "network"):
        module = importlib.import_module(f"holdfast_playground.{module_name}")
        for name, value in vars(module).items():
            is_own = getattr(value, "__module__", None) == module.__name__
            if is_own and (name in named or name == "Network"):
                yield from _python(f"{module.__name__}.{name}", value, named)


def _python(name, value, only=None):
    yield f"python {name}"
    if inspect.isclass(value):
        for member in dir(value):
            if not member.startswith("_") and (only is None or member in only):
                yield from _python(f"{name}.{member}", getattr(value, member))
        if name.endswith((".Cluster", ".Network")):
            return  # users get these from a function
    if inspect.isclass(value) or inspect.isfunction(value):
        parameters = inspect.signature(value).parameters.values()
        for place, each in enumerate(parameters, 1):
            yield f"python {name} takes {each.name}"
            if each.kind is each.POSITIONAL_OR_KEYWORD and each.default is each.empty:
                yield f"python {name} takes {each.name} as argument {place}"
        named = (one for one in parameters if one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD))
        yield at_most(f"python {name} requires", (p.name for p in named if p.default is p.empty))


PARTS = (
    commands,
    exit_codes,
    scheduler_variables,
    documented_variables,
    documented_metrics,
    svc_yml_keys,
    ready_made_services,
    package_options,
    python_api,
)
