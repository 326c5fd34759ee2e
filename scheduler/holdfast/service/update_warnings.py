"""Warns of changes that are allowed, but may cost data or not do what was meant."""

from collections.abc import Iterator

from holdfast.inputs.problems import Kind, Problem
from holdfast.service.hostnames import hostname_changes
from holdfast.service.image_volumes import moved_volumes
from holdfast.service.model import DownloadSpec, ServiceSpec
from holdfast.service.one_off import runs_on_data
from holdfast.service.sandbox_files import fetched_name


def update_warnings(old: ServiceSpec, new: ServiceSpec, deployed: bool) -> tuple[Problem, ...]:
    """Warn of tasks that would run on existing data, backups that would end, checksums, encryption.

    `deployed`: the service was deployed before.
    """
    ended = (
        Problem(
            0,
            f"backups.{backup.name}",
            f"is removed: NO MORE such backups of {pod.type} are made, and the existing ones are"
            " kept. If you did not mean that, check whether a variable is missing",
            kind=Kind.WARNING,
        )
        for plan, (pod, backup) in old.backups.items()
        if plan not in new.backups
    )
    return (
        *runs_on_data(old, new, deployed),
        *ended,
        *moved_volumes(old, new),
        *hostname_changes(old, new),
        *_checksums(old, new),
        *_encryption(old, new),
    )


def _encryption(old: ServiceSpec, new: ServiceSpec) -> Iterator[Problem]:
    """A change restarts nothing, so it may look as if it were done."""
    before = {(pod.type, path): its for pod in old.pods for path, its in pod.encryptions.items()}
    for pod in new.pods:
        how = "".join(f" --storage {each.storage}" for each in pod.replicated_volumes[:1])
        for path, now in pod.encryptions.items():
            if before.get((pod.type, path), now) == now:
                continue
            text = (
                f"volume {path} gets its new `encryption` only when an instance moves or is"
                f" replaced. Type `holdfast pod move{how}` for each"
            )
            if now is None:
                text = (
                    f"volume {path} no longer has `encryption`: instances that move or are replaced"
                    " get a PLAIN volume. If you did not mean that, check for a missing variable"
                )
            yield Problem(0, f"pods.{pod.type}", text, kind=Kind.WARNING)


def _checksums(old: ServiceSpec, new: ServiceSpec) -> Iterator[Problem]:
    """A new release has another address and another checksum. One of them is easily forgotten."""
    former = {pod.type: pod.downloads for pod in old.pods}
    for pod in new.pods:
        for now in pod.downloads:
            before = former.get(pod.type, ())
            same = [was for was in before if was.uri == now.uri]
            gone = [was for was in before if was.uri not in pod.uris]
            if any(False in _agreements(was, now) for was in same):
                text = (
                    "has another checksum and the same address: nothing restarts, and each instance"
                    " gets the other file at its next start. To update them now, rename the file"
                )
            elif not same and any(True in _agreements(was, now) for was in gone):
                text = (
                    "has another address and the same checksum. If this is another release, change"
                    " the checksum and the mirrors, too. Else a restarted instance does not start,"
                    " or gets the former file from a mirror"
                )
            else:
                continue
            path = f"pods.{pod.type}.uris[{pod.uris.index(now.uri)}]"
            yield Problem(0, path, f"{fetched_name(now.uri)} {text}", kind=Kind.WARNING)


def _agreements(was: DownloadSpec, now: DownloadSpec) -> list[bool]:
    """Return whether they are equal, for each kind of checksum that both have."""
    pairs = ((was.sha256, now.sha256), (was.sha512, now.sha512))
    return [one == other for one, other in pairs if one and other]
