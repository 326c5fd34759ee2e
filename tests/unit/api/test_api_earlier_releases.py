"""The keys of 0.1.0, for clients that ask for them and for earlier command lines."""

from dataclasses import replace

import pytest

from holdfast.core.records.plan import PlanStatus
from holdfast.core.recovery.decision import RecoveryChoice, RecoveryDecision
from holdfast.core.recovery.failure import FailureCause
from tests.unit.api.pictures import NOW, SERVICE, Source, plan, well
from tests.unit.api.serving import client_of

EARLIER = {"user-agent": "python-requests/2.32.3", "accept": "application/json"}
OTHERS = [
    {**EARLIER, "accept": "*/*"},
    {**EARLIER, "authorization": "token=of-dcos"},
    {**EARLIER, "user-agent": "Go-http-client/1.1"},
    {**EARLIER, "user-agent": "holdfast/0.3.0"},
]


def lost(*names):
    """Return a view in which the agents of these instances are unreachable."""
    asked = {
        n: RecoveryDecision(n, RecoveryChoice.ASK, "away", NOW, cause=FailureCause.UNREACHABLE)
        for n in names
    }
    return replace(well(), recovery_decisions=asked)


def states(body):
    return {each["name"]: each["state"] for each in body["pods"][0]["instances"]}


def test_details_add_keys_but_no_instances():
    api = client_of(Source(replace(well(), disaster="much is lost")))
    body = api.get("/v1/pod/status?details=true").json()
    assert states(body) == {"etcd-0": "running", "etcd-1": "running"}
    assert (body["left_out"], body["disaster"]) == (["etcd-2"], "much is lost")
    one = api.get("/v1/pod/etcd-0/status?details=true").json()
    assert one == body["pods"][0]["instances"][0] == api.get("/v1/instances/etcd-0").json()
    assert api.get("/v1/pod/etcd-2/status?details=true").status_code == 404


def test_an_earlier_command_line_gets_more_keys_but_the_same_instances():
    api = client_of(Source())
    listed = states(api.get("/v1/pod/status", headers=EARLIER).json())
    assert listed == {"etcd-0": "running", "etcd-1": "running"}
    assert api.get("/v1/pod/etcd-0/status", headers=EARLIER).json()["state"] == "running"
    assert api.get("/v1/pod/etcd-2/status", headers=EARLIER).status_code == 404
    for verb in ("restart", "replace", "pause", "resume"):
        assert verb in api.post(f"/v1/pod/etcd-0/{verb}", headers=EARLIER).json()["message"]


@pytest.mark.parametrize("headers", OTHERS)
def test_other_clients_get_the_keys_of_dcos_commons(headers):
    api = client_of(Source())
    assert api.get("/v1/pod/status", headers=headers).json().keys() == {"service", "pods"}
    assert api.get("/v1/pod/etcd-0/status", headers=headers).json().keys() == {"name", "tasks"}
    assert api.post("/v1/pod/etcd-0/restart", headers=headers).json().keys() == {"pod", "tasks"}


def test_a_program_for_0_2_0_with_the_same_headers_loses_nothing():
    view = replace(well(), taken_at=NOW + 60, plans=(plan("recovery", PlanStatus.COMPLETE),))
    api = client_of(Source(view))
    assert api.get("/v1/plans/recovery", headers=EARLIER).json()["phases"] != []


def test_a_configuration_is_found_by_its_id_without_dashes():
    id_ = "7c1f5a3e-9b2d-4c6f-8a0b-1d2e3f405162"
    api = client_of(Source(replace(well(), configs={id_: replace(SERVICE, user="former")})))
    for path in ("configurations", "definitions"):
        assert api.get(f"/v1/{path}/{id_.replace('-', '')}").json()["user"] == "former"


def test_dangers_name_instances_beyond_max_unavailable():
    def dangers(view):
        return client_of(Source(view)).get("/v1/recover").json()["dangers"]

    both = lost("etcd-0", "etcd-1")
    (danger,) = dangers(both)
    assert danger.startswith("etcd-0, etcd-1 would be without data")
    assert dangers(lost("etcd-0")) == []
    tolerant = replace(SERVICE, pods=(replace(SERVICE.pods[0], max_unavailable=2),))
    assert dangers(replace(both, service=tolerant)) == []
