"""Finds the digests that the images of svc.yml were resolved to, in the labels of tasks."""

from collections.abc import Mapping

from holdfast.core.records.pin_label import PIN_LABEL, pin_from_label
from holdfast.rebuild.instances import Instance
from holdfast.service.image_pins import with_pins
from holdfast.service.instance_names import type_of
from holdfast.service.model import ImagePin, ServiceSpec


def with_seen_pins(service: ServiceSpec, instances: Mapping[str, Instance]) -> ServiceSpec:
    """Return the definition with the pin of each pod's latest launch; living tasks come first."""
    images = {pod.type: pod.image for pod in service.pods}
    seen = [(type_of(name), t) for name, each in instances.items() for t in each.tasks + each.away]
    pins: dict[str, ImagePin] = {}
    for type_, task in sorted(seen, key=lambda each: (each[1].lives, each[1].first)):
        if pin := pin_from_label(task.labels.get(PIN_LABEL, ""), images.get(type_)):
            pins[type_] = pin
    return with_pins(service, pins)
