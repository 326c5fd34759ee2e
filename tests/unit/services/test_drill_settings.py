"""The setting DRILLS of the ready-made services adds a probe, and changes nothing else."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.service.load import load
from tests.collecting import files
from tests.sampling import sample
from tests.unit.services.test_imports import OURS, SERVICES, imports

WITH_DRILLS = [
    file for file in sorted(files("*/svc.yml", SERVICES)) if "DRILLS" in file.read_text()
]


@pytest.mark.parametrize("file", sample(WITH_DRILLS), ids=lambda file: file.parent.name)
def test_drills_restart_nothing_and_their_probe_has_its_modules(file):
    schedule = {"DRILL_EVERY": "2h", "DRILL_HOURS": "8-12", "DRILL_WEEKDAYS": "tue"}
    spec = load(file, {"DRILLS": "true", **schedule})
    assert replace(spec, drills=None) == load(file, schedule)
    when = spec.drills.schedule
    assert (when.every, when.hours, when.weekdays) == (7200, (8, 12), (1,))
    probe = spec.drills.probe.files
    programs = {Path(each.path).stem: each.content for each in probe if each.path.endswith(".py")}
    known = set(programs)
    if "PYTHONPATH=." in spec.drills.probe.write:
        task = spec.pod(spec.drills.probe.pod).task(spec.drills.probe.task)
        known |= {Path(each.dest).stem for each in task.configs}
    assert {name for text in programs.values() for name in imports(text)} & OURS <= known


@pytest.mark.parametrize("name", ["postgres", "redis"])
def test_a_single_server_loses_no_disk_and_its_only_copy_must_be_typed(name):
    drills = load(SERVICES / name / "svc.yml", {"DRILLS": "true", "STORAGE": "ceph"}).drills
    assert (drills.scenario("lose-disk"), drills.only_copy, drills.schedule) == (None, (), None)
