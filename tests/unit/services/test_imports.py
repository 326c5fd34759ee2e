"""A task writes only its own config files, so it needs each module that its programs import."""

import ast
from pathlib import Path

import pytest

from holdfast.service.load import load
from tests.sampling import sample

SERVICES = Path(__file__).parents[3] / "services"
OURS = {file.stem for file in SERVICES.glob("*/*.py")}


def imports(source):
    for node in ast.parse(source).body:
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module


@pytest.mark.parametrize(
    "file", sample(sorted(SERVICES.glob("*/svc.yml"))), ids=lambda f: f.parent.name
)
def test_each_task_has_the_modules_that_it_imports(file):
    missing = set()
    for task in (task for pod in load(file, {}).pods for task in pod.tasks):
        programs = {Path(c.dest).stem: c.content for c in task.configs if c.dest.endswith(".py")}
        needed = {name for source in programs.values() for name in imports(source)}
        missing |= {(task.name, name) for name in needed & OURS - programs.keys()}
    assert missing == set()
