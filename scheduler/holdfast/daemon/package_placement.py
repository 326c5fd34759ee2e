"""Chooses the placement when the option `nodes.placement` of the DC/OS package is empty.

The package manager stores only the options that were given, and renders all others with the
defaults of the new release. Only the scheduler knows with which default a service was installed.
"""

from collections.abc import Callable, Iterable, Mapping

from holdfast.service.model import ServiceSpec

PLACEMENT = "PLACEMENT_CONSTRAINT"
OPTION = "HOLDFAST_NODES_PLACEMENT"
"""The app has the option in this variable, if the group `nodes` applies to its service."""

DEFAULT = '[["hostname", "UNIQUE"], ["@zone", "SPREAD"]]'
FORMER = ('[["@zone", "UNIQUE"]]', "")
"""What a service got before 0.17.0: without the option, and with an empty one."""


def is_open(environment: Mapping[str, str]) -> bool:
    """Return whether neither the option nor `service.environment` names a placement."""
    return OPTION in environment and not environment.get(PLACEMENT)


def kept(known: Iterable[ServiceSpec], read_with: Callable[[str], ServiceSpec | None]) -> str:
    """Return the default that gives the pods their placement in one of the `known` definitions."""
    for service in known:
        present = {pod.type: pod.placement for pod in service.pods}
        for placement in (DEFAULT, *FORMER):
            found = read_with(placement)
            if found and all(present.get(p.type, p.placement) == p.placement for p in found.pods):
                return placement
    return DEFAULT
