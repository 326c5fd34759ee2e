"""A stored definition names what it requires, and a reader never drops a part of it."""

import copy
import dataclasses
import enum
import json
import typing
from pathlib import Path

import pytest

from holdfast import releases
from holdfast.core.records.load import BadRecord, open_ledger
from holdfast.core.records.scheduler_starts import SchedulerStart, start_from_json, start_to_json
from holdfast.ready_made import FILE, SERVICES
from holdfast.service.encode import UnknownSetting, config_id, from_json, to_json, with_all_keys
from holdfast.service.load import load
from holdfast.service.model import (
    ExternalVolumeSpec,
    Goal,
    GrowthRule,
    KillSignal,
    PhaseSpec,
    PlanSpec,
    PodSpec,
    ServiceSpec,
    TaskSpec,
    VolumeSpec,
)

KEYS = json.loads((Path(__file__).parent / "definition_keys.json").read_text())
"""The keys of the model and their defaults: `format 2` is closed, `later` only grows."""


def service(fenced=False, signal=KillSignal.SIGTERM, grow=None):
    volumes = (VolumeSpec("data", 10, grow=grow),)
    task = TaskSpec("t", Goal.RUNNING, "run", 1, 32, volumes=volumes, kill_signal=signal)
    external = (ExternalVolumeSpec("e", "driver", "path", fenced=fenced),)
    pod = PodSpec("node", 1, (task,), external_volumes=external)
    plan = PlanSpec("deploy", (PhaseSpec("node", "node"),))
    return ServiceSpec("data", "root", "p", "z:1", (pod,), plan)


def model_keys(kind=ServiceSpec):
    """Return each field and enum member below `kind`, with its default or value as text."""
    found = {}
    if isinstance(kind, type) and issubclass(kind, enum.Enum):
        return {f"{kind.__name__}.{member.name}": member.value for member in kind}
    if dataclasses.is_dataclass(kind):
        for field in dataclasses.fields(kind):
            default = field.default
            if field.default_factory is not dataclasses.MISSING:
                default = field.default_factory()
            if dataclasses.is_dataclass(default):
                parts = dataclasses.fields(default)
                default = {
                    part.name: getattr(default, part.name)
                    for part in parts
                    if getattr(default, part.name) != part.default
                }
            text = "required" if default is dataclasses.MISSING else json.dumps(default)
            found[f"{kind.__name__}.{field.name}"] = text
    elif hasattr(kind, "_fields"):
        found = {f"{kind.__name__}.{name}": "positional" for name in kind._fields}
    for inner in typing.get_type_hints(kind).values() if found else typing.get_args(kind):
        found |= model_keys(inner)
    return found


def test_each_key_added_since_format_2_declares_a_feature():
    declared = [key for feature in releases.DECLARED.values() for key in feature.keys]
    added = model_keys().keys() - KEYS["format 2"].keys()
    assert sorted(declared) == sorted(added), "declare each new key in releases.DECLARED"


def test_no_key_goes_and_no_default_changes():
    assert model_keys() == KEYS["format 2"] | KEYS["later"], (
        "stored definitions and their ids depend on these defaults. Add a new key to `later` in "
        "definition_keys.json; change a default only where svc.yml is read"
    )
    assert "positional" not in KEYS["later"].values(), "earlier releases cannot read a longer list"


def test_a_key_that_is_not_used_is_not_written():
    record = to_json(service())
    assert "requires" not in record
    assert "fenced" not in record["pods"][0]["external_volumes"][0]
    assert record["pods"][0]["min_ready_secs"] == 15
    assert from_json(record) == service()


def test_a_key_that_is_used_is_required():
    record = to_json(service(fenced=True))
    assert record["requires"] == ["fenced"]
    assert from_json(record) == service(fenced=True)


def test_a_declaration_is_all_that_a_new_key_or_value_needs(monkeypatch):
    later = {
        "grow": releases.Feature(4, ("VolumeSpec.grow",)),
        "approve": releases.Feature(4, ("GrowthRule.approve",)),
        "hup": releases.Feature(4, ("KillSignal.SIGHUP",)),
    }
    monkeypatch.setattr(releases, "DECLARED", later)
    plain = to_json(service())
    assert "requires" not in plain
    assert "grow" not in plain["pods"][0]["tasks"][0]["volumes"][0]
    assert to_json(service(grow=GrowthRule(20)))["requires"] == ["grow"]
    everything = service(signal=KillSignal.SIGHUP, grow=GrowthRule(20, approve=True))
    assert to_json(everything)["requires"] == ["approve", "grow", "hup"]


@pytest.mark.parametrize("fenced", [False, True])
def test_a_record_with_all_keys_and_without_requires_keeps_its_id(fenced):
    assert config_id(from_json(with_all_keys(service(fenced)))) == config_id(service(fenced))


def test_an_unknown_feature_is_refused():
    with pytest.raises(UnknownSetting, match="requires teleport, which Holdfast"):
        from_json({**to_json(service()), "requires": ["fenced", "teleport"]})


@pytest.mark.parametrize(
    "path",
    [
        (),
        ("disaster",),
        ("deploy", "phases", 0),
        ("pods", 0, "hooks"),
        ("pods", 0, "tasks", 0, "volumes", 0),
        ("pods", 0, "tasks", 0, "volumes", 0, "grow"),
    ],
)
def test_an_unknown_key_is_refused_at_any_depth(path):
    record = copy.deepcopy(to_json(service(grow=GrowthRule(20))))
    part = record
    for step in path:
        part = part[step]
    part["teleport"] = "a secret"
    stored = {"target": {"id": "c", "updating": False}, "configs/c": record}
    with pytest.raises(BadRecord) as refused:
        open_ledger(stored, service())
    assert f"has the key {'.'.join(map(str, (*path, 'teleport')))}," in str(refused.value)
    assert "a secret" not in str(refused.value)


def test_a_start_requires_what_its_definition_does():
    assert "requires" not in start_to_json(SchedulerStart("here", service()))
    start = SchedulerStart("here", service(fenced=True))
    record = start_to_json(start)
    assert record["requires"] == ["fenced"]
    assert start_from_json(record) == start
    record["definition"]["pods"][0]["teleport"] = True
    with pytest.raises(UnknownSetting):
        start_from_json(record)


def test_a_waiting_ready_made_definition_does_not_prevent_a_downgrade():
    start = SchedulerStart("here", load(SERVICES / "etcd" / FILE, {}), held=True)
    assert "lost-majority" in to_json(start.definition)["requires"]
    record = start_to_json(start)
    assert max(releases.FEATURES[each] for each in record["requires"]) < 12
    assert start_from_json(record) == start
