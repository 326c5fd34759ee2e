"""Whatever operators ask for, in whatever order: the service becomes what it was asked to be last,
or says why it will not, and no invariant breaks on the way."""

from dataclasses import replace

from hypothesis import HealthCheck
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from holdfast.core.errors import CommandOutcome
from holdfast.core.records.ledger import Ledger
from holdfast.service.encode import config_id
from holdfast.service.model import PodSpec, ServiceSpec
from tests.sampling import examples
from tests.simulation.faults import KINDS
from tests.simulation.services import SERVICES
from tests.simulation.world import World, quiet

ORDERS = [
    *("plan_start", "plan_stop", "plan_interrupt", "plan_continue", "plan_restart"),
    *("plan_force_complete", "pod_restart", "pod_replace", "kill", "task_crash"),
]
picks = st.integers(0, 9999)


def _elsewhere(pod: PodSpec) -> PodSpec:
    """The pod with its first volume at another path."""
    first = pod.tasks[0]
    volume = replace(first.volumes[0], path="elsewhere")
    return replace(
        pod, tasks=(replace(first, volumes=(volume, *first.volumes[1:])), *pod.tasks[1:])
    )


def _used(ledger: Ledger) -> set[str]:
    """The pod types that may have data."""
    return {pod.type for pod in ledger.pods.values() if pod.may_hold_data}


REFUSED = {
    "another user": lambda spec: replace(spec, user="somebody"),
    "another volume": lambda spec: replace(spec, pods=(_elsewhere(spec.pods[0]), *spec.pods[1:])),
    "another role": lambda spec: replace(
        spec, pods=(replace(spec.pods[0], pre_reserved_role="other"), *spec.pods[1:])
    ),
}
"""Updates that would cost data or what is reserved."""


class Operator(RuleBasedStateMachine):
    """Orders, updates, restarts of the scheduler, and updates that must be refused."""

    world: World

    @initialize(service=st.sampled_from(sorted(SERVICES)), seed=picks)
    def begin(self, service: str, seed: int) -> None:
        with quiet():
            self.world = World(seed, SERVICES[service]())
        self.spec: ServiceSpec = self.world.spec
        self.wait(90.0)

    @rule(seconds=st.floats(1.0, 200.0))
    def wait(self, seconds: float) -> None:
        with quiet():
            self.world.clock.run_until(self.world.clock.now + seconds)

    @rule(order=st.sampled_from(ORDERS), pick=picks)
    def order(self, order: str, pick: int) -> None:
        KINDS[order](self.world, pick)
        self.wait(2.0)

    @rule(pick=picks)
    def update(self, pick: int) -> None:
        self.world.update(pick)
        self.wait(20.0)

    @rule(why=st.sampled_from(sorted(REFUSED)))
    def refused_update(self, why: str) -> None:
        """The former definition stays in force, the plan says why, and tasks run on."""
        before = self.world.target
        self._restart_with(before)
        ledger = self.world.newest.ledger
        target_id = ledger.target_id
        if {pod.type for pod in before.pods} - _used(ledger):
            return  # nothing would be lost
        self._restart_with(REFUSED[why](before))
        assert self.world.newest.ledger.target_id == target_id
        (deploy,) = [p for p in self.world.newest.view.plans if p.name == "deploy"]
        assert deploy.errors, why
        self.wait(30.0)
        self._restart_with(before)
        assert not any(plan.errors for plan in self.world.newest.view.plans)

    @rule()
    def go_back(self) -> None:
        """What the whole service last ran with can always be had again."""
        spec = self._last_deployed()
        if spec is not None and config_id(spec) != config_id(self.world.target):
            answer = self.world.order_update(spec)
            self.wait(20.0)
            if self.world.newest.alive and answer.done():
                told = answer.result()
                # The update can become complete while the order is on its way.
                assert told.outcome is CommandOutcome.DONE or self._last_deployed() != spec, (
                    told.body
                )

    def _last_deployed(self) -> ServiceSpec | None:
        ledger = self.world.newest.ledger
        return (
            ledger.configs.get(ledger.deployed_config_id or "") if self.world.newest.alive else None
        )

    def _restart_with(self, spec: ServiceSpec) -> None:
        """Until the new process has taken its first step; the judge still expects the former."""
        self.world.file = spec
        self.world.newest.die()
        deadline = self.world.clock.now + 60.0
        while not self.world.newest.alive or not self.world.newest.view.plans:
            assert self.world.clock.now < deadline
            self.wait(1.0)

    @invariant()
    def nothing_is_broken(self) -> None:
        if hasattr(self, "world"):
            assert not self.world.judge.violations, "\n".join(self.world.trace[-60:])

    def teardown(self) -> None:
        if hasattr(self, "world"):
            with quiet():
                self.world.heal()
                self.go_back()
                self.world.settle()
            self.nothing_is_broken()


Operator.TestCase.settings = examples(
    10,
    stateful_step_count=15,
    deadline=None,
    derandomize=True,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much],
)
TestAnyOrder = Operator.TestCase


def test_an_order_to_go_back_that_comes_as_the_update_ends_loses_no_volume():
    operator = Operator()
    operator.begin(service="elastic", seed=0)
    operator.update(pick=238)  # adds a volume
    operator.refused_update(why="another role")
    operator.go_back()
    assert [volume.path for volume in operator.world.target.pods[0].volumes] == ["data", "more-1"]
    operator.teardown()
