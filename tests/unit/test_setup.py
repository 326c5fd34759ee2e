"""./setup leaves no server enabled at boot. A stand-in for apt-get installs into a directory."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

SETUP = Path(__file__).parents[2] / "setup"
WANTS = "systemd/system/multi-user.target.wants"
INSTALL = f"""
case "$*" in *install*) ;; *) exit 0 ;; esac
cd "$DPKG_ROOT/etc"
mkdir systemd/system/timers.target.wants
ln -s /lib/systemd/system/new.service {WANTS}/new.service
ln -s /lib/systemd/system/new.service systemd/system/alias.service
ln -s /lib/systemd/system/new.timer systemd/system/timers.target.wants/new.timer
ln -s /dev/null systemd/system/masked.service
ln -s ../init.d/new rc2.d/S01new
mv rc2.d/S01own rc2.d/S02own
"""


@pytest.mark.parametrize("end", ["exit 0", "exit 100", "kill -TERM $PPID"])
def test_only_the_servers_that_were_enabled_before_stay_enabled(tmp_path: Path, end: str) -> None:
    etc, programs = tmp_path / "etc", tmp_path / "bin"
    for link in (f"{WANTS}/own.service", "rc2.d/S01own"):
        (etc / link).parent.mkdir(parents=True)
        (etc / link).symlink_to("own")
    # Without a Python, ./setup ends after the Debian packages.
    absent = ("dpkg-query", "python3", "python3.14")
    scripts = {"apt-get": INSTALL + end, "id": "echo 0"} | dict.fromkeys(absent, "exit 1")
    programs.mkdir()
    for name, script in scripts.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)

    shutil.copy(SETUP.with_name(".python-version"), tmp_path)
    done = subprocess.run(
        [shutil.copy(SETUP, tmp_path), "--package"],
        env={"PATH": f"{programs}:{os.defpath}", "DPKG_ROOT": str(tmp_path)},
        capture_output=True,
        text=True,
    )

    assert ("needs Python" in done.stderr) == (end == "exit 0"), done.stderr
    assert {str(each.relative_to(etc)) for each in etc.rglob("*") if each.is_symlink()} == {
        f"{WANTS}/own.service",
        "systemd/system/masked.service",
        "rc2.d/S02own",
        "rc2.d/K01new",
    }
