"""A machine that mounts only cgroups v2, such as a stock Debian 12, in a mount namespace."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from holdfast_playground import cgroups
from holdfast_playground.launchers import obstacle_to_linux
from tests.images import redis
from tests.registry import Registry

pytestmark = pytest.mark.skipif(bool(obstacle_to_linux()), reason="needs root and namespaces")

# A /run of its own keeps the playgrounds of other tests out of the picture.
ONLY_V2 = """
set -eu
umount --all --lazy --types cgroup,cgroup2
mount -t cgroup2 none /sys/fs/cgroup
mount -t tmpfs none /run
"""
# The image listens on all addresses, so it must leave Redis' usual port to other tests.
TWO_PLAYGROUNDS = f"""
holdfast playground --directory first up --agents 1 --mesos-version 1.11.0
holdfast playground --directory second up --agents 1 --mesos-version 1.11.0
holdfast playground --directory first down
holdfast run --directory second --image redis:8 --volume /data:32 --timeout 120 \\
    --port 16379 -- --port 16379
holdfast --context playground exec redis-0 -- sh -c 'echo kept >/data/note'
holdfast --context playground pod restart redis-0 --watch
holdfast --context playground exec redis-0 -- cat /data/note
holdfast playground --directory second down
test ! -e {cgroups.SHARED}
echo mounts of v1: $(grep -c ' - cgroup ' /proc/self/mountinfo)
"""
CLEAN_UP = "trap 'for one in first second; do holdfast playground --directory $one down; done' EXIT"


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_an_image_runs_and_nothing_outlasts_the_last_playground(tmp_path):
    with Registry(tmp_path, login=False) as registry:
        redis().push(registry, "redis:8")
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-c", ONLY_V2 + CLEAN_UP + TWO_PLAYGROUNDS],
            cwd=tmp_path,
            env={
                **os.environ,
                "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
                "HOLDFAST_PLAYGROUND_REGISTRY": registry.url,
                "XDG_CONFIG_HOME": str(tmp_path / "config"),
                "XDG_STATE_HOME": str(tmp_path / "state"),
            },
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
    assert done.returncode == 0, done.stdout
    lines = done.stdout.splitlines()
    assert "kept" in lines
    assert "mounts of v1: 0" in lines
    assert done.stdout.count("Limits on CPU and memory are not enforced") == 2
