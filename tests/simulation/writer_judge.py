"""Judges who writes to external volumes.

I2: two containers never write to one, unless the driver fences, the agent of the former one is
marked as gone, or an operator has named the instance since the former one was launched. On
another machine a container counts until it is gone: it has the volume mounted after its tasks end.
"""

from collections.abc import Callable, Container, Iterable

from tests.simulation.agent import Agent
from tests.simulation.machine import Executor

FENCING = "fencing"
"""The simulated driver that cuts off the former host. All others let every host write."""


class WriterJudge:
    """Looks at what runs on the machines, and is told of orders."""

    def __init__(
        self,
        violate: Callable[[str, str], None],
        now: Callable[[], float],
        decided: Callable[[Executor], float],
    ) -> None:
        """`decided` tells when the launch of an executor was stored."""
        self.gone: Container[str] = ()
        self._violate = violate
        self._now = now
        self._decided = decided
        self._named: dict[str, float] = {}

    def ordered(self, stopped: Iterable[str]) -> None:
        """An operator gives a command, which may say of instances that their tasks have stopped."""
        self._named |= dict.fromkeys(stopped, self._now())

    def writes(self, executor: Executor, agent: Agent, agents: Iterable[Agent]) -> None:
        """A task of the executor begins to write."""
        volumes = _unfenced(executor)
        for elsewhere in agents if volumes else ():
            for other in (*elsewhere.executors.values(), *elsewhere.orphans):
                both = volumes & _unfenced(other)
                writes = elsewhere is not agent or any(task.alive for task in other.tasks.values())
                if other is not executor and both and writes and not self._allowed(executor, other):
                    self._violate(
                        "I2",
                        f"{executor.id} on {agent.hostname} and {other.id} on {elsewhere.hostname}"
                        f" both write to the external volume {min(both)}",
                    )

    def _allowed(self, one: Executor, other: Executor) -> bool:
        former, later = sorted((one, other), key=self._decided)
        if any(task.info["agent_id"]["value"] in self.gone for task in former.tasks.values()):
            return True
        named = max(self._named.get(each.pod, -1e9) for each in (former, later))
        return named >= self._decided(former)


def _unfenced(executor: Executor) -> set[str]:
    mounts = executor.info.get("container", {}).get("volumes", ())
    volumes = (each["source"].get("docker_volume") for each in mounts if each["mode"] == "RW")
    return {f"{v['driver']}/{v['name']}" for v in volumes if v and v["driver"] != FENCING}
