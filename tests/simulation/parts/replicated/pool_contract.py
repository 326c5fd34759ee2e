"""What every `ManagedPool` must do. The simulated pool passes these checks, and so does Ceph's.

Only Python 3.8 and the standard library are needed: Ceph's bindings are in the system's Python.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Protocol

from holdfast.agent.ceph.rules import identity, manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import Claim, Owner, image_name
from holdfast.agent.ceph.rules.faults import Fault, StorageError
from holdfast.agent.ceph.rules.fence import change_claim, fence
from holdfast.agent.ceph.rules.ports import ManagedPool
from holdfast.agent.ceph.rules.state import ImageState, why_unfit

SIZE_MB = 16


class Client(Protocol):
    """A connection of its own that has an image open, as that of an agent."""

    address: str

    def write(self, data: bytes) -> bool:
        """Write and flush at the start of the image. Return False if the cluster refuses that."""

    def read(self, length: int) -> bytes: ...

    def close(self) -> None:
        """Also of a client that is blocked."""


class Bench:
    """A healthy pool with three copies. No image or claim there is of the service `name` yet."""

    def __init__(self, pool: ManagedPool, connect: Callable[[str], Client], name: str) -> None:
        self.pool, self.connect, self.name = pool, connect, name
        self.owner = Owner(name, "framework", "db-0", "data")

    def image(self, id_: str) -> str:
        return image_name(self.name, id_)

    def made(self, id_: str, data: bytes) -> str:
        image = self.image(id_)
        self.pool.create(image, SIZE_MB)
        self.write(image, data)
        return image

    def write(self, image: str, data: bytes) -> None:
        client = self.connect(image)
        assert client.write(data)
        client.close()

    def has(self, image: str, data: bytes) -> bool:
        client = self.connect(image)
        found = client.read(len(data))
        client.close()
        return found == data

    def snapshots(self, image: str) -> list[str]:
        return sorted(each.name for each in self.pool.image(image).snapshots)


def fault_of(call: Callable[[], object]) -> Fault | None:
    try:
        call()
    except StorageError as error:
        return error.fault
    return None


def a_healthy_pool_is_fit(bench: Bench) -> None:
    state = bench.pool.state()
    assert why_unfit(state) == ""
    assert all((state.cluster, state.pool, state.user, state.monitors, state.hosts, state.groups))
    assert (state.degraded, state.inactive, state.full) == (0, 0, False)
    assert 0 <= state.used < 1
    assert all(0 <= host.share <= 1 for host in state.hosts)


def a_claim_changes_only_by_compare_and_set(bench: Bench) -> None:
    pool, image, first = bench.pool, bench.image("a"), Claim(bench.owner, 1)
    second = replace(first, epoch=2, clients=("10.0.0.1:0/1",))
    assert pool.read_claim(image) == (None, 0)
    assert pool.write_claim(image, first, 0)
    assert not pool.write_claim(image, second, 0)
    found, version = pool.read_claim(image)
    assert found == first
    assert pool.write_claim(image, second, version)
    assert not pool.write_claim(image, first, version)
    found, later = pool.read_claim(image)
    assert found == second
    assert pool.write_claim(image, first, later)
    assert not pool.write_claim(image, second, version), "the same content is another version"
    assert not pool.write_claim(bench.image("b"), first, version), "it makes no claim"


def a_claim_is_no_image(bench: Bench) -> None:
    pool, image, claim = bench.pool, bench.image("a"), Claim(bench.owner, 1)
    assert pool.image(image) == ImageState(None, None)
    pool.write_claim(image, claim, 0)
    assert not pool.has_image(image)
    assert pool.names(bench.image("")) == []
    assert pool.image(image) == ImageState(claim, None)


def a_repeated_creation_keeps_the_data(bench: Bench) -> None:
    image = bench.made("a", b"first")
    bench.pool.create(image, SIZE_MB)
    assert bench.has(image, b"first")
    assert bench.pool.image(image) == ImageState(None, SIZE_MB)
    assert bench.pool.names(bench.image("")) == [image]
    assert bench.pool.names(bench.image("b")) == []


def an_image_grows_in_use_and_never_shrinks(bench: Bench) -> None:
    image = bench.made("a", b"first")
    client = bench.connect(image)
    assert client.write(b"other")
    bench.pool.grow(image, 2 * SIZE_MB)
    bench.pool.grow(image, SIZE_MB)
    assert client.write(b"later")
    client.close()
    assert bench.pool.image(image).size_mb == 2 * SIZE_MB


def nothing_is_made_in_place_of_what_is_missing(bench: Bench) -> None:
    pool, missing, there = bench.pool, bench.image("a"), bench.made("b", b"first")
    assert fault_of(lambda: pool.grow(missing, SIZE_MB)) is Fault.MISSING
    assert fault_of(lambda: pool.take_snapshot(missing, "s")) is Fault.MISSING
    assert fault_of(lambda: pool.clone(bench.image("c"), missing, "s")) is Fault.MISSING
    assert fault_of(lambda: pool.clone(bench.image("c"), there, "s")) is Fault.MISSING
    assert pool.names(bench.image("")) == [there]


def a_volume_is_remembered_until_it_is_removed(bench: Bench) -> None:
    pool, prefix = bench.pool, bench.image("")
    gone, there = bench.image("a"), bench.made("b", b"first")
    assert pool.remembered(prefix, []) == []
    assert pool.remembered(prefix, [gone, there]) == [gone, there]
    assert pool.remembered(there, []) == [there]
    pool.remove(there)
    assert pool.remembered(prefix, []) == [gone]
    pool.remove(gone)
    assert pool.remembered(prefix, []) == []


def a_snapshot_keeps_its_moment(bench: Bench) -> None:
    pool, image, clone = bench.pool, bench.made("a", b"first"), bench.image("b")
    pool.take_snapshot(image, "s")
    bench.write(image, b"later")
    pool.take_snapshot(image, "s")
    (snapshot,) = pool.image(image).snapshots
    assert (snapshot.name, snapshot.size_mb) == ("s", SIZE_MB)
    assert snapshot.at > 1e9
    pool.clone(clone, image, "s")
    assert bench.has(clone, b"first")
    bench.write(clone, b"clone")
    pool.clone(clone, image, "s")
    assert bench.has(clone, b"clone")
    assert bench.has(image, b"later")


def a_clone_outlives_its_snapshot_and_its_parent(bench: Bench) -> None:
    pool, image, clone = bench.pool, bench.made("a", b"first"), bench.image("b")
    pool.take_snapshot(image, "s")
    pool.clone(clone, image, "s")
    for _ in range(2):
        pool.remove_snapshot(image, "s")
    assert bench.snapshots(image) == []
    assert pool.image(clone).has_parent
    assert fault_of(lambda: pool.remove(image)) is Fault.REFUSED
    for _ in range(2):
        pool.flatten(clone)
    assert not pool.image(clone).has_parent
    pool.remove(image)
    assert bench.has(clone, b"first")


def a_removal_takes_the_snapshots_and_leaves_the_claim(bench: Bench) -> None:
    pool, image, claim = bench.pool, bench.made("a", b"first"), Claim(bench.owner, 1)
    pool.write_claim(image, claim, 0)
    pool.take_snapshot(image, "s")
    for _ in range(2):
        pool.remove(image)
    assert pool.image(image) == ImageState(claim, None)


def a_fenced_client_writes_no_more(bench: Bench) -> None:
    image = bench.made("a", b"first")
    former = bench.connect(image)
    assert former.write(b"older")
    assert bench.pool.blocked_for(former.address) <= 0
    fence(bench.pool, image, [former.address])
    bench.write(image, b"newer")
    assert not former.write(b"stale")
    former.close()
    assert bench.has(image, b"newer")


def an_earlier_short_block_is_no_fence(bench: Bench) -> None:
    image = bench.made("a", b"first")
    client = bench.connect(image)
    bench.pool.block(client.address, 3600)
    assert fault_of(lambda: fence(bench.pool, image, [client.address])) is Fault.NOT_FENCED
    assert 0 < bench.pool.blocked_for(client.address) <= 3660
    client.close()


def no_late_request_revives_a_volume(bench: Bench) -> None:
    create = ask.Create("a", bench.owner, SIZE_MB, 1)
    assert manage.change(bench.pool, bench.name, create).usable
    found = manage.inspect(bench.pool, bench.name, ask.Inspect()).images
    assert found is not None
    assert list(found) == ["a"]
    assert manage.change(bench.pool, bench.name, ask.Remove("a", 1)).size_mb is None
    assert manage.change(bench.pool, bench.name, create).size_mb is None


def another_image_of_the_name_is_not_the_volume(bench: Bench) -> None:
    pool, image, create = bench.pool, bench.image("a"), ask.Create("a", bench.owner, SIZE_MB, 1)
    manage.change(pool, bench.name, create)
    change_claim(pool, image, lambda claim: replace(claim, formatted=True))
    pool.remove(image)
    bench.made("a", b"older")
    pool.take_snapshot(image, "theirs")
    found = manage.change(pool, bench.name, create)
    assert (found.usable, found.snapshots) == (False, ())
    assert "another image has its name" in found.displaced
    requests: list[ask.Change] = [
        *(ask.Grow("a", 2 * SIZE_MB), ask.Flatten("a"), ask.Remove("a", 1)),
        *(ask.TakeSnapshot("a", "s"), ask.RemoveSnapshot("a", "theirs")),
        ask.Create("b", bench.owner, SIZE_MB, 1, ask.Source(bench.name, "a", "theirs")),
        ask.Create("c", bench.owner, SIZE_MB, 1, ask.Source(bench.name)),
    ]
    for request in requests:
        assert fault_of(partial(manage.change, pool, bench.name, request)) is Fault.REFUSED, request
    assert pool.image(image) == found
    identity.accept(pool, image)
    assert pool.image(image).usable
    assert bench.snapshots(image) == ["theirs"]
    assert bench.has(image, b"older")


CHECKS = (
    a_healthy_pool_is_fit,
    a_claim_changes_only_by_compare_and_set,
    a_claim_is_no_image,
    a_repeated_creation_keeps_the_data,
    an_image_grows_in_use_and_never_shrinks,
    nothing_is_made_in_place_of_what_is_missing,
    a_volume_is_remembered_until_it_is_removed,
    a_snapshot_keeps_its_moment,
    a_clone_outlives_its_snapshot_and_its_parent,
    a_removal_takes_the_snapshots_and_leaves_the_claim,
    a_fenced_client_writes_no_more,
    an_earlier_short_block_is_no_fence,
    no_late_request_revives_a_volume,
    another_image_of_the_name_is_not_the_volume,
)


def check_all(pool: ManagedPool, connect: Callable[[str], Client], name: str) -> None:
    """Run each check under a service name of its own, which begins with `name`."""
    for number, check in enumerate(CHECKS):
        check(Bench(pool, connect, f"{name}-{number}"))
