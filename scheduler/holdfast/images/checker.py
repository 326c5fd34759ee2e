"""Resolves, verifies and scans the images that a definition brings, before the core gets it."""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, partial

from holdfast.images.agents import AgentSource
from holdfast.images.errors import Denied, ImageRefused, StillScanning, Unpinnable, Unreachable
from holdfast.images.names import ImageName, parse_name
from holdfast.images.registry import Repository
from holdfast.images.resolve import resolve
from holdfast.images.scans import Scans
from holdfast.secrets.store import SecretStore, Unavailable
from holdfast.service.image_name import parse_image
from holdfast.service.image_pins import CheckedImages, kept_pins
from holdfast.service.model import ImagePin, PodSpec, ServiceSpec
from holdfast.service.policy.breach import Rule
from holdfast.service.policy.definition import breaches
from holdfast.service.policy.images import ImageRules
from holdfast.service.policy.model import SitePolicy
from holdfast_executor.contract.pull import ENV_LOGIN

REGISTRY_SECONDS = 20.0
"""For all requests about one image."""
_NO_REGISTRY = "--docker_registry is unknown ({}). Set `images.default-registry` in the policy"


def _on_other_hosts(definition: ServiceSpec, policy: SitePolicy) -> dict[str, str]:
    found = breaches(definition, policy)
    return {each.pod: str(each) for each in found if each.rule is Rule.IMAGE_HOSTS}


def _was_pinned(image: str, earlier: Sequence[ServiceSpec]) -> bool:
    """Return whether the scheduler has read this repository before, so that it should now."""
    pinned = (pod.image or "" for spec in earlier for pod in spec.pods if pod.pin)
    own, *others = (n and (n.host, n.repository) for n in map(parse_image, (image, *pinned)))
    return own in others


def _agents_may_pull(error: ImageRefused, agents: AgentSource) -> bool:
    if isinstance(error, Denied):
        return agents.may_log_in
    return isinstance(error, Unreachable | Unpinnable)


def _check_served(pod: PodSpec, pin: ImagePin | None, user: str) -> None:
    if pin and pin.source and pod.networks and user != "root":
        raise ImageRefused(
            "in a pod with `networks`, only root can serve its OCI manifest to Mesos. Set"
            " `scheduler.user: root` and give the tasks a `user`, or convert the image with"
            " `skopeo copy --format v2s2`"
        )


class ImageChecker:
    """Thread-safe. `stopped` ends scans. `secrets` is None if agents resolve them."""

    def __init__(
        self,
        stopped: threading.Event | None = None,
        ask_agents: Callable[[], AgentSource] = AgentSource,
        secrets: SecretStore | None = None,
    ) -> None:
        self._scans = Scans(stopped or threading.Event())
        self._ask_agents, self._secrets = ask_agents, secrets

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
        """Return pins for the images that are neither exempt, nor in `earlier` definitions.

        With `pull`, also for the latter, as their tags are now. Raises StillScanning after
        `scan_seconds`. Only a preview leaves its scans to the next request.
        """
        rules, agents = policy.images, cache(self._ask_agents)
        deadline = None if scan_seconds is None else time.monotonic() + scan_seconds
        kept = {} if pull else kept_pins(definition, earlier)
        # One name has one digest in a definition, also if a pod is added after the tag has moved.
        known = {p.image: pin for p in definition.pods if (pin := kept.get(p.type)) is not None}
        pins: dict[str, ImagePin] = {}
        refused: dict[str, str] = {}
        unchecked: dict[str, str] = {}
        forbidden = cache(partial(_on_other_hosts, definition, policy))
        for pod in definition.pods:
            if (image := pod.image) is None or rules.exempts(image):
                continue
            is_required = pull or rules.pin or _was_pinned(image, earlier)
            if pod.type not in kept and (policy.lost or pod.type in forbidden()):
                if is_required and not policy.lost:
                    refused[pod.type] = forbidden()[pod.type]
                continue  # the scheduler must not even ask there
            try:
                if pod.type not in kept:
                    registry = rules.default_registry or agents().registry
                    if not (registry or is_required):
                        if not agents().why_not:
                            continue  # the agents take every image from a folder
                        raise Unpinnable(_NO_REGISTRY.format(agents().why_not))
                    name = parse_name(image, registry)
                    pin = self._pin(name, self._login(pod), known.get(image), rules, deadline)
                    pins[pod.type] = known[image] = pin
                _check_served(pod, pins.get(pod.type, kept.get(pod.type)), definition.user)
            except ImageRefused as error:
                pins.pop(pod.type, None)
                # A digest in svc.yml needs no registry, if the policy asks for no more than that.
                is_enough = "@" in image and rules.pin and not (pull or rules.keys or rules.scanner)
                if (is_enough and isinstance(error, Unreachable)) or (
                    not is_required and _agents_may_pull(error, agents())
                ):
                    unchecked[pod.type] = f"{image} is not checked, and runs by its name: {error}"
                else:
                    refused[pod.type] = f"{image} is not accepted: {error}"
            except StillScanning:
                if not refused:
                    raise
        if not is_preview:
            self._scans.forget({pin.digest for pin in pins.values()})
        return CheckedImages(pins, refused, unchecked)

    def _login(self, pod: PodSpec) -> str | None:
        """Return the text of `image-pull-secret`: None without one, "" if only agents have it."""
        path = next((each.secret for each in pod.secrets if each.env_key == ENV_LOGIN), None)
        if path is None:
            return None
        try:
            return self._secrets.read(path).decode("utf-8-sig", "replace") if self._secrets else ""
        except Unavailable as error:
            raise ImageRefused(f"its `image-pull-secret` cannot be read: {error}") from None

    def _pin(
        self,
        name: ImageName,
        login: str | None,
        known: ImagePin | None,
        rules: ImageRules,
        deadline: float | None,
    ) -> ImagePin:
        until = time.monotonic() + REGISTRY_SECONDS
        repository = Repository(name, rules, until, login or "")
        try:
            pin = resolve(
                repository, (known.index or known.digest) if known else name.version, rules
            )
        except Denied as error:
            if login is None:
                raise
            # Agents would use the same login, or they have one that the scheduler cannot read.
            raise (ImageRefused if login else Unreachable)(str(error)) from None
        if pin.source and rules.docker_config and login is None:
            try:
                Repository(name, replace(rules, docker_config=""), until).manifest(pin.digest)
            except Unreachable as error:
                why = "the agents' --docker_config does not apply to OCI images"
                raise ImageRefused(f"{why}, so set `image-pull-secret`: {error}") from None
        if rules.keys:
            from holdfast.images.signatures import signer_of  # it slows the start

            pin = replace(pin, signed_by=signer_of(repository, pin, rules.keys).fingerprint)
        if rules.scanner:
            self._scans.require(rules.scanner, name.at(pin.digest), deadline)
            pin = replace(pin, scanned_by=rules.scanner.id)
        return pin
