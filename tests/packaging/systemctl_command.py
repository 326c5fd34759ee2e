"""Stands for `systemctl`: starts and stops the command of a unit, with its files and variables.

Usage: systemctl_command.py UNIT_FILE start|stop|restart|enable --now holdfast@NAME
"""

import contextlib
import os
import re
import shutil
import string
import subprocess
import sys
import time
from pathlib import Path

import psutil


def stop(folder):
    if not (folder / "pid").exists():
        return
    with contextlib.suppress(psutil.NoSuchProcess):
        process = psutil.Process(int((folder / "pid").read_text()))
        process.terminate()
        deadline = time.monotonic() + 30
        while process.status() != psutil.STATUS_ZOMBIE:
            assert time.monotonic() < deadline, "the scheduler does not end"
            time.sleep(0.1)
    (folder / "pid").unlink()


def start(unit, name):
    assert not (unit.parent / "pid").exists(), "the unit runs already"
    loaded = unit.parent / "credentials"
    text = unit.read_text().replace("%i", name).replace("%d", str(loaded))
    text = text.replace("%C", str(unit.parent))
    keys = _pairs(text)
    if "LoadCredential" in keys:
        prefix, source = keys["LoadCredential"].split(":")
        loaded.mkdir(exist_ok=True)
        for file in Path(source).iterdir():
            shutil.copy(file, loaded / f"{prefix}_{file.name}")
    variables = _pairs("\n".join(re.findall(r"(?m)^Environment=(.*)", text)))
    variables |= _pairs(Path(keys["EnvironmentFile"]).read_text())
    words = [string.Template(word).substitute(variables) for word in keys["ExecStart"].split()]
    environment = {"PATH": os.environ["PATH"], **variables}
    with (unit.parent / "log").open("ab") as log:
        process = subprocess.Popen(words, env=environment, cwd="/", stdout=log, stderr=log)
    (unit.parent / "pid").write_text(str(process.pid))


def _pairs(text):
    return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)


if __name__ == "__main__":
    file, *words, instance = sys.argv[1:]
    verb = " ".join(words).replace("enable --now", "start")
    assert verb in ("start", "stop", "restart"), verb
    if verb != "start":
        stop(Path(file).parent)
    if verb != "stop":
        start(Path(file), instance.removeprefix("holdfast@"))
