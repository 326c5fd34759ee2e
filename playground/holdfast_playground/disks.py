"""Gives an agent its own file system in an image file, which can be full without filling the
machine's disk, and can encrypt volumes.
"""

import errno
import fcntl
import os
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from holdfast_playground.errors import PlaygroundError

SECONDS: Final = 30.0
POLL_SECONDS: Final = 0.05
EXT4_IOC_SHUTDOWN: Final = 0x8004587D
NO_FLUSH: Final = struct.pack("I", 2)
"""EXT4_GOING_FLAGS_NOLOGFLUSH: neither data nor the journal is written any more."""


def mount(image: Path, megabytes: int, folder: Path) -> None:
    """Mount the image at `folder`; create it first if it is missing. Raises PlaygroundError."""
    if not image.exists():
        image.parent.mkdir(exist_ok=True)
        with image.open("xb") as file:
            file.truncate(megabytes << 20)
        # No blocks reserved for root, because agents and their tasks run as root here.
        _run("mkfs.ext4", "-q", "-m", "0", "-O", "encrypt", str(image))
    with _device_of(image) as device:
        _run("mount", device, str(folder))


@contextmanager
def _device_of(image: Path) -> Iterator[str]:
    """Yield the loop device that has the image, or else a new one. It stays attached meanwhile.

    A container may still have the image mounted, and a second device would corrupt it.
    """
    for number, device in _loop_devices(image).items():
        try:
            opened = os.open(device, os.O_RDONLY)
        except OSError as error:
            if error.errno != errno.ENXIO:  # ENXIO: the kernel is detaching it
                raise
            continue
        try:
            if number in _loop_devices(image):
                yield device
                return
        finally:
            os.close(opened)
    with attached(image) as device:
        yield device


@contextmanager
def attached(image: Path) -> Iterator[str]:
    """Yield a new loop device for the image. If it is mounted, it stays until the last unmount.

    `mount -o loop` asks every loop device of the machine, and hangs with one that is frozen.
    """
    device = _run("losetup", "--find", "--show", str(image))
    try:
        yield device
    finally:
        _run("losetup", "--detach", device)


def lose_unsynced(image: Path, folder: Path) -> None:
    """Shut the image's file system down, so that unmounting it writes nothing."""
    opened = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        device = os.fstat(opened).st_dev
        # Never a file system of the machine itself.
        if f"{os.major(device)}:{os.minor(device)}" not in _loop_devices(image):
            raise PlaygroundError(f"{folder} is not a mount of {image}.")
        fcntl.ioctl(opened, EXT4_IOC_SHUTDOWN, NO_FLUSH)
    finally:
        os.close(opened)


def release(image: Path, folder: Path) -> None:
    """Return when an image that was unmounted from `folder` is mounted nowhere.

    Containers of other agents have copies of the mount, and those go only with the folder.
    """
    folder.rmdir()
    folder.mkdir()
    deadline = time.monotonic() + SECONDS
    while _loop_devices(image):
        if time.monotonic() > deadline:
            raise PlaygroundError(f"{image} is still in use. End what has files open in {folder}.")
        time.sleep(POLL_SECONDS)


def _loop_devices(image: Path) -> dict[str, str]:
    """Return the paths of the devices that have the image, by "major:minor"."""
    found = {}
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with suppress(OSError):  # it has ended meanwhile
            if Path(file.read_text().rstrip("\n")) == image.resolve():
                device = file.parent.parent
                found[(device / "dev").read_text().strip()] = f"/dev/{device.name}"
    return found


def _run(*command: str) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=SECONDS)
    except FileNotFoundError as error:
        raise PlaygroundError(f"the command {command[0]} is missing") from error
    if done.returncode != 0:
        raise PlaygroundError(
            f"An agent cannot have its own disk here. {' '.join(command)} failed: "
            f"{done.stderr.strip()}. This needs root and loop devices; start without it "
            "(agent_disk_mb)."
        )
    return done.stdout.strip()
