"""Any definitions given to a service, one after the other, whatever has become of the ones before.

What there is told apart from what was only asked for: the agents of `world` note where code of an
instance has run, and on which volumes. By that each answer is judged.
"""

from dataclasses import dataclass, replace
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import open_ledger
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.pods import Pod
from holdfast.core.records.reservations import Volume
from holdfast.core.updates.update import try_update
from holdfast.mesos.messages import TaskState
from holdfast.service.model import (
    Goal,
    PhaseSpec,
    PlanSpec,
    PodSpec,
    ResourceSetSpec,
    ServiceSpec,
    TaskSpec,
    VolumeSpec,
)
from tests.sampling import examples
from tests.unit.core.made_up_offers import UNIQUE_HOST, service
from tests.unit.core.world import CRASHES, RUNS, Agent, Json, World

pytestmark = pytest.mark.slow

REFUSES = (TaskState.DROPPED,)
"""What becomes of a launch that the agent refuses: nothing of it runs."""

TASKS = ("node", "side", "page")


@dataclass(frozen=True)
class Wish:
    """What an operator may change. `node` has the volumes of one task, `shared` those of the pod,
    as their paths and sizes; `side` is the resource set of a second task, `page` a second pod."""

    user: str = "root"
    principal: str = "db-principal"
    version: int = 1
    count: int = 2
    fewer: bool = False
    node: tuple[tuple[str, int], ...] = (("data", 100),)
    shared: tuple[tuple[str, int], ...] = ()
    side: str | None = None
    page: int = 1


def definition(wish: Wish) -> ServiceSpec:
    def volumes(named: tuple[tuple[str, int], ...]) -> tuple[VolumeSpec, ...]:
        return tuple(VolumeSpec(path, size) for path, size in named)

    def task(name: str, **more: Any) -> TaskSpec:
        env = {"VERSION": str(wish.version)}
        return TaskSpec(
            name, Goal.RUNNING, **({"cpus": 0.1, "memory_mb": 32} | more), env=env, cmd="run"
        )

    sets = ("one", "two") if wish.side else ()
    side = (task("side", cpus=0, memory_mb=0, resource_set=wish.side),) if wish.side else ()
    db = PodSpec(
        "db",
        wish.count,
        (task("node", volumes=volumes(wish.node)), *side),
        placement=(UNIQUE_HOST,),
        allow_decommission=wish.fewer,
        shared_volumes=volumes(wish.shared),
        resource_sets=tuple(ResourceSetSpec(name, 0.1, memory_mb=32) for name in sets),
    )
    page = PodSpec(
        "page",
        wish.page,
        (task("page", volumes=volumes(wish.node)),),
        allow_decommission=wish.fewer,
    )
    pods = (db, page) if wish.page else (db,)
    deploy = PlanSpec("deploy", tuple(PhaseSpec(pod.type, pod.type) for pod in pods))
    return service(pods=pods, deploy=deploy, user=wish.user, principal=wish.principal)


sizes = st.sampled_from((50, 100, 200))
some_volumes = st.dictionaries(st.sampled_from(("data", "log")), sizes).map(
    lambda found: tuple(sorted(found.items()))
)
CHANGES: dict[str, st.SearchStrategy[Any]] = {
    "user": st.sampled_from(("root", "nobody")),
    "principal": st.sampled_from(("db-principal", "other")),
    "version": st.integers(1, 3),
    "count": st.integers(1, 3),
    "fewer": st.booleans(),
    "node": some_volumes,
    "shared": st.sampled_from(((), (("more", 50),), (("more", 200),))),
    "side": st.sampled_from((None, "one", "two")),
    "page": st.integers(0, 2),
}
changes = st.lists(st.sampled_from(sorted(CHANGES)), max_size=3, unique=True).flatmap(
    lambda names: st.fixed_dictionaries({name: CHANGES[name] for name in names})
)


class Noting(World):
    """Agents that note the reservations, and the volumes, on which something has run."""

    def __init__(self, spec: ServiceSpec, agents: int) -> None:
        self.ran_on: set[str] = set()
        super().__init__(spec, agents)

    def _launch(self, agent: Agent, info: Json) -> None:
        super()._launch(agent, info)
        if self.behaviour.get(info["name"].split("-")[-1]) != REFUSES:
            pod = self.core.ledger.pods["-".join(info["name"].split("-")[:2])]
            assert pod.reservation is not None
            self.ran_on |= pod.reservation.resource_ids

    def has_run(self, pod: Pod) -> bool:
        return pod.reservation is not None and pod.reservation.resource_id in self.ran_on

    def written(self, pod: Pod) -> list[Volume]:
        volumes = pod.reservation.volumes if pod.reservation else ()
        return [volume for volume in volumes if volume.resource_id in self.ran_on]


