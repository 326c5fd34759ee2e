"""New ready-made services take their servers from runtimes, and existing ones keep theirs."""

import json
from functools import cache
from pathlib import Path

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.changes import refusals
from holdfast.service.encode import with_all_keys
from holdfast.service.load import loads
from holdfast.service.settings.staying import with_staying

pytestmark = pytest.mark.slow

LOCK = Path(__file__).parents[3] / "universe-package/runtimes.lock.json"
USED = {
    **{name: {"jre"} for name in ("cassandra", "hdfs", "kafka", "zookeeper")},
    **{name: {"valkey"} for name in ("redis", "redis-sentinel")},
    **{name: {"etcd"} for name in ("etcd", "seaweedfs")},
    "postgres": {"postgresql", "patroni"},
}


@cache
def defined(name, **variables):
    text = (SERVICES / name / FILE).read_text()
    return loads(text, source=FILE, read_template=lambda _: "x", environment=variables)


def new(name, **variables):
    return defined(name, HOLDFAST_RUNTIMES="true", **variables)


def updated(running, **variables):
    text = (SERVICES / running.name / FILE).read_text()
    variables["HOLDFAST_RUNTIMES"] = "true"
    return defined(running.name, **with_staying(text, variables, with_all_keys(running)))


def runtimes(spec):
    return {runtime for pod in spec.pods for runtime in pod.runtimes}


@pytest.mark.parametrize("name", USED)
def test_each_default_is_in_the_lock_file(name):
    spec = new(name)
    assert runtimes(spec) <= json.loads(LOCK.read_text()).keys()
    assert {runtime.partition("-")[0] for runtime in runtimes(spec)} == USED[name]
    assert all(pod.runtimes for pod in spec.pods if pod.uris)


@pytest.mark.parametrize("name", USED)
def test_a_service_keeps_the_programs_of_its_agents(name):
    assert not runtimes(defined(name))
    assert updated(defined(name)) == defined(name)


@pytest.mark.parametrize(
    ("name", "setting"),
    [("etcd", "ETCD"), ("redis", "VALKEY"), ("zookeeper", "JRE"), ("postgres", "POSTGRES")],
)
def test_a_version_stays_until_another_one_is_named(name, setting):
    first = new(name, **{f"{setting}_VERSION": "17.10"})
    assert updated(first) == first
    second = updated(first, **{f"{setting}_VERSION": "17.11"})
    assert second.pods[0].runtimes[0].endswith("-17.11")
    assert not refusals(first, second)
    assert not refusals(second, first)


def test_given_programs_win():
    assert not runtimes(new("zookeeper", JRE_URI="https://files.example/jre.tgz"))
    assert new("redis", REDIS_BIN="/opt/bin") == defined("redis", REDIS_BIN="/opt/bin")
    assert new("redis", REDIS_FLAVOR="redis").pods[0].tasks == defined("redis").pods[0].tasks
    own = updated(new("postgres"), POSTGRES_BIN="/opt/bin", PATRONI_VERSION="agent")
    assert own == defined("postgres", POSTGRES_BIN="/opt/bin")


def test_valkey_does_not_return_to_the_agents_redis():
    (refusal,) = refusals(new("redis"), updated(new("redis"), VALKEY_VERSION="agent"))
    assert "cannot return to redis" in str(refusal)
