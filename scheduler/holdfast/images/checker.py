"""Resolves, verifies and scans the images that a definition brings, before the core gets it."""

import threading
import time
from collections.abc import Callable, Container, Sequence
from dataclasses import replace
from functools import cache, partial

from holdfast.images.agents import AgentSource
from holdfast.images.errors import (
    AbortsAgent,
    Denied,
    ImageRefused,
    StillScanning,
    Unpinnable,
    Unreachable,
)
from holdfast.images.names import ImageName, parse_name
from holdfast.images.registry import DOCKER_MANIFEST, Repository
from holdfast.images.resolve import resolve
from holdfast.images.scans import Scans
from holdfast.secrets.store import SecretStore, Unavailable
from holdfast.service.image_name import parse_image
from holdfast.service.image_pins import UNCHECKED, CheckedImages, kept_pins
from holdfast.service.model import ImagePin, PodSpec, ServiceSpec
from holdfast.service.policy.breach import Rule
from holdfast.service.policy.definition import breaches
from holdfast.service.policy.images import ImageRules
from holdfast.service.policy.model import SitePolicy
from holdfast_executor.contract.pull import ENV_LOGIN

REGISTRY_SECONDS = 20.0
"""For all requests about one image. Checks that may be left out share this time."""
_NO_REGISTRY = "--docker_registry is unknown ({}). Set `images.default-registry` in the policy"
_CHECK_AGAIN = (
    "No running instance stops for this image. To check it again, type"
    " `holdfast update start SVC_YML`"
)


def _on_other_hosts(definition: ServiceSpec, policy: SitePolicy) -> dict[str, str]:
    found = breaches(definition, policy)
    return {each.pod: str(each) for each in found if each.rule is Rule.IMAGE_HOSTS}


def _is_plain(pod: PodSpec) -> bool:
    """Return whether Mesos starts the pod's tasks by itself, without the image's config.

    Releases before 0.17.0 had only such pods, and left their images to the agents.
    """
    return not (pod.mounts_into_image or any(task.runs_image or task.user for task in pod.tasks))


def _replaces_checked(pod: PodSpec, earlier: Sequence[ServiceSpec]) -> bool:
    """Return whether the pod has relied on its pin. No unchecked image may stop such a pod."""
    formers = (each for spec in earlier for each in spec.pods if each.type == pod.type)
    checked = (each for each in formers if each.pin != UNCHECKED)
    return any(each.pin and (each.pin.source or not _is_plain(each)) for each in checked)


def _as_agents_read(image: str, agents: AgentSource) -> ImageName | None:
    """Return None if the agents take every image from a folder. Raises ImageRefused."""
    found = parse_image(image)
    if agents.registry or (agents.no_folders and found and found.host):
        return parse_name(image, agents.registry)
    if agents.why_not:
        raise Unpinnable(_NO_REGISTRY.format(agents.why_not))
    return None


