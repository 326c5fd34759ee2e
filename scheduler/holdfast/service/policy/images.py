"""The policy's rules on images, and whether the evidence in a definition meets them."""

import hashlib
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase

from holdfast.service.image_name import parse_image
from holdfast.service.model import PodSpec
from holdfast.service.policy.checks import Check

DEFAULT_PLATFORM = "linux/amd64"
_BY_DIGEST = re.compile(r"[^@]+@sha256:[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class SigningKey:
    """A public key of cosign in DER, and its `name` in messages."""

    name: str
    der: bytes

    @property
    def fingerprint(self) -> str:
        return f"sha256:{hashlib.sha256(self.der).hexdigest()}"


@dataclass(frozen=True, slots=True)
class Scanner:
    """A shell command that accepts an image by exit code 0, within `timeout` seconds."""

    command: str
    timeout: int

    @property
    def id(self) -> str:
        """Identifies the command without revealing it."""
        return f"sha256:{hashlib.sha256(self.command.strip().encode()).hexdigest()}"


@dataclass(frozen=True, slots=True)
class ImageRules:
    """The section `images`. With `pin`, images run by digest; `keys` and `scanner` imply that.

    One of the `keys` must have signed. `exempt` are patterns of images that no rule applies to.
    With `oci`, the agents run OCI manifests, too.
    The other fields say how registries are asked; their files are read at each use.
    """

    pin: bool = False
    keys: tuple[SigningKey, ...] = ()
    scanner: Scanner | None = None
    exempt: tuple[str, ...] = ()
    default_registry: str = ""
    platform: str = DEFAULT_PLATFORM
    docker_config: str = ""
    ca_file: str = ""

    def exempts(self, image: str) -> bool:
        is_listed = any(fnmatchcase(image, pattern) for pattern in self.exempt)
        return is_listed and parse_image(image) is not None

    def covers(self, image: str | None) -> bool:
        """Return whether any rule applies to the image."""
        return self.pin and image is not None and not self.exempts(image)


def is_pinned(pod: PodSpec) -> bool:
    """Return whether launches name the image by a digest, from svc.yml or from the scheduler."""
    return bool(_BY_DIGEST.fullmatch(pod.image_reference or ""))


def is_signed(pod: PodSpec, rules: ImageRules) -> bool:
    """Return whether a signature was verified with a key that the policy has now."""
    return pod.pin is not None and any(pod.pin.signed_by == key.fingerprint for key in rules.keys)


def is_scanned(pod: PodSpec, rules: ImageRules) -> bool:
    """Return whether the scanner that the policy has now has accepted the image."""
    return bool(pod.pin and rules.scanner and pod.pin.scanned_by == rules.scanner.id)


def as_last_checked(running: PodSpec, target: PodSpec | None) -> PodSpec:
    """Return what an instance was launched as, with the target's evidence if that is about the
    same digest: a new check of the same image restarts nothing."""
    if target is None or target.pin is None or target.image_reference != running.image_reference:
        return running
    return replace(running, image=target.image, pin=target.pin)


def image_faults(pod: PodSpec, rules: ImageRules) -> Iterator[tuple[Check, str]]:
    """Yield the id of each rule for which the pod lacks evidence, and a text with the remedy."""
    if not rules.covers(pod.image):
        return
    remedy = "type `holdfast update start SVC_YML --pull`"
    if not is_pinned(pod):
        text = f"{pod.image} runs by its tag, which can move"
        yield Check.IMAGE_PINNED, f"{text}. To pin it, {remedy}"
    if rules.keys and not is_signed(pod, rules):
        text = f"no signature of {pod.image} was verified with a key of the policy"
        yield Check.IMAGE_SIGNED, f"{text}. To verify one, {remedy}"
    if rules.scanner and not is_scanned(pod, rules):
        text = f"the policy's scanner has not accepted {pod.image}"
        yield Check.IMAGE_SCANNED, f"{text}. To scan it, {remedy}"
