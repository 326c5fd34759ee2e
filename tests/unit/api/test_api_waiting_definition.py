"""The update that a scheduler advises after an upgrade keeps the scheduler's settings."""

from dataclasses import replace

import pytest
from fastapi.testclient import TestClient

from holdfast import ready_made
from holdfast.service.used_variables import settings_in
from tests.unit.api.pictures import Source, well
from tests.unit.api.serving import single_app

YAML = """
name: /team/etcd.prod
pods:
  web:
    count: {{#COUNT}}{{COUNT}}{{/COUNT}}{{^COUNT}}3{{/COUNT}}
    tasks:
      server: {goal: RUNNING, cmd: serve, cpus: 1, memory: 32}
"""


@pytest.mark.parametrize(
    ("held", "body", "count"),
    [
        (True, {"merge": True}, 5),
        (True, {"merge": True, "environment": {"COUNT": "7"}}, 7),
        (True, {"merge": False}, 3),
        (False, {"merge": True}, 3),
    ],
)
def test_settings_are_filled_in_only_while_the_definition_waits(held, body, count):
    source = Source(replace(well(), ready_made_update_waits=held))
    app = single_app(source, names=["testserver"], settings={"COUNT": "5"})
    with TestClient(app) as client:
        answer = client.put("/v1/configurations/target", json={"yaml": YAML, **body})
    assert answer.is_success, answer.text
    assert source.defined[0].spec.pods[0].count == count


def test_other_variables_of_the_scheduler_are_no_settings():
    settings = {"NODE_MEM": "128", "TASKCFG_ALL_A": "b"}
    others = {"CREDENTIALS": "secret", "HOLDFAST_SECRET_A": "secret", "PATH": "/bin"}
    text = (ready_made.SERVICES / "etcd" / "svc.yml").read_text()
    assert settings_in(text, settings | others) == settings
