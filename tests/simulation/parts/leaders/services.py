"""The simulated services with a leader."""

from dataclasses import replace

from holdfast.service.extra_model import EndpointSpec, RoleCheck, SwitchoverSpec
from holdfast.service.model import InstanceSteps, Strategy
from tests.simulation.services import checked

ENDPOINT, POD = "primary", "slow"
TIMEOUT = 30


def led(count=3, most=1, hands_over=True, **phase):
    """Return a service whose instances are ready some time after they run. `most` is its
    max-unavailable, and `phase` has the keys of its only phase."""
    service = checked()
    (pod,), (only,) = service.pods, service.deploy.phases
    endpoint = EndpointSpec(
        *(ENDPOINT, POD),
        port="client",
        role=RoleCheck("http://${POD_IP}/"),
        switchover=SwitchoverSpec("hand over", TIMEOUT) if hands_over else None,
    )
    return replace(
        service,
        pods=(replace(pod, count=count, max_unavailable=most),),
        deploy=replace(service.deploy, phases=(replace(only, **phase),)),
        endpoints=(endpoint,),
    )


_STEPS = tuple(InstanceSteps(index, (("node",),)) for index in (0, None))

SERVICES = {
    "serial": led,
    "reverse": lambda: led(reverse=True),
    "parallel": lambda: led(strategy=Strategy.PARALLEL),
    "two at a time": lambda: led(5, 2, strategy=Strategy.PARALLEL),
    "all at once": lambda: led(3, 3, strategy=Strategy.PARALLEL),
    "canary": lambda: led(4, strategy=Strategy.SERIAL_CANARY),
    "steps": lambda: led(steps=_STEPS),
    "no switchover": lambda: led(hands_over=False),
}
