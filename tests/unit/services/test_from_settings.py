"""The READMEs and the package follow the `settings` of the ready-made services."""

import json

from holdfast.service.settings.section import declared_in
from tests.unit.services import from_settings


def test_no_file_is_outdated():
    names = [str(file.relative_to(from_settings.ROOT)) for file in from_settings.outdated()]
    assert not names, f"outdated: {', '.join(names)}. Run python -m {from_settings.__name__}"


def test_each_variable_is_declared_and_described():
    for name, settings in from_settings.services().items():
        text = (from_settings.ROOT / "services" / name / "svc.yml").read_text()
        assert declared_in(text).names == {s.name for s, _ in settings if s.description}, name


def test_the_options_of_nodes_have_the_defaults_of_etcd():
    nodes = json.loads(from_settings.CONFIG.read_text())["properties"]["nodes"]["properties"]
    defaults = {setting.name: default for setting, default in from_settings.services()["etcd"]}
    differ = [
        option
        for name, option in from_settings.OF_NODES.items()
        if str(nodes[option]["default"]) != defaults[name]
    ]
    assert differ == ["placement"]  # DC/OS has zones
