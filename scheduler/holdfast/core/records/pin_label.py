"""Writes and reads the task label that has the pin of the task's container image.

When the scheduler accepts an image, it pins the image: it stores the digest that the image's name
led to, and the results of its checks. Each task also carries the pin in a Mesos label. If the
records in ZooKeeper are lost, the option `--rebuild` recovers the pin from that label.
"""

import json
from dataclasses import asdict

from holdfast.codec import Codec
from holdfast.service.model import ImagePin, PodSpec

PIN_LABEL = "holdfast_image_pin"
"""The key of the label. Its value is JSON with the image's name and the fields of the pin."""

OPTIONAL_PIN_KEYS = ("config", "source", "blobs")
"""The fields of a pin that releases before 0.17.0 did not write."""

_PIN_CODEC = Codec(ImagePin, optional=OPTIONAL_PIN_KEYS)


def pin_label(pod: PodSpec) -> str:
    """Return the value of the label for the tasks of a pod; "" if its image has no pin."""
    if not pod.pin:
        return ""
    return json.dumps({"image": pod.image, **asdict(pod.pin)})


def pin_from_label(label: str, image: str | None) -> ImagePin | None:
    """Return the pin in a label's value; None if the value is invalid or is for another image."""
    try:
        fields = json.loads(label)
        if not isinstance(fields, dict):
            return None
        pinned_image = fields.pop("image", "")
        return _PIN_CODEC.from_json(fields) if pinned_image == image else None
    except ValueError:
        return None
