"""An external volume with an `exact-name` keeps that name, and has one writer."""

import json

import pytest

from holdfast.core.launch.containers import foreign_volumes
from holdfast.service.advice import advice
from holdfast.service.changes import pod_changed, refusals
from tests.unit.service.definitions import model, only

PORTWORX = {"type": "DOCKER", "driver-name": "pxd"}
CSI = {"type": "CSI", "plugin": "p", "access-mode": "MULTI_NODE_SINGLE_WRITER"}


def service(*names, count=1, entry="disk", key="exact-name", kind=PORTWORX, **more):
    """Return a definition with a pod for each name."""
    pods = {
        type_: {
            "count": count,
            "external-volumes": {entry: {**kind, "container-path": "disk", key: name, **more}},
            "tasks": {"server": {"goal": "RUNNING", "cmd": "run", "cpus": 1, "memory": 64}},
        }
        for type_, name in zip("ab", names, strict=False)
    }
    return json.dumps({"name": "db", "pods": pods}, indent=1)


@pytest.mark.parametrize("name", ["db", "/a/b", "size=5,name=db{index},repl=3"])
def test_the_driver_gets_the_name_and_nothing_else(name):
    (volume,) = foreign_volumes("db", model(service(name)).pods[0], 0)
    assert volume["source"]["docker_volume"] == {"driver": "pxd", "name": name.format(index=0)}


@pytest.mark.parametrize(
    ("names", "how"),
    [
        (["db"], {"count": 2}),
        (["db"], {"count": 2, "fenced": True}),
        (["db"], {"count": 2, "kind": CSI}),
        (["name=db,size=1{index}"], {"count": 2}),
        (["db", "size=5;name=db"], {}),
        (["db{index}", "db0"], {}),
    ],
)
def test_two_writers_are_refused_unless_it_is_shared_or_only_read(names, how):
    assert "would both write to" in only(service(*names, **how))[1]
    (warning,) = advice(model(service(*names, **how, shared=True)))
    assert "both write to" in warning.message
    assert model(service(*names, **how, **{"volume-mode": "RO"}))


def test_an_update_takes_another_volume_only_with_another_entry():
    old, misspelt = model(service("db-0")), model(service("bd-0"))
    (problem,) = refusals(old, misspelt)
    assert "from pxd/db-0 to pxd/bd-0" in problem.message
    assert refusals(old, model(service("db-0", key="volume-name")))
    assert not refusals(misspelt, old, [old])
    assert not refusals(old, model(service("bd-0", entry="other")))
    assert not refusals(old, model(service("db", key="volume-name")))
    assert not refusals(old, model(service("size=9,name=db-{index}", count=2)))
    assert not pod_changed(old.pods[0], model(service("db-0", shared=True)).pods[0])
