"""Answers two questions about pod instances that many modules of this package ask.

Both functions read the view, which is an immutable snapshot of a service. An instance, such as
`db-0`, is one executor with its tasks and volumes. Its stored record is a `Pod`.
"""

from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.model import PodSpec


def is_down_and_not_serving(view: View, name: str) -> bool:
    """Return whether the instance counts as down, and does not serve clients.

    The two are not the same. A restarted instance already serves, but counts as down until it has
    been ready for `min-ready-secs`.
    """
    # The mapping contains only the instances that count as down. Its values say whether they serve.
    serves = view.maintenance.down.get(name)
    return serves is False


def recorded_instances(view: View, spec: PodSpec) -> list[Pod]:
    """Return the records of the instances 0 to `count` - 1 of the pod type, sorted by index.

    An instance that has no record yet is left out.
    """
    pods = (view.pods.get(f"{spec.type}-{index}") for index in range(spec.count))
    return [pod for pod in pods if pod is not None]
