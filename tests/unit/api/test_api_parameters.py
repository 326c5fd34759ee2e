"""The spellings that typed parameters accept: fewer than pydantic's own."""

import pytest

from tests.unit.api.pictures import Source
from tests.unit.api.serving import client_of


@pytest.mark.parametrize(
    ("query", "forced"),
    [("", False), ("force=", False), ("force=false", False), ("force=x&force=true", True)],
)
def test_a_flag_is_true_false_or_empty(query, forced):
    source = Source()
    assert client_of(source).post(f"/v1/pod/etcd-0/restart?{query}").status_code == 200
    assert [command.force for command in source.commands] == [forced]


@pytest.mark.parametrize("value", ["1", "0", "yes", "True"])
def test_other_spellings_of_a_flag_are_refused(value):
    source = Source()
    answer = client_of(source).post(f"/v1/pod/etcd-0/restart?force={value}")
    assert answer.status_code == 400
    assert answer.json() == {"message": "`force` must be true or false. Nothing was changed."}
    assert not source.commands


@pytest.mark.parametrize("value", ["", "0", "1001", "+1", "1.0", "1_0", "{name}"])
def test_a_number_has_only_digits_and_is_in_its_range(value):
    answer = client_of(Source()).get("/v1/events", params={"limit": value})
    assert answer.status_code == 400
    assert answer.json() == {"message": f"limit is {value!r}; expected a number from 1 to 1000."}


def test_an_unknown_instance_is_reported_before_an_invalid_parameter():
    client = client_of(Source())
    assert client.post("/v1/pod/nope/restart?force=x").status_code == 404
    assert client.get("/v1/instances/nope/logs?lines=x").status_code == 404
