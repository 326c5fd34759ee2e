"""Words the advice for a volume that runs out of room."""

import math
import shlex

from holdfast.core.instances.data_loss import duration
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.model import GrowthRule

GROWTH = 1.5
"""The size that is proposed, as a multiple of the present one, or of the use if that is more."""


def growth_rules(view: View, pod: Pod) -> dict[str, GrowthRule | None]:
    """Return by path the rule of each volume that svc.yml asks for."""
    specs = [spec for spec in view.service.pods if spec.type == pod.type]
    rules = {each.path: each.grow for spec in specs for each in spec.volumes}
    return rules | {each.path: each.grow for spec in specs for each in spec.replicated_volumes}


def larger_size(size_mb: float, used_mb: float) -> int:
    """Return the size to propose, rounded up to two digits."""
    wanted = GROWTH * max(size_mb, used_mb)
    step: int = 10 ** max(int(math.log10(wanted)) - 1, 0)
    return math.ceil(wanted / step) * step


def grow_command(view: View, pod: Pod, path: str, size_mb: int) -> str:
    named = ["--path", path] if len(growth_rules(view, pod)) > 1 else []
    return shlex.join(["holdfast", "volumes", "grow", pod.name, str(size_mb), *named])


def grows_by_itself(view: View, pod: Pod, path: str, size_mb: float) -> bool:
    """Return whether a rule of svc.yml makes the volume larger before it is full."""
    rule = growth_rules(view, pod).get(path)
    return rule is not None and not rule.approve and size_mb < rule.up_to_mb


def full_in(left_mb: float, rate: float) -> str:
    return f"full in {duration(left_mb / rate)} if it keeps growing by {rate * 3600:.0f} MB an hour"
