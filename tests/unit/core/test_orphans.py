"""Freeing, by name, what no record explains: given back or killed, and nothing else."""

from typing import Any

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.offers.release_guard import BLOCK_SECONDS
from holdfast.core.records.encode import intent_path
from holdfast.mesos.messages import TaskState
from tests.commands import status_of
from tests.unit.core.made_up_offers import offer, service
from tests.unit.core.test_core import MASTER, Driver, of, operations, reserved_by, with_other_ids


def another(mine: Driver) -> Driver:
    """A scheduler with the same role, and records of its own."""
    mine.subscribe()
    other = Driver(service(1), with_other_ids())
    other.subscribe()
    return other


def names(driver: Driver, kind: str) -> list[str]:
    return [q.id for q in driver.core.view(0).quarantined.values() if q.kind == kind]


def test_a_named_reservation_is_given_back_and_only_that() -> None:
    mine = Driver(service(1))
    other = another(mine)
    reserved = reserved_by(mine, mine.offer(offer(1)))
    other.offer(offer(2), offer(1, reserved=reserved))
    (name,) = names(other, "cpus")
    reply = of(ef.Reply, other(od.DestroyVolume(name, id="c")))[0]
    assert status_of(reply) == 200
    effects = other.offer(offer(1, reserved=reserved))
    assert operations(effects) == ["UNRESERVE"]
    (accept,) = of(ef.Accept, effects)
    (operation,) = accept.operations
    given = operation["unreserve"]["resources"]
    assert [resource["name"] for resource in given] == ["cpus"]
    assert names(other, "volume"), "the volume was not named"


def test_an_order_stays_until_what_it_names_is_gone() -> None:
    mine = Driver(service(1))
    other = another(mine)
    reserved = reserved_by(mine, mine.offer(offer(1)))
    other.offer(offer(2), offer(1, reserved=reserved))
    (name,) = names(other, "cpus")
    other(od.DestroyVolume(name, id="c"))
    other.offer(offer(1, reserved=reserved))
    assert not operations(other.offer(offer(1, reserved=reserved), after=9))
    effects = other.offer(offer(1, reserved=reserved), after=BLOCK_SECONDS)
    assert operations(effects) == ["UNRESERVE"]
    left = [resource for resource in reserved if resource["name"] != "cpus"]
    other.offer(offer(1, reserved=left), after=1)
    assert other.core.ledger.destroy_intents
    other.offer(offer(1, reserved=left), after=6)
    assert not other.core.ledger.destroy_intents
    assert not names(other, "cpus")


def test_what_another_principal_reserved_is_left() -> None:
    mine = Driver(service(1))
    other = another(mine)
    reserved = reserved_by(mine, mine.offer(offer(1)))
    foreign = [_by(resource, "somebody") for resource in reserved]
    other.offer(offer(2), offer(1, reserved=foreign))
    for name in other.core.view(0).quarantined:
        reply = of(ef.Reply, other(od.DestroyVolume(name, id="c")))[0]
        assert status_of(reply) == 409
        assert "'somebody'" in reply.body["message"]
    assert not other.core.ledger.destroy_intents
    assert not operations(other.offer(offer(1, reserved=foreign)))


THEIRS = "framework-2"
"""The id of another framework: it has the service's name, and so its role and principal."""


def neighbours() -> tuple[Driver, list[dict[str, Any]]]:
    """A scheduler, and what another one of the same name, with records of its own, has reserved."""
    other = Driver(service(1))
    other(ev.Subscribed(THEIRS, MASTER))
    reserved = reserved_by(other, other.offer(offer(1)))
    mine = Driver(service(1), with_other_ids())
    mine.subscribe()
    mine.offer(offer(2), offer(1, reserved=reserved))
    return mine, reserved


def test_what_another_framework_made_is_foreign_whatever_its_principal() -> None:
    mine, reserved = neighbours()
    found = mine.core.view(0).quarantined.values()
    assert {item.owner for item in found} == {THEIRS}
    (volume,) = names(mine, "volume")
    for named in (None, "framework", "somebody"):
        order = od.DestroyVolume(volume, owner=named, id="c")
        (reply,) = of(ef.Reply, mine(order))
        assert status_of(reply) == 409
        assert f"`--owner {THEIRS}`" in reply.body["message"]
    assert not operations(mine.offer(offer(1, reserved=reserved)))
    order = od.DestroyVolume(volume, owner=THEIRS, id="c")
    assert status_of(of(ef.Reply, mine(order))[0]) == 200
    assert operations(mine.offer(offer(1, reserved=reserved))) == ["DESTROY", "UNRESERVE"]


def test_an_order_is_about_the_volume_of_the_owner_that_it_named() -> None:
    """A volume of the service's own that has the same id, as on a copied disk, is not meant."""
    mine, reserved = neighbours()
    (volume,) = names(mine, "volume")
    mine(od.DestroyVolume(volume, owner=THEIRS, id="c"))
    copied = [_labelled(resource, "framework_id", "framework") for resource in reserved]
    assert not operations(mine.offer(offer(3, reserved=copied)))


def test_what_the_framework_made_under_a_former_id_is_its_own() -> None:
    mine = Driver(service(1))
    mine.subscribe()
    reserved = reserved_by(mine, mine.offer(offer(1)))
    mine(ev.Subscribed("framework-3", MASTER))
    again = Driver(service(1), mine.store)
    assert again.core.ledger.framework.all == {"framework", "framework-3"}
    again(ev.Subscribed("framework-3", MASTER))
    lost = [_labelled(resource, "holdfast_resource_id", "lost") for resource in reserved]
    again.offer(offer(2, reserved=lost))
    found = again.core.view(0).quarantined.values()
    assert found
    assert {item.owner for item in found} == {None}


def test_a_reservation_keeps_the_framework_id_that_it_was_made_with() -> None:
    """Else Mesos takes what is added to it for another one, and refuses the launch."""
    mine = Driver(service(1))
    mine.run(1)
    held = mine.core.ledger.pods["db-0"].reservation
    assert held
    assert held.framework_id == "framework"
    mine(ev.Subscribed("framework-3", MASTER))
    mine.status(mine.task_id("db-0"), TaskState.FAILED)
    again = mine.core.ledger.pods["db-0"].reservation
    assert again
    assert again.framework_id == "framework"


def _labelled(resource: dict[str, Any], key: str, value: str) -> dict[str, Any]:
    *outer, own = resource["reservations"]
    labels = [
        {**label, "value": value} if label["key"] == key else label
        for label in own["labels"]["labels"]
    ]
    return {**resource, "reservations": [*outer, {**own, "labels": {"labels": labels}}]}


def _by(resource: dict[str, Any], principal: str) -> dict[str, Any]:
    *outer, own = resource["reservations"]
    return {**resource, "reservations": [*outer, {**own, "principal": principal}]}


def test_a_task_is_killed_by_its_id_unless_a_record_has_it() -> None:
    driver = Driver(service(1))
    driver.run(1)
    known = driver.task_id("db-0")
    refused = driver(od.KillOrphan(known, agent="agent-1", id="a"))
    assert status_of(of(ef.Reply, refused)[0]) == 409
    assert not of(ef.Kill, refused)
    killed = driver(od.KillOrphan("stranger", agent="agent-1", id="b"))
    assert of(ef.Kill, killed) == [ef.Kill("stranger", "agent-1")]
    driver.status("stranger", TaskState.KILLED)


def test_names_with_slashes_make_one_path() -> None:
    assert intent_path("id/cpus@a-S1").count("/") == 1
    assert intent_path("0b1f7bb5-6a0f_x.y") == "intents/0b1f7bb5-6a0f_x.y"
