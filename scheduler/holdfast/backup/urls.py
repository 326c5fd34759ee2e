"""Refuses a `url` of a repository that is not the same place for the scheduler and all agents."""

from collections.abc import Mapping

from holdfast.agent.backup.restic_urls import path_of

STORAGES = ("s3", "azure", "gs", "b2", "swift", "sftp", "rest", "rclone")
USE_FOLDER = "Give the absolute path of a folder that all machines share, such as /mnt/backups"


def plain_url(url: str) -> str:
    """Return it without `local:`, by which agents of earlier releases know no folder."""
    return (path_of(url) or url).rstrip("/")


def why_refused(url: str, environment: Mapping[str, str]) -> str:
    """Return cause and remedy; "" for a good one. The text does not repeat a URL, which can have a
    password."""
    path = path_of(url)
    if path is not None:
        if not path.startswith("/"):
            return (
                f"{path!r} is a relative path, so each backup would go into the sandbox of its"
                f" task, which Mesos deletes. {USE_FOLDER}"
            )
        return "" if path.strip("/") else f"is the root folder of each machine. {USE_FOLDER}"
    storage, _, place = url.partition(":")
    if storage not in STORAGES:
        return (
            f"restic knows no storage {storage!r}. Begin with one of {':, '.join(STORAGES)}:, or"
            " give the absolute path of a folder that all machines share"
        )
    if not place.strip("/"):
        return f"names no place after `{storage}:`. Add it, as in s3:https://s3.example.org/backups"
    if storage == "rclone" and _is_local(place, environment):
        return (
            "is a folder of each machine for rclone, so nobody could check that it is shared."
            f" {USE_FOLDER}. The backups in it stay usable"
        )
    return ""


def _is_local(place: str, environment: Mapping[str, str]) -> bool:
    if place.startswith(":"):
        return place[1:].replace(",", ":").partition(":")[0] == "local"
    remote, colon, _ = place.partition(":")
    kind = environment.get(f"RCLONE_CONFIG_{remote.upper()}_TYPE")
    return not colon or "/" in remote or kind == "local"
