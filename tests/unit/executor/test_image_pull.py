"""A real executor pulls the image of a task, with an agent that starts processes."""

import pytest

from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import TaskLaunch
from holdfast_executor.contract.pull import ENV_LOGIN, Pull
from tests.images.layers import digest_of

pytestmark = pytest.mark.slow

DIGEST = digest_of(b"")
OVERTAKEN = 500, "Failed to remove 'sha256:1-archive' after extraction: No such file or directory"


def image_of(launch):
    """A pull has the image only as a volume, because nothing has checked its links yet."""
    container, is_pull = launch["container"], launch["container_id"]["value"].startswith("pull-")
    assert ("mesos" in container) != is_pull
    return (container["volumes"][0] if is_pull else container["mesos"])["image"]["docker"]


@pytest.fixture
def run(agent, executor, tmp_path, monkeypatch):
    """Return a function that runs a task to its end, and returns the images of all containers."""
    containers, start = agent.containers, agent.containers._start
    containers.sandbox = executor.sandbox
    bare = {"arguments": ["false"], "environment": {"variables": []}}
    monkeypatch.setattr(containers, "_start", lambda command, out: start(bare | command, out))

    def run_task(*refusals):
        containers.refusals += refusals
        image = {"type": "DOCKER", "docker": {"name": f"app@{DIGEST}"}}
        login = b'{"auths": {"r.invalid": {"auth": "dTpw"}}}'
        launch = TaskLaunch(
            "env",
            {},
            container={"type": "MESOS", "mesos": {"image": image}},
            secrets=(Secret("login", variable=ENV_LOGIN, file="", content=login),),
            pull=Pull(str(tmp_path), "https://r.invalid/v2/app", (DIGEST,)),
        )
        executor.launch(launch)
        executor.wait()
        return [image_of(each) for each in containers.of("LAUNCH_CONTAINER")]

    yield run_task
    containers.close()


def test_a_task_gets_the_pulled_image_but_not_the_login(agent, executor, run):
    overtaken, pulled, started = run(OVERTAKEN)
    assert agent.states()[-1] == "TASK_FINISHED"
    assert overtaken == pulled
    assert pulled.pop("config")["type"] == "VALUE"
    assert started == pulled
    assert started["name"].endswith(f"/holdfast@{DIGEST}")
    assert ENV_LOGIN not in executor.read("stdout")


def test_a_failed_pull_fails_the_task(agent, run):
    assert len(run((500, "No space left on device"))) == 1
    assert agent.states()[-1] == "TASK_FAILED"
