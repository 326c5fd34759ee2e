"""Makes the folder that the tasks of an agent see as `/`: a minimal CentOS 7 without Python.

Only containers mount something into it, each in its own namespace. So deleting it is safe.
"""

import json
import pwd
import shutil
import socket
import stat
import subprocess
from pathlib import Path
from typing import Final

from holdfast_playground import certificates
from holdfast_playground.dcos.paths import AUTHORITIES, SYSROOT, TOOLS
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import Layout

USER: Final = "nobody"


def prepare_cluster(layout: Layout) -> None:
    """Make what all agents share. Raises PlaygroundError."""
    for folder in layout.launcher.resolve().parents:
        if not folder.stat().st_mode & stat.S_IXOTH:
            raise PlaygroundError(
                f"Tasks run as {USER}, who cannot enter {folder}. Choose another --directory."
            )
    try:
        from holdfast_playground.dcos.programs import provide
    except ImportError as error:
        raise PlaygroundError(
            f"--like dcos needs further Python packages ({error}). "
            "In the checkout of Holdfast, type: pip install '.[playground]'"
        ) from error
    layout.stock_programs.symlink_to(provide())
    _make_public(layout.shared)
    layout.backups.mkdir()
    shutil.chown(layout.backups, USER)


def mounts(layout: Layout, number: int) -> dict[str, str]:
    """Return the folders of this machine that an agent's tasks see, by their path in the root."""
    own = layout.agent_work(number).parent, layout.shared, layout.backups
    images = layout.images, layout.agent(number) / "images"  # executors read and sync them
    same = "/proc", "/sys", "/dev", *map(str, own + images)
    return {TOOLS: str(layout.stock_programs)} | {path: path for path in same}


def prepare(layout: Layout, number: int, zookeeper: str, agent_hosts: str) -> None:
    """Make an agent's root before its start. An existing root keeps its files.

    `agent_hosts` are the lines of its /etc/hosts for the agents.
    """
    root = layout.agent_root(number)
    if not root.exists():
        _install(root, layout.stock_programs, zookeeper, agent_hosts)
        if layout.agent(number).is_mount():  # a power cut must not lose the system itself
            subprocess.run(["sync", "--file-system", root], check=True)
    _make_public(root / "tmp")
    # The executor asks the agent to mount its Python into images, and the agent is not in the root.
    paths = {"/": str(root), **mounts(layout, number)}
    (root / "etc/holdfast-agent-paths.json").write_text(json.dumps(paths))
    if (authority := certificates.authority(layout.certificates)).exists():
        copy = root / authority.relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(authority, copy)


def _install(root: Path, programs: Path, zookeeper: str, agent_hosts: str) -> None:
    for name in ("usr/bin", "usr/lib64", "usr/share", "etc/pki/tls/certs", "root", "run", "mnt"):
        (root / name).mkdir(parents=True)
    _make_public(root / "var/tmp")
    links = {"bin": "usr/bin", "lib64": "usr/lib64", "usr/bin/sh": "bash"}
    for folder, patterns in {
        "usr/bin": ("bin/*", f"{SYSROOT}/usr/bin/*"),
        "usr/lib64": (f"{SYSROOT}/lib64/*", "lib/libgcc_s.so.1"),
        "usr/share": ("share/zoneinfo",),
    }.items():
        for file in (file for pattern in patterns for file in programs.glob(pattern)):
            links[f"{folder}/{file.name}"] = f"{TOOLS}/{file.relative_to(programs)}"
    del links["usr/bin/python3"]
    for name, target in links.items():
        (root / name).symlink_to(target)
    shutil.copy(programs / "ssl/cacert.pem", root / AUTHORITIES)
    # The agent looks users up on this machine, so their ids must be the same.
    users = [pwd.getpwnam(name) for name in ("root", "daemon", USER)]
    files = {
        "passwd": "".join(f"{u.pw_name}:x:{u.pw_uid}:{u.pw_gid}::/:/bin/bash\n" for u in users),
        "group": "".join(f"{u.pw_name}:x:{u.pw_gid}:\n" for u in users),
        "hosts": f"127.0.0.1 localhost {socket.gethostname()}\n"
        f"{zookeeper} master.mesos leader.mesos\n{agent_hosts}",
        "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
    }
    for name, text in files.items():
        (root / "etc" / name).write_text(text)
    if Path("/etc/resolv.conf").exists():
        shutil.copy("/etc/resolv.conf", root / "etc")


def _make_public(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o1777)
