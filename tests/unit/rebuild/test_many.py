"""The records of a framework with many services, made of Mesos' state and a folder for each."""

import pytest

from holdfast.core import effects as ef
from holdfast.core.framework.config import Framework
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.daemon.service_folders import read_services
from holdfast.engine.exit import EXIT_BAD_INPUT, Fatal
from holdfast.rebuild.choices import CannotRebuild, Choices
from holdfast.rebuild.cluster import parse_cluster
from holdfast.rebuild.framework import rebuild, rebuild_many
from holdfast.state.memory import MemoryStore
from tests.unit.core.world import SETTINGS
from tests.unit.rebuild.watched import SVC_YML, deployed
from tests.unstamped import unstamped

FRAMEWORK = Framework("data", "root", "data-principal", "zk:2181")
TEXT = (
    SVC_YML.replace("name: db", "name: {{NAME}}")
    .replace("cmd: help,", "cmd: help, configs: {a: {template: a.conf, dest: a.conf}},")
    .replace("count: 2", "count: 1")
)


def write(folder, name, key):
    (folder / key).mkdir()
    (folder / key / "svc.yml").write_text(TEXT)
    (folder / key / "service.env").write_text(f"NAME={name}\n")
    (folder / key / "a.conf").write_text(f"of {name}")


@pytest.fixture
def services(tmp_path):
    write(tmp_path, "one", "first")
    write(tmp_path, "/team/two", "second")
    return read_services(tmp_path, FRAMEWORK, lambda problem: None)


@pytest.fixture
def worlds(services):
    """Both have an instance db-0 on the same agent, and one of them has replaced it."""
    first, second = (spec for _, spec in services)
    other = deployed(second, agents=1)
    other.replace("db-0")
    return deployed(first, agents=1), other


def told(worlds):
    one, two = (world.state() for world in worlds)
    one["get_frameworks"]["frameworks"][0]["framework_info"]["name"] = "data"
    for key in ("total_resources", "allocated_resources"):
        one["get_agents"]["agents"][0][key] += two["get_agents"]["agents"][0][key]
    one["get_tasks"]["tasks"] += two["get_tasks"]["tasks"]
    one["get_executors"]["executors"] += two["get_executors"]["executors"]
    return parse_cluster(one)


@pytest.mark.parametrize("old", [False, True])
def test_each_service_gets_its_definition_and_its_own_instances(services, worlds, old):
    for world in worlds if old else ():
        world.as_of_0_1_0()
    made = rebuild_many("data", services, told(worlds), 0.0)
    assert made.writes[-1][0] == "framework"
    store = MemoryStore()
    store.commit(made.writes)
    scheduler = FrameworkScheduler(store.load(), FRAMEWORK, SETTINGS, str, 0.0, scheduler="new")
    assert not [each for each in scheduler.step([], 1.0) if isinstance(each, ef.Kill)]
    view = scheduler.view(1.0)
    assert view.framework_id == "framework"
    assert view.hosted["one"].files == {"a.conf": "of one"}
    assert view.hosted["one"].environment["FRAMEWORK_PRINCIPAL"] == "data-principal"
    for world in worlds:
        own = view.services[world.name]
        assert own.pods["db-0"].reservation == unstamped(world.pod("db-0").reservation)
        assert own.target_id == world.core.ledger.deployed_config_id
        assert len(own.retired) == len(world.core.ledger.retired)


def test_a_service_that_is_left_out_is_refused(services, worlds):
    lost = Choices(lost=["team/two/db-0"])
    with pytest.raises(CannotRebuild, match="has the services /team/two"):
        rebuild_many("data", services[:1], told(worlds), 0.0, lost)
    worlds[1].stop("db-0")
    with pytest.raises(CannotRebuild, match=r"removed on purpose.*--rebuild-lost /team/two/db-0"):
        rebuild_many("data", services[:1], told(worlds), 0.0)
    assert set(rebuild_many("data", services[:1], told(worlds), 0.0, lost).services) == {"one"}


def test_an_instance_is_named_with_its_service(services, worlds):
    worlds[1].stop("db-0")
    worlds[1].agents["agent-1"].reserved.clear()
    with pytest.raises(CannotRebuild, match=r"service /team/two: .*--rebuild-lost /team/two/db-0"):
        rebuild_many("data", services, told(worlds), 0.0)
    with pytest.raises(CannotRebuild, match="expected SERVICE/POD"):
        rebuild_many("data", services, told(worlds), 0.0, Choices(lost=["db-0"]))
    made = rebuild_many("data", services, told(worlds), 0.0, Choices(lost=["/team/two/db-0"]))
    assert [list(each.ledger.pods) for each in made.services.values()] == [["db-0"], []]


def test_it_is_not_taken_for_a_single_service_of_its_name(tmp_path, worlds):
    (folder := tmp_path / "other").mkdir()
    write(folder, "data", "data")
    ((_, spec),) = read_services(folder, FRAMEWORK, lambda problem: None)
    with pytest.raises(CannotRebuild, match="--multi data"):
        rebuild(spec, told(worlds), 0.0)


@pytest.mark.parametrize(
    ("file", "text", "why"),
    [
        ("first/svc.yml", None, "first/svc.yml.*cannot be read"),
        ("first/a.conf", None, "a.conf"),
        ("first/service.env", "nonsense", "service.env:1: expected NAME=VALUE"),
        ("first/service.env", "NAME=/team/two", "have the same service"),
        ("svc.yml", "", "expected a folder for each service"),
    ],
)
def test_a_bad_folder_is_refused(tmp_path, services, file, text, why):
    (tmp_path / file).unlink() if text is None else (tmp_path / file).write_text(text)
    with pytest.raises(Fatal, match=f"(?s){why}") as raised:
        read_services(tmp_path, FRAMEWORK, lambda problem: None)
    assert raised.value.code == EXIT_BAD_INPUT
