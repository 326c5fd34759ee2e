"""The label of a task with the pin of its image, from which `--rebuild` takes it again."""

import json
from dataclasses import asdict

from holdfast.codec import Codec
from holdfast.service.model import ImagePin, PodSpec

PIN_LABEL = "holdfast_image_pin"
LATER_KEYS = ("config", "source", "blobs")
"""The keys of a pin that releases before 0.17.0 did not write."""
_PIN = Codec(ImagePin, optional=LATER_KEYS)


def pin_label(pod: PodSpec) -> str:
    """Return the value of the label; "" if the pod has no pin."""
    return json.dumps({"image": pod.image, **asdict(pod.pin)}) if pod.pin else ""


def pin_in(label: str, image: str | None) -> ImagePin | None:
    """Return the pin in a label; None if it has none, or that of another image."""
    try:
        told = json.loads(label)
        is_of_image = isinstance(told, dict) and told.pop("image", "") == image
        return _PIN.from_json(told) if is_of_image else None
    except ValueError:
        return None
