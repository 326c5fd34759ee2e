"""Reads the config of an image, and decides whether its manifest needs a translation."""

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import compress
from typing import Any

from holdfast.images.errors import AbortsAgent, ImageRefused
from holdfast.images.names import DIGEST
from holdfast.images.registry import OCI_MANIFEST, Manifest, Repository, json_object
from holdfast.printable import printable
from holdfast.service.model import ImageConfig, ImagePin
from holdfast.service.policy.images import ImageRules
from holdfast_executor.contract.mounts import clean, is_within

MOST_LAYERS = 128
ASKED_AT_ONCE = 8
MOST_CONFIG = 16384
"""Characters. The pin is stored in ZooKeeper, and is a label of each task."""


def with_contents(
    pin: ImagePin, manifest: Manifest, repository: Repository, rules: ImageRules
) -> ImagePin:
    """Return the pin with what launches need. Raises ImageRefused if a pull would fail."""
    layers = manifest.descriptors("layers")
    config = str(_object(manifest.content.get("config")).get("digest"))
    is_whole = layers == manifest.content.get("layers") and DIGEST.fullmatch(config)
    if not is_whole or not 0 < len(layers) <= MOST_LAYERS:
        raise ImageRefused(f"expected a config and 1 to {MOST_LAYERS} layers. Build it again")
    blobs = (config, *(layer["digest"] for layer in layers))
    if repository.name.is_alias or manifest.media_type == OCI_MANIFEST:
        pin = replace(pin, source=repository.url, blobs=blobs)
    document = json_object(repository.blob(config) or b"")
    if document and not isinstance(document.get("config"), dict):
        # OCI makes it optional, but Mesos has a CHECK for it (isolators/docker/runtime.cpp).
        raise AbortsAgent(
            "its configuration has no object `config`, and a Mesos agent crashes when it launches"
            " such an image. Build it again with any setting, such as `ENV` or `CMD`"
        )
    with ThreadPoolExecutor(ASKED_AT_ONCE) as pool:
        if missing := next(compress(blobs, pool.map(repository.lacks, blobs)), None):
            raise ImageRefused(f"{repository.name.host} lacks its blob {missing}. Push it again")
    _check_runs(layers, document, rules.platform)
    return replace(pin, config=config_of(document))


def _check_runs(layers: list[Mapping[str, Any]], config: Mapping[str, Any], platform: str) -> None:
    for kind in (str(layer.get("mediaType")) for layer in layers):
        if not kind.endswith(("tar", "gzip")):
            raise ImageRefused(
                f"it has a layer of the type {printable(kind, 80)}, but agents reliably unpack only"
                " gzip. Build it with `compression=gzip,force-compression=true`"
            )
    if not config:
        raise ImageRefused("its config is missing, or is no JSON object. Build and push it again")
    built_for = [str(config.get("os")), str(config.get("architecture"))]
    if built_for != platform.split("/")[:2]:
        raise ImageRefused(
            f"it is built for {printable('/'.join(built_for), 80)}. Build it for {platform}, or set"
            " `images.platform` in the policy to that of the agents"
        )


def config_of(document: Mapping[str, Any]) -> ImageConfig | None:
    """Return how the image asks to be run; None if that is unknown, or too long to store."""
    told = _object(document.get("config"))
    variables = dict(each.partition("=")[::2] for each in _texts(told.get("Env")))
    volumes = tuple(sorted(_object(told.get("Volumes"))))
    config = ImageConfig(
        entrypoint=_texts(told.get("Entrypoint")),
        cmd=_texts(told.get("Cmd")),
        user=str(told.get("User") or ""),
        workdir=str(told.get("WorkingDir") or ""),
        stop_signal=str(told.get("StopSignal") or ""),
        volumes=volumes,
        preload=variables.get("LD_PRELOAD", ""),
        data_paths=tuple(
            f"{name}={path}"
            for name, path in variables.items()
            if any(is_within(path, clean(each)) for each in volumes)
        ),
    )
    shown = repr(config)
    has_surrogate = "\\ud" in shown  # JSON allows half of a character, but UTF-8 does not
    return config if document and len(shown) <= MOST_CONFIG and not has_surrogate else None


def _object(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _texts(value: object) -> tuple[str, ...]:
    return tuple(map(str, value)) if isinstance(value, list) else ()
