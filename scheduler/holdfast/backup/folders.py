"""Works on a repository that is a folder. Its disk may not be mounted, or not answer."""

import errno
import os
import pwd
import stat
from collections.abc import Callable
from pathlib import Path

from holdfast.agent.backup.restic_call import Owner
from holdfast.agent.backup.restic_urls import SHARED, must_be_shared
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode

ACL = "system.posix_acl_access"
FSTAB = Path("/etc/fstab")
LEAST_FREE = 1 << 20
"""With fewer bytes left, a disk counts as full."""


def is_marked(root: Path) -> bool:
    return os.path.exists(root / SHARED)


def mark(root: Path) -> None:
    """Make the folder, with the file by which agents know that they have the same disk."""
    try:
        if point := _unmounted(root):
            raise Failed(
                f"{point} is in {FSTAB}, but not mounted. Mount it on the scheduler's machine",
                FailureCode.NOT_SHARED,
            )
        root.mkdir(parents=True, exist_ok=True)
        (root / SHARED).touch()
    except OSError as error:
        raise Failed(
            f"agents make no backups until {root} has a file {SHARED}, and the scheduler cannot"
            f" make it ({error.strerror}). Mount the disk, and let its user write there",
            FailureCode.NOT_SHARED,
        ) from error


def _unmounted(root: Path) -> Path | None:
    """Return a folder above it on which this machine should have a disk, and has none."""
    try:
        lines = [line.split() for line in FSTAB.read_text(errors="replace").splitlines()]
        mounts = Path("/proc/self/mounts").read_text(errors="replace").splitlines()
    except FileNotFoundError:
        return None
    wanted = {words[1] for words in lines if words[1:] and not words[0].startswith("#")}
    mounted = {line.split()[1] for line in mounts}
    missing = {Path(each) for each in wanted} - {Path(each) for each in mounted}
    real = root.resolve()
    return next((each for each in (real, *real.parents[:-1]) if each in missing), None)


def make_service_folder(root: Path, key: str) -> None:
    """Make the folder of a service, unless it exists, for all who may write in the repository's.
    restic would make it for the scheduler's user alone. Raises Failed."""
    if not is_marked(root) or os.path.lexists(root / key):
        return
    try:
        model = root.stat()
        (root / key).mkdir()
        made = os.open(root / key, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            _make_like(made, root, model)
        finally:
            os.close(made)
    except FileExistsError:
        return  # an agent was faster
    except OSError as error:
        raise Failed(
            f"the scheduler cannot make {root / key} ({error.strerror}). Make it, and give it to"
            " the service's user",
            FailureCode.DENIED if isinstance(error, PermissionError) else FailureCode.UNREACHABLE,
        ) from error


def _make_like(made: int, root: Path, model: os.stat_result) -> None:
    """Give it the owner, mode and ACL of the other, as far as this user and the disk can."""
    user = model.st_uid if os.geteuid() == 0 else -1
    changes: tuple[Callable[[], None], ...] = (
        lambda: os.fchown(made, user, model.st_gid),
        lambda: os.fchmod(made, stat.S_IMODE(model.st_mode)),
        lambda: os.setxattr(made, ACL, os.getxattr(root, ACL)),
    )
    for change in changes:
        try:
            change()
        except OSError as error:
            if error.errno not in (errno.EPERM, errno.EINVAL, errno.ENODATA, errno.ENOTSUP):
                raise


def owner_of(folder: Path) -> Owner | None:
    """Return who a scheduler as root must write as, so that the files stay of use to the service:
    the owner of the folder, or of the one in which it is made. None if that is nobody else."""
    existing = next((each for each in (folder, folder.parent) if os.path.exists(each)), None)
    if os.geteuid() != 0 or existing is None or (found := existing.stat()).st_uid == 0:
        return None
    try:
        groups = os.getgrouplist(pwd.getpwuid(found.st_uid).pw_name, found.st_gid)
    except KeyError:  # only the agents know this user
        groups = [found.st_gid]
    return Owner(found.st_uid, found.st_gid, groups)


def folders_of(root: Path, key: str) -> list[str]:
    """Return the folders of the service's instances. Raises Failed."""
    try:
        if not (root / key).is_dir():
            must_be_shared(str(root))
            return []
        instances = [each for each in (root / key).iterdir() if _is_instance(each)]
        return [
            str(each.relative_to(root))
            for instance in instances
            for each in instance.iterdir()
            if each.is_dir()
        ]
    except OSError as error:
        raise Failed(
            f"the scheduler cannot read {error.filename} ({error.strerror}). Check its disk, and"
            " let the scheduler's user read it",
            FailureCode.UNREACHABLE,
        ) from error


def services_in(root: Path) -> set[str]:
    """Return the folders of services, as far as they can be read."""
    return {each.relative_to(root).parts[0] for each in root.glob("*/*-*/*/config")}


def _is_instance(path: Path) -> bool:
    pod, _, index = path.name.rpartition("-")
    return bool(pod) and index.isdecimal() and path.is_dir()


def fingerprint(folder: Path) -> object | None:
    """Return what is equal as long as restic would list the same; None if that is not known."""
    try:
        files = [folder / "config", *(folder / "keys").iterdir(), *(folder / "snapshots").iterdir()]
        found = {each.name: each.stat() for each in files}
    except OSError:  # restic tells why
        return None
    return {name: (each.st_size, each.st_ctime_ns) for name, each in found.items()}


def used_and_free(root: Path) -> tuple[int, int] | None:
    """Return these bytes of its disk, as `df` counts them; None if they are not known."""
    try:
        disk = os.statvfs(root)
    except OSError:  # reading it tells why
        return None
    return (disk.f_blocks - disk.f_bfree) * disk.f_frsize, disk.f_bavail * disk.f_frsize


def is_full(root: Path) -> bool:
    """Return whether its disk is known to have no room or no inodes left."""
    try:
        disk = os.statvfs(root)
    except OSError:  # reading it tells why
        return False
    no_room = disk.f_blocks > 0 and disk.f_bfree * disk.f_frsize < LEAST_FREE
    return no_room or (disk.f_files > 0 and disk.f_ffree == 0)
