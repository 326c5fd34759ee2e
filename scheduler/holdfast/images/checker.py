"""Resolves, verifies and scans the images that a definition brings, before the core gets it."""

import threading
import time
from collections.abc import Sequence
from dataclasses import replace

from holdfast.images.errors import ImageRefused, StillScanning, Unreachable
from holdfast.images.names import parse_name
from holdfast.images.registry import Repository
from holdfast.images.resolve import resolve
from holdfast.images.scans import Scans
from holdfast.service.image_pins import CheckedImages, kept_pins
from holdfast.service.model import ImagePin, ServiceSpec
from holdfast.service.policy.breach import Rule
from holdfast.service.policy.definition import breaches
from holdfast.service.policy.images import ImageRules
from holdfast.service.policy.model import SitePolicy

REGISTRY_SECONDS = 20.0
"""For all requests about one image."""


def _on_other_hosts(definition: ServiceSpec, policy: SitePolicy) -> dict[str, str]:
    found = breaches(definition, policy)
    return {each.pod: str(each) for each in found if each.rule is Rule.IMAGE_HOSTS}


class ImageChecker:
    """Safe for several threads. `stopped` ends scans."""

    def __init__(self, stopped: threading.Event | None = None) -> None:
        self._scans = Scans(stopped or threading.Event())

    def check(
        self,
        definition: ServiceSpec,
        earlier: Sequence[ServiceSpec],
        policy: SitePolicy,
        *,
        pull: bool = False,
        is_preview: bool = False,
        scan_seconds: float | None = None,
    ) -> CheckedImages:
        """Return pins for the images that the policy covers, and that are not in `earlier` ones.

        With `pull`, for all images that it does not exempt, as their tags are now. Raises
        StillScanning after `scan_seconds`. Only a preview leaves its scans to the next request.
        """
        rules = policy.images
        deadline = None if scan_seconds is None else time.monotonic() + scan_seconds
        kept = {} if pull else kept_pins(definition, earlier)
        # One name has one digest in a definition, also if a pod is added after the tag has moved.
        known = {p.image: pin for p in definition.pods if (pin := kept.get(p.type)) is not None}
        wanted: dict[str, list[str]] = {}
        for pod in definition.pods:
            if pod.image is None or pod.type in kept or rules.exempts(pod.image):
                continue
            if pull or rules.pin:
                wanted.setdefault(pod.image, []).append(pod.type)
        pins: dict[str, ImagePin] = {}
        refused: dict[str, str] = {}
        forbidden = _on_other_hosts(definition, policy) if wanted else {}
        for image, types in wanted.items():
            if types[0] in forbidden:  # the scheduler must not even ask there
                refused |= {type_: forbidden[type_] for type_ in types}
                continue
            try:
                pins |= dict.fromkeys(types, self._pin(image, known.get(image), rules, deadline))
            except ImageRefused as error:
                # A digest in svc.yml needs no registry, if the policy asks for no more than that.
                is_enough = "@" in image and not (pull or rules.keys or rules.scanner)
                if is_enough and isinstance(error, Unreachable):
                    continue
                refused |= dict.fromkeys(types, f"{image} is not accepted: {error}")
            except StillScanning:
                if not refused:
                    raise
        if not is_preview:
            self._scans.forget({pin.digest for pin in pins.values()})
        return CheckedImages(pins, refused)

    def _pin(
        self, image: str, known: ImagePin | None, rules: ImageRules, deadline: float | None
    ) -> ImagePin:
        name = parse_name(image, rules.default_registry)
        repository = Repository(name, rules, time.monotonic() + REGISTRY_SECONDS)
        version = (known.index or known.digest) if known else name.version
        pin = resolve(repository, version, rules)
        if rules.keys:
            from holdfast.images.signatures import signer_of  # it slows the start

            pin = replace(pin, signed_by=signer_of(repository, pin, rules.keys).fingerprint)
        if rules.scanner:
            self._scans.require(rules.scanner, name.at(pin.digest), deadline)
            pin = replace(pin, scanned_by=rules.scanner.id)
        return pin
