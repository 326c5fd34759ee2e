"""After lost records, all classes are searched, and a forgotten volume stays forgotten."""

from dataclasses import replace

import pytest

from holdfast.agent.ceph.rules import attach, manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.attachment import Attachment
from holdfast.agent.ceph.rules.claim import decode, image_name
from holdfast.agent.ceph.rules.faults import Fault
from holdfast.core import events as ev
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.replicated.search import allowed_storage_classes
from holdfast.core.settings import DEFAULT_CORE_SETTINGS
from tests.simulation.parts.replicated.storage import Pool
from tests.unit.core.backups.test_replicated import svc_yml, volume
from tests.unit.core.replicated import test_lost_restores, with_storage
from tests.unit.core.replicated.test_lost_restores import deployed, reason
from tests.unit.rebuild.watched import rebuilt
from tests.unit.service.definitions import model


@pytest.fixture
def world():
    world = deployed(model(svc_yml()))
    world.core_settings = replace(DEFAULT_CORE_SETTINGS, storages={"fast": None, "other": None})
    return world


def lose_records(world):
    world.stop("db-0")
    rebuilt(world, model(svc_yml()))
    return world.settle(30)


def claim_of(world, id_):
    return decode(world.cluster.claims[image_name(world.name, id_)][0])


@pytest.fixture
def asked(monkeypatch):
    """The class of each request."""
    carried_out, classes = with_storage.carried_out, []

    def answer(pool, question):
        classes.append(question.storage)
        return carried_out(pool, question)

    monkeypatch.setattr(with_storage, "carried_out", answer)
    return classes


def test_only_the_classes_of_the_service_are_searched():
    classes = {"all": None, "own": {"team/db"}, "others": {"web"}}
    assert allowed_storage_classes("/team/db", classes) == {"all", "own"}


def test_another_class_is_asked_once_and_only_after_lost_records(world, asked):
    world.start(model(svc_yml()))
    world.settle(60)
    assert set(asked) == {"fast"}
    id_ = volume(world)
    lose_records(world).settle(60)
    assert asked.count("other") == 1
    assert set(world.core.ledger.replicas.storages) == {"fast"}
    assert world.running() == {"db-0-server"}
    assert world.core.ledger.replicas.volumes[id_].storage == "fast"  # both have the same pool


def test_while_a_class_is_away_the_instance_waits_for_it_or_for_a_choice(world, monkeypatch):
    carried_out, id_, failed = with_storage.carried_out, volume(world), []

    def answer(pool, question):
        if question.storage == "fast":
            return carried_out(pool, question)
        failed.append(question)
        return ev.StorageAnswered(question.id, question.service, None, Fault.UNREACHABLE, "down")

    monkeypatch.setattr(with_storage, "carried_out", answer)
    assert not lose_records(world).launched
    assert "storage other cannot be used: down" in reason(world)
    assert f"`holdfast volumes restore {id_}`" in reason(world)
    assert world.order(CommandVerb.VOLUMES_RESTORE, id_) == 200
    world.until(lambda: world.running() == {"db-0-server"})
    world.settle(30)
    failed.clear()
    world.settle(30)
    assert not failed


def forget_former(world):
    former = volume(world)
    world.replace("db-0")
    test_lost_restores.attach(world, "db-0")
    assert world.order(CommandVerb.VOLUMES_FORGET, former) == 200
    world.settle(5)
    return former


def test_a_forgotten_volume_outlasts_lost_records_and_an_uninstall(world):
    former, present = forget_former(world), volume(world)
    lose_records(world)
    assert volume(world) == present
    assert world.core.ledger.replicas.volumes[former].foreign
    world.start_uninstall(model(svc_yml()))
    world.until(lambda: len(world.cluster.images) == 1)
    world.settle(30)
    assert list(world.cluster.images) == [image_name(world.name, former)]


def test_a_restore_takes_the_mark_away(world):
    former = forget_former(world)
    assert claim_of(world, former).is_forgotten
    assert world.order(CommandVerb.VOLUMES_RESTORE, former, force=True) == 200
    world.until(lambda: world.running() == {"db-0-server"} and volume(world) == former)
    assert not claim_of(world.settle(30), former).is_forgotten


def test_a_launch_overwrites_the_mark_and_a_late_request_does_not_renew_it(world):
    former = forget_former(world)
    marked, pool = claim_of(world, former), Pool(world.cluster)
    used = attach.with_epoch(marked, Attachment(former, marked.epoch + 1, launch="later"), "host")
    world.cluster.claims[image_name(world.name, former)] = used.encode(), 1
    assert not used.is_forgotten
    assert manage.change(pool, world.name, ask.Forget(former, marked.epoch)).claim == used
