"""Commands have the operator name an instance whose unreachable task may still write."""

import pytest

from holdfast.api.routes import pod_bodies
from holdfast.core.records.external_writers import PossibleWriter


@pytest.fixture(autouse=True)
def writer(monkeypatch):
    found = PossibleWriter("etcd-0", "10.0.0.7", ("d/v_0",), ("task",), unreachable=True, since=0.0)
    monkeypatch.setattr(pod_bodies, "unreachable_writers", lambda *_: [found])
    monkeypatch.setattr(pod_bodies, "loss_by_replacement", lambda *_: None)


def test_replace_asks_for_the_name(run, source):
    refused = run("pod", "replace", "etcd-0", "--force", typed="y\n")
    assert "may still run on 10.0.0.7 and write to the external volume d/v_0" in refused.output
    assert (refused.exit_code, source.commands) == (1, [])
    assert run("pod", "replace", "etcd-0", typed="etcd-0\n").exit_code == 0
    assert [(given.stopped, given.journal_arguments()) for given in source.commands] == [
        (("etcd-0",), ["stopped"])
    ]


@pytest.mark.parametrize("verb", ["replace", "restart"])
def test_the_option_must_name_the_instance(run, source, verb):
    assert run("pod", verb, "etcd-0", "--yes-stopped", "etcd-1").exit_code == 2
    assert run("pod", verb, "etcd-0", "--yes-stopped", "etcd-0").exit_code == 0
    assert [(given.stopped, given.journal_arguments()) for given in source.commands] == [
        (("etcd-0",), ["stopped"])
    ]
