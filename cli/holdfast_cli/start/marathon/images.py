"""Compares the names of images after parsing them."""

from holdfast.service.image_name import Image, parse_image
from holdfast_executor.contract.pull import DOCKER_HUB

_HOSTS_OF_DOCKER_HUB = ("docker.io", "index.docker.io", DOCKER_HUB)


def parsed(name: str) -> Image:
    """Return the parts of the name, which are equal for all spellings of one image.

    A malformed name counts as a repository. The check of the result refuses it.
    """
    image = parse_image(name)
    if image is None:
        return Image("", name, "", "")
    host = "" if image.host in _HOSTS_OF_DOCKER_HUB else image.host
    repository = image.repository if host else image.repository.removeprefix("library/")
    return Image(host, repository, "" if image.digest else image.tag or "latest", image.digest)


def official_name(name: str) -> str:
    """Return the name of Docker's official image, also for its copy in another registry.

    Return "" for the image of a user or an organization, such as bitnami/redis.
    """
    *folders, last = parsed(name).repository.split("/")
    return last if folders[-1:] in ([], ["library"]) else ""
