"""A part adds one capability to the simulated world. Any parts can be combined."""

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cache


class Part:
    """The hooks of a part. The world calls each hook on all its parts, in their order.

    A layer is a subclass of `Agent`, `Judge`, `ConditionJudge`, `Scheduler` or `TracedFramework`
    that handles what concerns its part, and passes each call on with `super()`.
    """

    name: str
    """The attribute by which the world has it, as in `world.backups`."""
    faults: Mapping[str, Callable] = {}
    """Its faults and orders. Each is called with the world and a number that picks the victim."""
    of_hosts: Collection[str] = ()
    """Those whose number picks a machine."""
    moments: Collection[str] = ()
    """The points of its work for which a fault of any part can wait."""
    causes: Mapping[str, Callable] = {}
    """By the code of a condition, whether the part has left a cause for it at the end of a run."""
    agent_layer = judge_layer = conditions_layer = scheduler_layer = framework_layer = None
    is_punctual = False
    """Whether its judges need a scheduler that looks at the clock every second."""
    falls_silent = True
    """Whether a healthy service has nothing to do."""

    def join(self, world) -> None:
        """The world has its clock and its definition, but no machine yet."""
        self.world, self.log, self.seen = world, world.log, world.seen
        self.clock = world.clock.stream(self.name)
        setattr(world, self.name, self)

    @property
    def judge(self):
        return self.world.judge

    def begin(self) -> None:
        """The machines exist, and the first scheduler is about to start."""

    def equip(self, agent) -> None:
        """A machine is added."""

    # -- what happens -----------------------------------------------------------------------------

    def happens(self, kind: str, pick: int) -> None:
        """A fault of any part is about to happen."""

    def ordered(self, verb, target: str, fields: Mapping, answer) -> None:
        """The operator has sent a command. `fields` also has its `phase` and `step`."""

    def storing(self, writes) -> None:
        """These records are stored, and the world's judge has not seen them yet."""

    def stored(self, writes, before) -> None:
        """The judge has seen them. `before` are the instances as they were stored until now."""

    # -- the end of a run, in this order ----------------------------------------------------------

    def wind_down(self) -> None:
        """Wait for work that the end of all faults would disturb."""

    def heal(self) -> None:
        """End all its faults."""

    def missing(self) -> Iterable[str]:
        """Return what keeps the service from being as it was asked for."""
        return ()

    def let_go(self) -> None:
        """Whoever has set up what the part adds ends it, such as a schedule or an adoption."""

    def prove(self) -> None:
        """The service is whole. Show that the capability still works."""

    def look_at_the_end(self) -> None:
        """Judge what must hold in a whole service."""

    def close_the_books(self) -> None:
        """Judge what is left after the scheduler has had the time to clean up, or to uninstall."""

    def epilogue(self) -> None:
        """Do something after which the records can no longer be followed."""

    def close(self) -> None:
        """Release what it holds in this process."""


@cache
def stacked(*layers: type | None) -> type:
    """Return the class that has all these layers, the first one on top."""
    given = list(dict.fromkeys(filter(None, layers)))
    tops = [each for each in given if sum(issubclass(other, each) for other in given) == 1]
    return type("+".join(each.__name__ for each in tops), tuple(tops), {}) if tops[1:] else tops[0]
