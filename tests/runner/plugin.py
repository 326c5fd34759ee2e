"""The runner's plugin for pytest: it runs the chosen tests, and reports tests and outcomes."""

import json
from pathlib import Path

import pytest


def pytest_addoption(parser):
    parser.addoption("--chosen", type=Path, help="run the tests in this JSON list, in its order")
    parser.addoption("--report", type=Path, help="write marks and outcomes into this JSON file")


def pytest_configure(config):
    if config.option.chosen:
        config.pluginmanager.register(Chosen(json.loads(config.option.chosen.read_text())))
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Report(config.option.report))


class Chosen:
    """Imports only the files of these tests. As arguments, thousands of tests would be slow."""

    def __init__(self, ids):
        self.ids = ids
        self.files = {each.partition("::")[0] for each in ids}

    def pytest_ignore_collect(self, collection_path, config):
        if collection_path.suffix == ".py":
            return str(collection_path.relative_to(config.rootpath)) not in self.files
        return None

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        by_id = {item.nodeid: item for item in items}
        items[:] = [by_id[each] for each in self.ids if each in by_id]


class Report:
    """Gives each test one outcome, so that a failed teardown does not also count as a pass."""

    def __init__(self, file):
        self.file, self.outcomes = file, {}

    def pytest_runtest_logreport(self, report):
        is_result = report.when == "call" or not report.passed
        if is_result and self.outcomes.get(report.nodeid) != "failed":
            self.outcomes[report.nodeid] = report.outcome

    def pytest_sessionfinish(self, session):
        marks = {item.nodeid: [mark.name for mark in item.iter_markers()] for item in session.items}
        self.file.write_text(json.dumps({"marks": marks, "outcomes": self.outcomes}))
