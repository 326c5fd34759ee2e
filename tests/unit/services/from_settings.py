"""Makes files from the `settings` of the ready-made services: the tables in the manual, and the
options of the package for DC/OS.

`python -m tests.unit.services.from_settings` writes those that are outdated.
"""

import json
import re
from collections import Counter
from pathlib import Path

from holdfast.service.settings.model import UNITS, Type
from holdfast.service.settings.present import present_settings
from tests.collecting import files

ROOT = Path(__file__).parents[3]
CONFIG = ROOT / "universe-package" / "config.json"
APP = ROOT / "universe-package" / "marathon.json.mustache"
SHARED = ROOT / "docs" / "services" / "services.md"

DEFAULT_SERVICE = "etcd"
OF_NODES = {
    **{"NODE_COUNT": "count", "NODE_CPUS": "cpus", "NODE_MEM": "mem", "NODE_DISK": "disk"},
    **{"PLACEMENT_CONSTRAINT": "placement", "CLIENT_PORT": "client_port", "PEER_PORT": "peer_port"},
}
"""The settings of etcd that are options of the group `nodes`."""

OWN_GROUPS = ("service", "nodes", "security", "backoff")
_WITH_UNIT = "[0-9.][0-9. A-Za-z]*"
PATTERNS = {
    Type.INTEGER: "-?[0-9]+",
    Type.PORT: "[0-9]{1,5}",
    **dict.fromkeys((*UNITS, Type.DURATION), _WITH_UNIT),
}


def services(**variables):
    """Return the settings of each service, each with its default."""
    return {
        file.parent.name: [
            (setting, value.default)
            for setting, value in present_settings(file.read_text(), variables).listed()
        ]
        for file in sorted(files("services/*/svc.yml", ROOT))
    }


def _kind(setting):
    if setting.one_of:
        return setting.limits
    kind = {Type.SIZE: "size in MB", Type.CPUS: "CPUs"}.get(setting.type, setting.type.value)
    return ", ".join(filter(None, (kind, setting.limits)))


def _rows(settings, with_runtimes):
    """Return the row of each setting in a table, by the name of the setting."""
    others = {setting.name: default for setting, default in with_runtimes}

    def row(setting, default):
        shown = "required" if setting.required else default and f"`{default}`"
        if (other := others[setting.name]) != default:
            shown = f"`{other}` with runtimes" + (f", else {shown}" if shown else "")
        cells = (f"`{setting.name}`", _kind(setting), shown, setting.description)
        return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"

    return {setting.name: row(setting, default) for setting, default in settings}


def _with_table(file, heading, introduction, rows):
    """Return the page with the table in its section, which is the last one if it is new."""
    section = (
        f"## {heading}\n\n<!-- Made from svc.yml by python -m {__spec__.name} -->\n"
        f"{introduction}\n\n| setting | type | default | meaning |\n| --- | --- | --- | --- |\n"
    ) + "".join(rows)
    before, _, rest = file.read_text().partition(f"\n## {heading}\n")
    after = re.search(r"(?ms)^## .*", rest)
    return f"{before.rstrip()}\n\n{section}" + (f"\n{after[0]}" if after else "")


def pages(plain, with_runtimes):
    """Return the pages with settings. A row that most services have is only on the shared page."""
    names = {file: file.parent.name for file in files("services/*/README.md", ROOT)}
    tables = {file: _rows(plain[name], with_runtimes[name]) for file, name in names.items()}
    counts = Counter(item for rows in tables.values() for item in rows.items())
    common = dict(sorted(item for item, count in counts.items() if count > len(tables) / 2))
    introduction = "These settings apply unless the page of a service says otherwise."
    made = {SHARED: _with_table(SHARED, "Common settings", introduction, common.values())}
    for file, rows in tables.items():
        lacking = ", ".join(f"`{setting}`" for setting in common if setting not in rows)
        introduction = (
            "The [common settings](../../docs/services/services.md#common-settings) also apply"
            + (f", except {lacking}." if lacking else ".")
        )
        own = [row for row in rows.values() if row not in common.values()]
        made[file] = _with_table(file, "All settings", introduction, own)
    return made


