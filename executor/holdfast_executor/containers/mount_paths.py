"""Prepares the sources of a task's mounts, and finds their targets in its image.

Mesos mounts before it enters the image. It would follow a link such as /var/run -> /run on the
agent, and the task would write beside its volume. So Mesos gets only paths without links.
"""

from __future__ import annotations

import os
import shutil
import stat
import subprocess

from holdfast_executor import safe_files
from holdfast_executor.containers import image_links
from holdfast_executor.containers.entry import ImageEntry, real_source
from holdfast_executor.contract.mounts import FILES, Mount, clean, is_within, why_no_target
from holdfast_executor.linux.descriptors import folder_fd
from holdfast_executor.linux.mounted_folder import give_to_image, open_to_all
from holdfast_executor.linux.mounts import read_mounts
from holdfast_executor.operator_api import Message
from holdfast_executor.preparation import TaskPlan
from holdfast_executor.safe_files import resolve
from holdfast_executor.transfer.file_systems import flush

COPYING, COPIED = ".holdfast-copying", ".holdfast-copied"
"""The folder on a new volume with the image's files, until they are all in their places."""


def prepared_volumes(plan: TaskPlan, image: str) -> list[Message]:
    """Return all volumes of the task's container; its files are in `image`. Raises OSError."""
    assert plan.launch.container is not None
    image_links.check_image(plan, image)
    volumes = list(plan.launch.container.get("volumes", ()))
    in_sandbox = {}  # the agent's own path of a source may be closed to the executor
    for mount in sorted(plan.launch.mounts or ()):  # a volume is filled before it gets subfolders
        target = resolve(mount.target, {"/": image})
        covered = os.devnull if why_no_target(target) else image + target
        source = _prepare_source(plan, mount, covered)
        in_sandbox[source] = os.path.join(plan.sandbox, real_source(plan, mount.source))
        # Only volumes of the same type are mounted in the order of this list.
        origin = {"type": "HOST_PATH", "host_path": {"path": source}}
        mode = "RW" if mount.writable else "RO"
        volumes.append({"container_path": mount.target, "mode": mode, "source": origin})
    folders = {"/": image}
    absolute = [each for each in volumes if os.path.isabs(each["container_path"])]
    ordered = [each for each in volumes if each not in absolute]
    for volume in sorted(absolute, key=lambda each: resolve(each["container_path"], folders)):
        written = volume["container_path"]
        target = resolve(written, folders)
        if target != clean(written) and (why := _why_no_link_to(target)):
            raise OSError(f"a link leads from {written} to {target}, but {why}")
        if any(is_within(other, target) for other in folders):
            raise OSError(f"{written} would hide another mount, because links lead to {target}")
        source = volume["source"].get("host_path", {}).get("path", os.devnull)
        folders[target] = in_sandbox.get(source, source)
        ordered.append({**volume, "container_path": target})
    image_links.check_targets([each["container_path"] for each in ordered], image)
    image_links.check_crossings(plan, image, [each for each in folders if each != "/"])
    if entry := _learned_entry(plan):
        image_links.check_workdir(plan, entry.workdir, folders)
    return ordered


def _why_no_link_to(target: str) -> str:
    if image_links.is_of_kernel(target):
        return "that path may lead out of the container; choose another path"
    return why_no_target(target)


def _prepare_source(plan: TaskPlan, mount: Mount, covered: str) -> str:
    """Return the path at which the agent finds the source. A missing one becomes a folder."""
    name = mount.source.partition("/")[0]
    first, *rest = real_source(plan, mount.source).split("/")
    top = os.path.join(os.path.realpath(plan.sandbox), first)
    try:
        with safe_files.pinned(plan.sandbox, os.path.join(first, *rest), stat.S_IFDIR) as pinned:
            opened = os.open(pinned, os.O_RDONLY | os.O_NONBLOCK)
    except safe_files.LinkRefused:
        raise OSError(
            f"{mount.source} leads through a link; mount the target of that link instead"
        ) from None
    try:
        if name == FILES:
            open_to_all(opened, mount.writable)
        elif mount.writable and stat.S_ISDIR(os.fstat(opened).st_mode):
            _fill(opened, covered)
            if not _drops_root(plan):
                give_to_image(opened, covered)
    finally:
        os.close(opened)
    return os.path.join(_mount_of_driver(top) if name in plan.replicated else top, *rest)


def _learned_entry(plan: TaskPlan) -> ImageEntry | None:
    if plan.launch.entry is None:
        return None
    entry = ImageEntry(plan, plan.launch.entry)
    entry.learn()  # the start reports a failure
    return entry


def _drops_root(plan: TaskPlan) -> bool:
    """Return whether the task starts as another user, who gets the folders then."""
    entry = _learned_entry(plan)
    return entry is not None and entry.has_other_user


def _fill(folder: int, covered: str) -> None:
    """Copy the image's files to an empty folder, as Docker does. The next start resumes this."""
    place = f"/proc/self/fd/{folder}"
    copying, copied = os.path.join(place, COPYING), os.path.join(place, COPIED)
    if os.path.lexists(copying):
        shutil.rmtree(copying)
    is_readable = os.access(f"{covered}/", os.R_OK, effective_ids=True)
    if not os.listdir(place) and is_readable and os.listdir(covered):
        os.mkdir(COPYING, 0o700, dir_fd=folder)
        with folder_fd(COPYING, os.O_NOFOLLOW, folder) as private:  # another task may run already
            found = os.fstat(private)
            if found.st_uid != os.geteuid() or found.st_mode & 0o077 or os.listdir(private):
                raise OSError(f"another process has replaced {COPYING} on the new volume")
            command = ("cp", "-aT", covered, f"/proc/self/fd/{private}/{COPIED}")
            done = subprocess.run(command, capture_output=True, pass_fds=(private,), check=False)
            _remove_devices(private)
            if done.returncode:
                why = done.stderr.decode(errors="replace").partition("\n")[0]
                if os.geteuid():
                    why += ". If only root may read them, set `scheduler.user: root`"
                raise OSError(f"the image's files cannot be copied to the new volume: {why}")
            flush(os.fsencode(place))
            os.rename(COPIED, COPIED, src_dir_fd=private, dst_dir_fd=folder)
        os.rmdir(copying)
    if os.path.lexists(copied):
        files = os.open(copied, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        for name in os.listdir(files):
            os.rename(name, name, src_dir_fd=files, dst_dir_fd=folder)
        os.close(files)
        os.rmdir(copied)


def _remove_devices(private: int) -> None:
    """Remove the device nodes in a folder that no task can enter. One may be the agent's disk."""
    for _, _, names, above in os.fwalk(dir_fd=private, onerror=image_links.raise_error):
        for name in names:
            if stat.S_IFMT(os.lstat(name, dir_fd=above).st_mode) in (stat.S_IFBLK, stat.S_IFCHR):
                os.unlink(name, dir_fd=above)


def _mount_of_driver(point: str) -> str:
    """Return where the agent has a replicated volume: only the executor sees it in the sandbox.

    Only root can look into the driver's folder, so the table of mounts must do.
    """
    mounts = read_mounts()
    devices = {each.device for each in mounts if each.point == point}
    for each in mounts:
        if each.device in devices and each.point != point and each.root == "/":
            return each.point
    raise OSError(f"the driver's mount of volume {os.path.basename(point)} is gone")
