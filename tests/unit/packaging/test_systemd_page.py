"""The files for systemd, copied with the commands of docs/install/installing.md."""

import re
import subprocess
from pathlib import Path

import pytest

from holdfast import ready_made
from holdfast.secrets.store import variable_of
from holdfast.service.load import load
from tests import collecting
from tests.sampling import sample

ROOT = Path(__file__).parents[3]
SECTION = (ROOT / "docs" / "install/installing.md").read_text().partition("## systemd\n")[2]
SETTINGS = {"FRAMEWORK_ZOOKEEPER": "zk1:2181"}


@pytest.mark.parametrize("name", sample(ready_made.names()))
def test_the_copy_of_each_ready_made_service_is_complete(name: str, tmp_path: Path) -> None:
    (tmp_path / "private" / "credentials").mkdir(parents=True)
    (tmp_path / "services").symlink_to(ROOT / "services")
    etc = tmp_path / "etc"
    copy = "\n".join(collecting.matches(r"^    (.*\bcp -r.*)$", SECTION, re.MULTILINE))
    commands = copy.replace("/etc/holdfast", str(etc)).replace("etcd", name)
    subprocess.run(["bash", "-ec", commands], cwd=tmp_path, check=True)
    load(etc / name / "svc.yml", SETTINGS)
    assert (etc / name / "credentials").is_dir()


def test_the_example_sets_all_secrets_of_its_service() -> None:
    spec = load(ready_made.SERVICES / "nats" / "svc.yml", SETTINGS)
    needed = {variable_of(secret.secret) for pod in spec.pods for secret in pod.secrets}
    assert set(re.findall(r"HOLDFAST_SECRET_\w+", SECTION)) == needed
