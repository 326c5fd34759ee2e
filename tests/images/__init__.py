"""Docker images for tests, built without Docker. `python -m tests.images PORT` serves them."""

from tests.images.databases import mariadb, postgres, redis, without_shell
from tests.images.image import Image, busybox

__all__ = ["Image", "busybox", "mariadb", "postgres", "redis", "without_shell"]
