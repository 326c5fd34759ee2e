"""Pins the images of a definition that a request brings, before the core gets it."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Annotated, TypedDict

from fastapi import Query
from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException

from holdfast.api.answers import Example
from holdfast.api.context import Context
from holdfast.api.routes.definition_bodies import UNCHANGED, Unusable
from holdfast.api.server.parameters import Flag
from holdfast.core.instances.unchecked_images import types_with_proven_image
from holdfast.core.updates.images import earlier_definitions
from holdfast.images.errors import StillScanning
from holdfast.inputs.problems import Problem
from holdfast.service.image_pins import UNCHECKED, kept_pins, with_pins
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.model import NO_POLICY

SCAN_SECONDS = 15.0
"""How long a request waits for the scanner. The command line waits 30 s for an answer."""

SCANNING = "Holdfast-Scanning"
"""The header of a 503 that asks for the same request again, with the image that is scanned."""

Pull = Annotated[
    Flag,
    Query(description="true: resolve the tags of all images again, and check what they name now."),
]


class ImageBody(TypedDict):
    """The digest that agents pull for a pod type. `signed_by` is the fingerprint of a key."""

    pod: Annotated[str, Example("db")]
    image: Annotated[str, Example("registry.example.org/db:1.4")]
    digest: Annotated[str, Example(f"sha256:{'4f' * 32}")]
    signed_by: Annotated[str | None, Example(f"sha256:{'9c' * 32}")]
    scanned: Annotated[bool, Example(True)]


def image_bodies(spec: ServiceSpec) -> Iterator[ImageBody]:
    """Yield the images that are pinned."""
    for pod in spec.pods:
        if pod.image and pod.pin and pod.pin.digest:
            yield {
                "pod": pod.type,
                "image": pod.image,
                "digest": pod.pin.digest,
                "signed_by": pod.pin.signed_by or None,
                "scanned": bool(pod.pin.scanned_by),
            }


async def with_checked_images(
    context: Context, spec: ServiceSpec, pull: bool, is_preview: bool = False
) -> tuple[ServiceSpec, list[Problem]]:
    """Return the definition with its pins, and warnings about the images that were not checked.

    Raises Unusable, or a 503 while the scanner runs.
    """
    if all(pod.image is None for pod in spec.pods):
        return spec, []
    try:
        return await run_in_threadpool(_pinned, context, spec, pull, is_preview)
    except StillScanning as image:
        text = f"The scanner is still at work on {image}. {UNCHANGED} Repeat the request."
        raise HTTPException(503, text, {"Retry-After": "1", SCANNING: str(image)}) from None


async def with_former_images(
    context: Context, spec: ServiceSpec, is_preview: bool
) -> tuple[ServiceSpec, list[Problem]]:
    """Do the same for a revision: its digests stay, and those that no longer run are checked."""
    earlier = await run_in_threadpool(earlier_definitions, context.view)
    running = [(pod.type, pod.pin) for each in earlier for pod in each.pods]
    pins = {p.type: p.pin for p in spec.pods if p.pin and (p.type, p.pin) not in running}

    def by_digest(pod: PodSpec) -> PodSpec:
        pin, name = pins.get(pod.type), (pod.image or "").partition("@")[0]
        image = f"{name}@{pin.index or pin.digest}" if pin and pin.digest else pod.image
        return replace(pod, image=image if pin else None, pin=None)

    asked = replace(spec, pods=tuple(map(by_digest, spec.pods)))
    checked, warnings = await with_checked_images(context, asked, False, is_preview)
    for type_, now in ((pod.type, pod.pin) for pod in checked.pods if pod.pin):
        if now == UNCHECKED and pins[type_].digest:
            continue  # exactly this manifest has passed an earlier check
        renewed = replace(pins[type_], signed_by=now.signed_by, scanned_by=now.scanned_by)
        pins[type_] = renewed if renewed.digest else now  # it ran by its tag
    return with_pins(spec, pins), warnings


def _pinned(
    context: Context, spec: ServiceSpec, pull: bool, is_preview: bool
) -> tuple[ServiceSpec, list[Problem]]:
    view = context.source.view
    running = view.services.get(spec.name)
    earlier = () if running is None else earlier_definitions(running)
    has_run = () if running is None else types_with_proven_image(running, spec)
    policy = view.admission_policy.site or NO_POLICY
    found = context.images.check(
        spec,
        earlier,
        policy,
        has_run=has_run,
        pull=pull,
        is_preview=is_preview,
        scan_seconds=SCAN_SECONDS,
    )
    if problems := found.problems():
        raise Unusable(f"{'. '.join(map(str, problems))}. {UNCHANGED}", problems)
    pins = found.pins if pull else {**kept_pins(spec, earlier, has_run), **found.pins}
    warnings = [Problem(0, f"pods.{type_}.image", text) for type_, text in found.unchecked.items()]
    return with_pins(spec, pins), warnings
