"""Each task of services/hdfs gets the modules that its commands need, and no others."""

import ast
import re

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.load import load
from tests.sampling import sample

SERVICE = load(SERVICES / "hdfs" / FILE, {"BACKUP_REPOSITORY": "archive"})
SOURCES = {
    file.stem: file.read_text()
    for folder in ("hdfs", "shared")
    for file in (SERVICES / folder).glob("*.py")
}
TASKS = {
    f"{pod.type}-{task.name}": (pod, task)
    for pod in SERVICE.pods
    for task in pod.tasks
    if not task.backup
}


def needed(*parts):
    """Return the programs that these parts of svc.yml run, and all that those import."""
    waiting, found = re.findall(r"python3 (\w+)\.py", repr(parts)), set()
    while waiting:
        found.add(name := waiting.pop())
        for each in ast.walk(ast.parse(SOURCES[name])):
            if isinstance(each, ast.Import | ast.ImportFrom):
                names = {getattr(each, "module", None)} - {None} or {n.name for n in each.names}
                waiting += names & SOURCES.keys() - found
    return found


@pytest.mark.parametrize("name", sample(TASKS))
def test_a_task_has_exactly_the_modules_of_its_commands(name):
    pod, task = TASKS[name]
    commands = [task.cmd, task.readiness_check, task.health_check]
    if task.name == "node":
        commands.append(pod.hooks)
    if task.name == "client":  # backups and restores have no files of their own
        commands += [(each.cmd, each.backup) for each in pod.tasks if each.backup]
    given = {c.dest.removesuffix(".py"): c.content for c in task.configs if c.dest.endswith(".py")}
    assert given.keys() == needed(commands) != set()
    assert [module for module, text in given.items() if text != SOURCES[module]] == []
