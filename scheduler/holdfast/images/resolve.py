"""Finds the manifest for a name. From a list, that is the entry for the agents' platform."""

from collections.abc import Mapping
from typing import Any

from holdfast.images.contents import with_contents
from holdfast.images.errors import ImageRefused, Unpinnable, Unreachable
from holdfast.images.registry import (
    DOCKER_LIST,
    DOCKER_MANIFEST,
    OCI_INDEX,
    OCI_MANIFEST,
    Manifest,
    Repository,
)
from holdfast.printable import printable
from holdfast.service.model import ImagePin
from holdfast.service.policy.images import ImageRules

MOST_NESTED = 4
_IMAGE_CONFIGS = (
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
)
_PLAIN = {"linux/amd64/v1": "linux/amd64", "linux/arm64/v8": "linux/arm64"}
"""The variants that every such processor runs. A list may name them or not."""


def resolve(repository: Repository, version: str, rules: ImageRules) -> ImagePin:
    """Return the pin of a tag or digest, without evidence. Raises ImageRefused."""
    named = _existing(repository, version)
    try:
        return _pin_of(named, repository, rules)
    except Unreachable as error:
        if named.media_type in (OCI_INDEX, OCI_MANIFEST):
            raise ImageRefused(str(error)) from None  # agents cannot pull it by its name either
        raise


def _pin_of(manifest: Manifest, repository: Repository, rules: ImageRules) -> ImagePin:
    index = ""
    for _ in range(MOST_NESTED):
        if manifest.media_type not in (DOCKER_LIST, OCI_INDEX):
            break
        if manifest.content.get("mediaType", manifest.media_type) != manifest.media_type:
            raise ImageRefused(
                f"{repository.name.host} sends {manifest.digest} as a list, but it names another"
                " type itself. Check the registry and the proxies before it"
            )
        index = index or manifest.digest
        manifest = _existing(repository, _entry_for(manifest, rules.platform))
    is_docker = manifest.media_type == manifest.content.get("mediaType") == DOCKER_MANIFEST
    if not (is_docker or _is_oci(manifest)):
        raise (Unpinnable if "fsLayers" in manifest.content else ImageRefused)(
            f"its manifest is {printable(manifest.media_type, 80) or 'of no type'}, and not that of"
            " an image in OCI's format or in Docker's schema 2. Check the name, or convert it with"
            " `skopeo copy --format v2s2`"
        )
    return with_contents(ImagePin(manifest.digest, index), manifest, repository, rules)


def _is_oci(manifest: Manifest) -> bool:
    """An OCI manifest need not name its type. Charts and other artifacts have another config."""
    config = manifest.content.get("config")
    is_image = isinstance(config, dict) and config.get("mediaType") in _IMAGE_CONFIGS
    own = manifest.content.get("mediaType", OCI_MANIFEST)
    return is_image and manifest.media_type == own == OCI_MANIFEST


def _existing(repository: Repository, version: str) -> Manifest:
    manifest = repository.manifest(version)
    if manifest is None:
        name = repository.name
        image = f"{name.repository}{'@' if ':' in version else ':'}{version}"
        raise ImageRefused(
            f"the registry {name.host} has no image {image}. Check the name, or push the image"
        )
    return manifest


def _entry_for(index: Manifest, platform: str) -> str:
    entries = [(_platform_of(each), str(each["digest"])) for each in index.descriptors("manifests")]
    plain = _PLAIN.get(platform, platform)
    for fits in (
        lambda other: _PLAIN.get(other, other) == plain,
        lambda other: other.startswith(f"{platform}/"),
        lambda other: not other,  # such as a nested list; an attestation has unknown/unknown
    ):
        if digest := next((digest for other, digest in entries if fits(other)), None):
            return digest
    found = printable(", ".join(sorted({other for other, _ in entries})), 200) or "none"
    raise ImageRefused(
        f"it has no manifest for {platform} (found: {found}). Build one, or set `images.platform`"
        " in the policy to that of the agents"
    )


def _platform_of(entry: Mapping[str, Any]) -> str:
    told = entry.get("platform")
    parts = (told.get(key) for key in ("os", "architecture", "variant") if isinstance(told, dict))
    return "/".join(str(part) for part in parts if part)
