"""The records of services that release 0.1.0 deployed are lost, and made again by `--rebuild`."""

import pytest

from holdfast_playground.spec import ClusterSpec
from tests import collecting
from tests.cluster.running_service import wait_until
from tests.cluster.saved_records import wiped
from tests.releases import definitions
from tests.releases.install import PRESENT, installed
from tests.releases.scheduler import Scheduler, nodes, operator_call
from tests.releases.table import BY_VERSION

EXIT_BAD_INPUT, EXIT_RECORDS = 1, 14
SERVER = 'echo "$MESOS_TASK_ID" >>data/starts; until rm data/end 2>/dev/null; do sleep 0.2; done'


def service(name, count):
    pod = definitions.pod(count, cmd=f"{SERVER}; exit 1")
    return {"name": name, "pods": {"node": pod}}


def in_use(api):
    return {pod: id_ for id_, (pod, state, _) in api.volumes().items() if state == "in-use"}


def starts(cluster, volume):
    (file,) = collecting.on_agents(cluster, f"volumes/roles/*/{volume}/starts")
    return file


def goes_on(api, cluster, volumes):
    """The volumes are as before, cannot be destroyed, and each instance restarts on its own."""
    api.wait("it answers", api.volumes)
    assert api.volumes() == volumes
    for id_ in in_use(api).values():
        assert api.request("DELETE", f"volumes/{id_}").status_code == 409
    api.request("POST", "plans/deploy/continue")
    api.wait_deployed()
    for pod, id_ in in_use(api).items():
        with api.relaunching(f"{pod}-server"):
            api.holdfast("pod", "restart", pod, "--force")
        task, _ = api.tasks()[f"{pod}-server"]
        api.wait(f"{pod} writes", lambda t=task, v=id_: t in starts(cluster, v).read_text())
        assert len(starts(cluster, id_).read_text().splitlines()) > 1
    assert api.volumes() == volumes


@pytest.mark.long
def test_what_0_1_0_deployed_is_rebuilt(cluster_factory, tmp_path):
    """All on one agent, so that only executors tell a replaced volume from its successor."""
    old = installed(BY_VERSION["0.1.0"])
    cluster = cluster_factory(ClusterSpec(agents=1, zones=("a",)))
    definitions.write(tmp_path, "svc.yml", service("store", 3))
    for name in ("one", "two"):
        (tmp_path / "services" / name).mkdir(parents=True)
        definitions.write(tmp_path / "services" / name, "svc.yml", service(name, 1))
    with (
        Scheduler(cluster, tmp_path, 8080, "svc.yml") as single,
        Scheduler(cluster, tmp_path, 8081, "--multi=data") as multi,
    ):
        store, framework = single.start(old).service(), multi.start(old).service()
        multi.wait("it answers", lambda: framework.get("multi") == [])
        hosted = [multi.service(name) for name in ("one", "two")]
        for name in ("one", "two"):
            framework.holdfast("service", "add", f"services/{name}/svc.yml")
        store.wait_deployed()
        for pod in ("node-0", "node-1"):
            with store.relaunching(f"{pod}-server"):
                store.holdfast("pod", "replace", pod, "--yes")
            store.wait_deployed()
        for api in hosted:
            api.wait_deployed()
        volumes = {api: api.volumes() for api in (store, *hosted)}
        tasks = {api: api.tasks() for api in volumes}
        used = in_use(store)
        single.stop()
        multi.stop()
        wiped(cluster)
        for pod in ("node-1", "node-2"):  # node-0 keeps running
            (starts(cluster, used[pod]).parent / "end").touch()
        wait_until("two have ended", lambda: running_executors(cluster) == 3)

        sent = single.calls()
        assert single.start(PRESENT, "--rebuild=store").exit_code() == EXIT_RECORDS
        assert "node-1: Mesos does not tell which volume" in single.log
        assert f"--rebuild-use {used['node-1']}" in single.log
        assert not [path for path in nodes(cluster, "store") if ":" in path or path == "framework"]
        assert not [call for call in single.calls()[len(sent) :] if call["type"] == "SUBSCRIBE"]
        options = "--rebuild=store", f"--rebuild-use={used['node-1']}"
        single.start(PRESENT, *options).wait("it answers", store.volumes)
        assert store.tasks()["node-0-server"] == tasks[store]["node-0-server"]
        goes_on(store, cluster, volumes[store])
        (former,) = (id_ for id_, of in volumes[store].items() if of[:2] == ("node-0", "retired"))
        with store.relaunching("node-0-server"):
            answer = store.request("POST", f"volumes/{former}/restore?force=true")
            assert answer.status_code == 200, answer.text
        store.wait("it writes", lambda: len(starts(cluster, former).read_text().split()) == 2)
        single.stop()
        single.start(PRESENT, *options).wait("it answers", store.volumes)
        assert "--rebuild has no effect" in single.log

        assert multi.start(PRESENT, "--rebuild-lost=one/node-0").exit_code() == EXIT_BAD_INPUT
        assert multi.start(PRESENT, "--rebuild=data").exit_code() == EXIT_RECORDS
        assert "--rebuild-services" in multi.log
        multi.start(PRESENT, "--rebuild=data", "--rebuild-services=services")
        for api in hosted:
            api.wait("it answers", api.volumes)
            assert api.tasks() == tasks[api]
            goes_on(api, cluster, volumes[api])


def running_executors(cluster):
    return len(operator_call(cluster, "GET_EXECUTORS")["get_executors"].get("executors", ()))
