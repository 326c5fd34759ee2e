"""The triggers of a plan that starts by itself."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Triggers:
    """A plan starts at the times of its `schedule`, after a pod of `after_growth` got more
    instances, and after a task of `after_change` or one of its secrets changed.

    `late_after` and `timeout`, which is for one try of a task, are seconds; 0 without the key.
    """

    schedule: str = ""
    after_growth: tuple[str, ...] = ()
    after_change: tuple[str, ...] = ()
    late_after: int = 0
    timeout: int = 0
