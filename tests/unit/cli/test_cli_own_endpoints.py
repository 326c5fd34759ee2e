"""Commands work for a service whose endpoints have the names of the routes that they ask."""

import pytest
from fastapi import FastAPI

from holdfast_cli.client.connection import Connection
from holdfast_cli.display.watched import work_of
from tests.unit.api.serving import serving
from tests.unit.api.test_api_own_endpoints import NEW, with_endpoints


@pytest.mark.parametrize(
    ("command", "key"), [("status", "pods"), ("conditions", "verdict"), ("agents", "master_error")]
)
def test_a_command_gets_the_built_in_answer(run, source, command, key):
    source.view = with_endpoints(*NEW)
    assert f'"{key}"' in run(command, "--json").stdout


def test_addresses_are_not_taken_for_work(url, source):
    source.view = with_endpoints("work")
    assert all("kind" in each for each in work_of(Connection(url)))
    earlier = FastAPI()
    earlier.get("/v1/work")(lambda: {"work": ["10.0.0.1"]})
    with serving(earlier) as address:
        assert work_of(Connection(address)) == ()