class Operator:
    """Gives the service one definition after the other, and judges what comes of it."""

    def __init__(self, first: Wish) -> None:
        self.wishes = [first]
        self.world = Noting(definition(first), agents=4)

    def happens(self, what: int | tuple[str, tuple[TaskState, ...]] | None) -> None:
        """An agent is lost, or back, by its number; or a task does something else from now on."""
        if isinstance(what, tuple):
            self.world.behaviour[what[0]] = what[1]
        elif what is not None and self.world.agents[f"agent-{what}"].reachable:
            self.world.lose(what)
        elif what is not None:
            self.world.find(what)

    def change(self, changed: dict[str, Any], former: int) -> None:
        """Change one thing or several, of the present definition (0) or of a former one."""
        self.give(replace(self.wishes[-1 - former % len(self.wishes)], **changed))

    # -- what must be so ----------------------------------------------------------------------

    def records(self) -> Ledger:
        return open_ledger(self.world.records(), definition(self.wishes[-1]))

    def give(self, wish: Wish) -> None:
        ledger, new = self.records(), definition(wish)
        former = ledger.service
        ledger.take_writes()  # of its start
        refused = try_update(ledger, new)
        if refused:
            assert ledger.service == former
            assert ledger.take_writes() == []
            for reason in refused:
                assert self.is_forbidden(former, new, reason), reason
            return
        self.loses_nothing(former, new)
        self.wishes.append(wish)
        self.world.start(new)

    def is_forbidden(self, former: ServiceSpec, new: ServiceSpec, reason: str) -> bool:
        """Whether something that exists is the reason."""
        ledger = self.records()
        path, _, _ = reason.partition(":")
        given_up = [left.former_record for left in ledger.retired.values()]
        used = [pod for pod in ledger.pods.values() if self.world.has_run(pod)]
        if path == "scheduler.user":
            return any(map(self.world.has_run, (*used, *given_up)))
        if path == "scheduler.principal":
            return any(pod.reservation for pod in (*ledger.pods.values(), *given_up))
        _, type_, *rest = path.split(".")
        counts = {spec.type: spec.count for spec in former.pods}  # others leave already
        of_type = [p for p in used if p.type == type_ and p.index < counts.get(type_, 0)]
        if not rest:
            return bool(of_type)
        spec = new.pod(type_)
        if rest == ["count"]:
            return any(pod.index >= spec.count for pod in of_type)
        if rest[-1] == "volumes":
            asked = {volume.path: volume.size_mb for volume in spec.volumes}
            there = (volume for pod in of_type for volume in self.world.volumes(pod.name))
            return any(asked.get(volume.path) != volume.size_mb for volume in there)
        return rest[-1] == "resource-set" and any(pod.task(rest[1]) for pod in of_type)

    def loses_nothing(self, former: ServiceSpec, new: ServiceSpec) -> None:
        """What has run goes only if it may, and a volume stays."""
        ledger = self.records()
        asked = {spec.type: spec for spec in new.pods}
        before = {spec.type: spec for spec in former.pods}
        for pod in filter(self.world.has_run, ledger.pods.values()):
            assert new.user == former.user
            was, spec = before.get(pod.type), asked.get(pod.type)
            if was is None or pod.index >= was.count:
                continue  # it leaves already
            if spec is None or pod.index >= spec.count:
                assert (spec or was).allow_decommission, pod.name
                continue
            wanted = {volume.path for volume in spec.volumes}
            kept = {volume.path for volume in was.volumes}
            for volume in self.world.written(pod):
                if volume.path in kept - wanted:
                    assert self.has_run_with(ledger, spec), f"{pod.name}: {volume}"

    def has_run_with(self, ledger: Ledger, spec: PodSpec) -> bool:
        """Whether instances of that type have run with these volumes before."""
        return any(
            pod.type == spec.type and pod.volumes == spec.volumes
            for known in ledger.configs.values()
            for pod in known.pods
        )

    def can_go_on(self) -> None:
        """The present definition can be changed in what has no data, and what runs can be had
        again: but for instances that have data by now, and would go."""
        ledger = self.records()
        assert try_update(self.records(), definition(replace(self.wishes[-1], version=9))) == ()
        if ledger.deployed_config_id is not None:
            for reason in try_update(self.records(), ledger.configs[ledger.deployed_config_id]):
                path = reason.partition(":")[0].split(".")
                assert path[0] == "pods", reason
                assert path[2:] in ([], ["count"]), reason

    def ends_well(self) -> None:
        """In the end all that was asked for last is there."""
        world = self.world
        world.behaviour.clear()
        for number in range(1, 5):
            if not world.agents[f"agent-{number}"].reachable:
                world.find(number)
        for _ in range(20):
            if world.status() is not PlanStatus.COMPLETE:
                world.settle(1, after=60.0)  # pauses after failures
                world.settle(8)
        assert world.status() is PlanStatus.COMPLETE, dict(world.core.view(world.now).explanations)
        for spec, index in world.core.ledger.service.instances():
            held = world.pod(f"{spec.type}-{index}").reservation
            assert held is not None
            there = {volume.path: volume.size_mb for volume in held.volumes}
            assert all(there[v.path] >= v.size_mb for v in spec.volumes), (there, spec.volumes)


EVENTS = st.one_of(
    st.none(),
    st.integers(1, 4),
    st.tuples(st.sampled_from(TASKS), st.sampled_from((RUNS, CRASHES, REFUSES))),
)
STEPS = st.tuples(EVENTS, st.sampled_from((0, 1, 3, 12)), changes, st.sampled_from((0, 0, 0, 1, 2)))


REFUSED = ("node", REFUSES)
MORE = (("more", 50),)


@examples(25)
@example(
    None,
    [
        (None, 0, {"count": 1, "page": 0}, 0),
        (REFUSED, 12, {"version": 2}, 0),
        (None, 3, {"user": "nobody"}, 0),  # what is refused now ran before
    ],
)
@example(None, [(None, 12, {"fewer": True, "count": 1}, 0), (None, 0, {"fewer": False}, 0)])
@example(
    None,
    [(None, 12, {"shared": MORE}, 0), (None, 3, {}, 1), (None, 3, {"shared": (("more", 200),)}, 0)],
)
@example(REFUSED, [(None, 3, {"node": (("data", 200),)}, 0)])
@given(EVENTS, st.lists(STEPS, min_size=2, max_size=7))
def test_only_what_exists_holds_a_change_up(first: Any, steps: list[Any]) -> None:
    operator = Operator(Wish())
    operator.happens(first)
    for what, rounds, changed, former in steps:
        operator.world.settle(rounds)
        operator.can_go_on()
        operator.happens(what)
        operator.change(changed, former)
    operator.ends_well()
