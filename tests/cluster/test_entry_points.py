"""Images that run their own command on a real agent. They are archives, so only the agent knows
their config."""

import os
import signal
import tempfile
from pathlib import Path

import pytest

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster import test_images
from tests.cluster.image_archive import PROGRAMS, write_image
from tests.cluster.running_service import holdfast, wait_until
from tests.cluster.test_images import processes_of, start, text_of, told, volume
from tests.images.layers import accounts

pytestmark = test_images.pytestmark

ENTRY = b"""#!/bin/sh
if [ "$(id -u)" = 0 ]; then exec su app -c "exec env -i /entry $*"; fi
trap 'kill -0 $! && echo "asked alone" >/dev/stdout; exit' USR1
echo "$* as $(id -u):$(id -g) in $PWD" >/dev/stdout
sleep 1000 & wait
"""
SMALL = "goal: RUNNING, cpus: 0.1, memory: 32, kill-grace-period: 20"
PODS = """
pods:
  drops:
    count: 1
    image: drops
    tasks: {t: {SMALL}}
  named:
    count: 1
    image: named
    volume: {path: data, type: ROOT, size: 16}
    hooks: {create: {cmd: "echo $(id -u) $HOME > $MESOS_SANDBOX/data/hook"}}
    tasks:
      t: {SMALL, args: [$other],
          readiness-check: {cmd: "[ $(id -u) = 999 ]", interval: 1, timeout: 20}}
  bare:
    count: 1
    image: bare
    tasks: {t: {SMALL, env: {a.b: c}}}
""".replace("SMALL", SMALL)


@pytest.fixture
def one_agent():
    with tempfile.TemporaryDirectory() as folder:  # only root can enter the folders of pytest
        os.chmod(folder, 0o711)
        with running(Path(folder, "cluster"), ClusterSpec(agents=1, launcher="linux")) as cluster:
            yield cluster


@pytest.fixture
def cluster(one_agent):
    images, files = one_agent.layout.images, {"entry": ENTRY, **accounts("app", "/home/app")}
    config = {"Entrypoint": ["/entry"], "Cmd": ["serve"], "StopSignal": "USR1"}
    write_image(images / "drops.tar", files, config, (*PROGRAMS, "su"))
    write_image(images / "named.tar", files, config | {"User": "app", "WorkingDir": "/tmp"})
    bare = {"Cmd": ["tail", "-f", "/etc/motd"], "User": "65532:65531"}
    write_image(images / "bare.tar", {"etc/motd": b"hello\n"}, bare, ("tail", "id", "env"))
    return one_agent


def wait_for_output(service, text):
    def has_it():
        return any(text in text_of(s / "stdout") for s in test_images.sandboxes(service.cluster))

    wait_until(f"a task has written {text!r}", has_it)


def test_images_run_as_under_docker(cluster, tmp_path):
    with start(cluster, tmp_path, PODS) as service:
        service.wait_well()
        wait_for_output(service, "serve as 999:999 in /\n")
        wait_for_output(service, "$other as 999:999 in /tmp\n")
        assert text_of(volume(service, "named-0", "data") / "hook") == "999 /home/app\n"
        assert "hello" in holdfast(service.url, "logs", "bare-0")
        inside = service.url, "exec", "bare-0", "--"
        assert "uid=65532 gid=65531" in holdfast(*inside, "id")
        assert "has no /bin/sh" in holdfast(*inside, "/bin/sh", fails=True)
        before = service.task_ids()
        (pid,) = processes_of(before["bare-0-t"])
        assert {"a.b=c", "HOME=/"} <= set(Path(f"/proc/{pid}/environ").read_text().split("\0"))

        cluster.agent_crash(1)
        with open(f"/proc/{pid}/root/etc/motd", "a") as file:
            file.write("last words\n")
        wait_for_output(service, "last words")
        cluster.agent_start(1)
        cluster.wait_for_agents([1])
        holdfast(service.url, "pod", "restart", "drops-0")
        wait_for_output(service, "asked alone")
        assert service.task_ids()["bare-0-t"] == before["bare-0-t"]
        os.kill(pid, signal.SIGKILL)
        wait_until("the crash is told", lambda: told(service, "bare-0-t", "last words"))

        service.post("pod/bare-0/pause")
        wait_for_output(service, "This task is PAUSED")


def test_a_service_without_root_keeps_its_user(cluster, tmp_path):
    pods = f"""\
  user: nobody
pods:
  named: {{image: named, volume: {{path: /var/db, size: 16}}, tasks: {{t: {{{SMALL}}}}}}}
  needy: {{count: 1, image: drops, tasks: {{t: {{{SMALL}, entrypoint: [touch, /etc/x]}}}}}}
"""
    with start(cluster, tmp_path, pods) as service:
        wait_until("it is explained", lambda: told(service, "needy-0-t", "`scheduler.user: root`"))
        wait_for_output(service, "serve as 65534:65534 in /tmp\n")
        holdfast(service.url, "exec", "named-0", "--", "touch", "/var/db/row")
        assert (volume(service, "named-0", "var-db") / "row").stat().st_uid == 65534
        pid = processes_of(service.task_ids()["named-0-t"])[0]
        assert "NoNewPrivs:\t1" in Path(f"/proc/{pid}/status").read_text()
