"""Gives definitions the digests of their images. A name is resolved once: then its pin stays."""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field, replace

from holdfast.inputs.problems import Problem
from holdfast.service.model import ImagePin, ServiceSpec

Pins = Mapping[str, ImagePin | None]
"""By pod type. None: the pod runs its image by name."""

UNCHECKED = ImagePin("")
"""The pin of an image that the scheduler could not check. Agents pull it by its name."""


@dataclass(frozen=True, slots=True)
class CheckedImages:
    """What came of asking registries: by pod type the `pins`, or why the image is `refused`.

    `unchecked` has a warning for each image that is left to the agents. Its pin is UNCHECKED.
    """

    pins: Mapping[str, ImagePin] = field(default_factory=dict)
    refused: Mapping[str, str] = field(default_factory=dict)
    unchecked: Mapping[str, str] = field(default_factory=dict)

    def problems(self, kept: Iterable[str] = ()) -> tuple[Problem, ...]:
        """Return the refusals, except those of the pod types whose image is `kept`."""
        types = sorted(self.refused.keys() - set(kept))
        return tuple(Problem(0, f"pods.{type_}.image", self.refused[type_]) for type_ in types)


def kept_pins(
    definition: ServiceSpec, earlier: Iterable[ServiceSpec], has_run: Container[str] = ()
) -> Pins:
    """Return the pin of each pod whose `image` one of the `earlier` definitions has; the first
    counts. It may be named by that pin's digest. A pod that runs by its tag keeps doing so, because
    a pin would restart it.

    An UNCHECKED image is left out, so that it is checked again. The exception are the pod types in
    `has_run`, which have run with their image.
    """
    wanted = {pod.type: pod.image for pod in definition.pods if pod.image is not None}
    kept: dict[str, ImagePin | None] = {}
    for pod in (pod for spec in earlier for pod in spec.pods):
        if pod.pin == UNCHECKED and pod.type not in has_run:
            continue
        if pod.type in wanted and wanted[pod.type] in (pod.image, pod.image_reference):
            kept.setdefault(pod.type, pod.pin)
    return kept


def with_pins(definition: ServiceSpec, pins: Pins) -> ServiceSpec:
    """Return the definition with these pins. Other pods keep theirs."""
    if all(pins.get(pod.type, pod.pin) == pod.pin for pod in definition.pods):
        return definition
    pods = (replace(pod, pin=pins.get(pod.type, pod.pin)) for pod in definition.pods)
    return replace(definition, pods=tuple(pods))


def without_pins(definition: ServiceSpec) -> ServiceSpec:
    """Return the definition as its svc.yml has it."""
    return with_pins(definition, {pod.type: None for pod in definition.pods})