def _options(name, settings):
    """Return those settings that no other option of the package sets."""
    taken = OF_NODES if name == DEFAULT_SERVICE else ()
    return [
        (setting, default)
        for setting, default in settings
        if not setting.name.startswith(("FRAMEWORK_", "HOLDFAST_")) and setting.name not in taken
    ]


def _option(setting, default):
    """An option is a text, so that it can have a unit, and can be empty for the default."""
    about = f"{setting.description.rstrip('.')}."
    if setting.type is not Type.TEXT and setting.type is not Type.BOOLEAN:
        about += f" Type: {_kind(setting)}."
    about += f" When empty: {default}." if default else ""
    option = {"description": about, "type": "string", "default": ""}
    if choices := ("true", "false") if setting.type is Type.BOOLEAN else setting.one_of:
        option["enum"] = ["", *choices]
    elif setting.type in PATTERNS:
        option["pattern"] = f"^({PATTERNS[setting.type]})?$"
    return option


def config(known, text):
    """Return config.json with a group for each service, which only that service may use."""
    schema = json.loads(text)
    groups = {name: schema["properties"][name] for name in OWN_GROUPS}
    chosen_by = {name: [name, ""] if name == DEFAULT_SERVICE else [name] for name in known}
    groups["service"]["properties"]["ready_made"]["enum"] = ["", *sorted(known)]
    rules = []
    for name, settings in known.items():
        when = f"service.ready_made is {' or '.join(each or 'empty' for each in chosen_by[name])}"
        groups[name] = {
            "type": "object",
            "description": f"The settings of {name}, if {when}.",
            "additionalProperties": False,
            "properties": {s.name.lower(): _option(s, d) for s, d in _options(name, settings)},
        }
        chosen = {"service": {"properties": {"ready_made": {"enum": chosen_by[name]}}}}
        unused = {name: {"additionalProperties": {"enum": [""]}}}
        title = f"the group {name} can be used only if {when}"
        rules.append({"title": title, "anyOf": [{"properties": chosen}, {"properties": unused}]})
    return _as_text({**schema, "properties": groups, "allOf": rules}) + "\n"


def _as_text(value, indent=""):
    """Return JSON that has each rule and each list of words in one line."""
    inner = f"{indent}  "
    if isinstance(value, dict) and value:
        items = (f"{inner}{json.dumps(k)}: {_as_text(v, inner)}" for k, v in value.items())
        return "{\n" + ",\n".join(items) + f"\n{indent}}}"
    if isinstance(value, list) and isinstance(value[0], dict):
        return "[\n" + ",\n".join(inner + json.dumps(each) for each in value) + f"\n{indent}]"
    return json.dumps(value)


def app(known, text):
    """Return the template of the app with a variable for each of these options that is set."""
    lines = [
        f'    {{{{#{option}}}}}"{setting.name}": "{{{{{option}}}}}",{{{{/{option}}}}}\n'
        for name, settings in known.items()
        for setting, _ in _options(name, settings)
        for option in [f"{name}.{setting.name.lower()}"]
    ]
    start, end = "    {{/service.ready_made}}\n", '    "PACKAGE_NAME"'
    return text[: text.index(start)] + start + "".join(lines) + text[text.index(end) :]


def outdated():
    """Return what each file should contain that does not."""
    plain, known = services(), services(HOLDFAST_RUNTIMES="true")
    made = {CONFIG: config(known, CONFIG.read_text()), APP: app(known, APP.read_text())}
    made |= pages(plain, known)
    return {file: text for file, text in made.items() if text != file.read_text()}


if __name__ == "__main__":
    for path, content in outdated().items():
        path.write_text(content)
        print(path.relative_to(ROOT))