def _picks_entry(name: ImageName, rules: ImageRules, until: float, login: str) -> bool:
    """Return whether the registry picks from a list for Mesos, which cannot read lists."""
    found = Repository(name, rules, until, login, accept=DOCKER_MANIFEST).manifest(name.version)
    return found is not None and found.media_type == DOCKER_MANIFEST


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
        has_run: Container[str] = (),
        is_installation: bool = False,
        pull: bool = False,
        is_preview: bool = False,
        scan_seconds: float | None = None,
    ) -> CheckedImages:
        """Return pins for the images that are neither exempt, nor in `earlier` definitions.

        With `pull`, also for the latter, as their tags are now. Raises StillScanning after
        `scan_seconds`. Only a preview leaves its scans to the next request.

        An earlier image that could not be checked is checked again, unless its pod type is in
        `has_run`. With `is_installation`, the agents may try a refused image, if that is harmless
        and the policy requires no check.
        """
        rules, agents = policy.images, cache(self._ask_agents)
        deadline = None if scan_seconds is None else time.monotonic() + scan_seconds
        kept = {} if pull else kept_pins(definition, earlier, has_run)
        # One name has one digest in a definition, also if a pod is added after the tag has moved.
        known = {p.image: pin for p in definition.pods if (pin := kept.get(p.type)) and pin.digest}
        pins: dict[str, ImagePin] = {}
        refused: dict[str, str] = {}
        unchecked: dict[str, str] = {}
        forbidden = cache(partial(_on_other_hosts, definition, policy))
        resolved: dict[tuple[str, str | None], ImagePin] = {}
        began = time.monotonic()

        def pin_of(pod: PodSpec, image: str, is_required: bool) -> ImagePin | None:
            name: ImageName | None
            if rules.default_registry or is_required:
                name = parse_name(image, rules.default_registry or agents().registry)
            elif (name := _as_agents_read(image, agents())) is None:
                return None
            login = self._login(pod)
            until = (time.monotonic() if is_required else began) + REGISTRY_SECONDS
            if (image, login) not in resolved:
                pin = self._pin(name, login, known.get(image), rules, until)
                if rules.scanner:
                    self._scans.require(rules.scanner, name.at(pin.digest), deadline)
                    pin = replace(pin, scanned_by=rules.scanner.id)
                resolved[image, login] = known[image] = pin
            pin = resolved[image, login]
            if pull or rules.pin or pin.source or not _is_plain(pod):
                return pin
            if pin.index and not _picks_entry(name, rules, until, login or ""):
                return pin
            return ImagePin("", config=pin.config) if pin.config else None

        for pod in definition.pods:
            if (image := pod.image) is None or rules.exempts(image):
                continue
            is_required = pull or rules.pin or _replaces_checked(pod, earlier)
            if pod.type not in kept and (policy.lost or pod.type in forbidden()):
                if is_required and not policy.lost:
                    refused[pod.type] = forbidden()[pod.type]
                elif pod.type in kept_pins(definition, earlier, {pod.type}):
                    pins[pod.type] = UNCHECKED  # it was so before, and stays so
                continue  # the scheduler must not even ask there
            try:
                if pod.type not in kept and (pin := pin_of(pod, image, is_required)):
                    pins[pod.type] = pin
                _check_served(pod, pins.get(pod.type, kept.get(pod.type)), definition.user)
            except ImageRefused as error:
                pins.pop(pod.type, None)
                # A digest in svc.yml needs no registry, if the policy asks for no more than that.
                is_enough = "@" in image and rules.pin and not (pull or rules.keys or rules.scanner)
                if (is_enough and isinstance(error, Unreachable)) or (
                    not is_required and _agents_may_pull(error, agents())
                ):
                    warning = f"{image} is not checked, and runs by its name: {error}"
                elif is_installation and not is_required and not isinstance(error, AbortsAgent):
                    warning = (
                        f"{image} is not accepted: {error}. The agents will try to pull it by its"
                        " name"
                    )
                else:
                    refused[pod.type] = f"{image} is not accepted: {error}"
                    continue
                pins[pod.type], unchecked[pod.type] = UNCHECKED, f"{warning}. {_CHECK_AGAIN}"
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
        if self._secrets is None:
            return ""
        try:
            text = self._secrets.read(path).decode("utf-8-sig", "replace")
        except Unavailable as error:
            raise ImageRefused(f"its `image-pull-secret` cannot be read: {error}") from None
        if not text:
            raise ImageRefused("its `image-pull-secret` is empty. Store Docker's config.json in it")
        return text

    def _pin(
        self,
        name: ImageName,
        login: str | None,
        known: ImagePin | None,
        rules: ImageRules,
        until: float,
    ) -> ImagePin:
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
                raise ImageRefused(
                    "the agents' --docker_config does not apply to OCI images, so set"
                    f" `image-pull-secret`. Without a login, {error}"
                ) from None
        if rules.keys:
            from holdfast.images.signatures import signer_of  # it slows the start

            pin = replace(pin, signed_by=signer_of(repository, pin, rules.keys).fingerprint)
        return pin
