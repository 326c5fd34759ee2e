"""Updates of ready-made services cannot change where the servers keep their data."""

import os
import subprocess
from dataclasses import replace
from functools import cache

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.advice import advice
from holdfast.service.changes import refusals
from holdfast.service.load import load
from tests.sampling import sample

REDIS = "appendonly=no APPENDONLY=no dir=/x appenddirname=x appendfilename=x"
PROTECTED = {
    ("redis", "SETTINGS"): REDIS,
    ("redis-sentinel", "SETTINGS"): REDIS,
    ("hdfs", "PROPERTIES"): "dfs.datanode.data.dir=/x dfs.data.dir=/x dfs.namenode.name.dir=/x"
    " dfs.namenode.edits.dir.hdfs.name-0=/x dfs.journalnode.edits.dir=/x",
    ("hdfs", "JVM_OPTIONS"): "-Dname.dir=/x",
    ("kafka", "TASKCFG_ALL_KAFKA_LOG_DIRS"): "/x",
    ("kafka", "TASKCFG_KAFKA_KAFKA_LOG_DIR"): "/x",
    ("kafka", "TASKCFG_CONTROLLER_KAFKA_METADATA_LOG_DIR"): "/x",
    ("cassandra", "TASKCFG_ALL_CASSANDRA_YAML_DATA_FILE_DIRECTORIES"): "[/x]",
    ("cassandra", "TASKCFG_ALL_CASSANDRA_YAML_COMMITLOG_DIRECTORY"): "/x",
    ("cassandra", "JVM_OPTIONS"): "-Dcassandra.config=file:///x",
    ("zookeeper", "SETTINGS"): "dataDir=/x dataLogDir=/x",
    ("nats", "SETTINGS"): "store_dir=/x jetstream={store_dir:/x}",
    ("mariadb-galera", "SETTINGS"): "datadir=/x datad=/x loose-innodb-log-group-home-dir=/x",
    ("rabbitmq", "SETTINGS"): "raft.data_dir=/x",
    ("rabbitmq", "TASKCFG_ALL_RABBITMQ_STREAM_DIR"): "/x",
    ("ceph", "SETTINGS"): "mon_data=/x bluestore_block_db_path=/x osd-objectstore=memstore",
    ("etcd", "TASKCFG_ALL_ETCD_WAL_DIR"): "/x",
    ("seaweedfs", "TASKCFG_ALL_WEED_ETCD_KEY_PREFIX"): "x",
}
CASES = [(*key, value) for key, values in PROTECTED.items() for value in values.split()]


@cache
def service(name, **settings):
    return load(SERVICES / name / FILE, settings)


@pytest.mark.parametrize("case", sample(CASES), ids="-".join)
def test_a_value_can_stay_but_cannot_come_change_or_go(case):
    name, setting, value = case
    usual, own = service(name), service(name, **{setting: value})
    other = service(name, **{setting: value + "2"})
    earlier_release = replace(own, validation=())
    shown = "KEY_PREFIX=..." if "KEY" in setting else value  # as if it were a secret
    for old, new in ((usual, own), (own, usual), (own, other), (earlier_release, usual)):
        (problem,) = refusals(old, new)
        assert shown in str(problem)
        assert "Data settings" in str(problem)
    assert not refusals(earlier_release, own)
    assert any(shown in str(warning) for warning in advice(own))


@pytest.mark.parametrize("name", sample(sorted({name for name, _ in PROTECTED}), "redis"))
def test_turning_the_protection_off_restarts_nothing_and_allows_the_change(name):
    setting, value = next(case[1:] for case in CASES if case[0] == name)
    off = service(name, PROTECT_DATA_SETTINGS="false")
    assert off.pods == service(name).pods
    assert not refusals(service(name), off)
    assert not refusals(off, service(name, PROTECT_DATA_SETTINGS="false", **{setting: value}))
    assert "## Data settings" in (SERVICES / name / "README.md").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "setting", "old", "new", "refused"),
    [
        ("redis", "SETTINGS", "", 'appendfsync=no save=60 "user a=on dir=x"', False),
        ("redis", "SETTINGS", "dir=/x appendonly=no", "appendonly=no timeout=1 dir=/x", False),
        ("redis", "SETTINGS", "", '"appendonly no"', True),
        ("redis", "SETTINGS", "", '"dir\n\n/x"', True),
        ("hdfs", "PROPERTIES", "", 'dfs.datanode.data.dir=/x "open', True),
        ("redis", "SETTINGS", 'appendonly=no "save=60 1"', "appendonly=no", True),
        ("redis", "SETTINGS", 'dir=/x "DIR /y"', '"DIR /y" dir=/x', True),
        (
            "mariadb-galera",
            "SETTINGS",
            "",
            "innodb_log_file_size=1G innodb_data_file_buffering=0",
            False,
        ),
        ("hdfs", "PROPERTIES", "", "dfs.datanode.data.dir.perm=750", False),
        ("hdfs", "PROPERTIES", "", "dfs.namenode.name.dir.restore=true", False),
        ("ceph", "SETTINGS", "", "mon_data_avail_warn=5", False),
        ("kafka", "TASKCFG_ALL_KAFKA_LOG_DIR_FAILURE_TIMEOUT_MS", "1", "2", False),
    ],
)
def test_only_the_protected_entries_count(name, setting, old, new, refused):
    before, after = (service(name, **{setting: value}) for value in (old, new))
    assert bool(refusals(before, after)) is refused


def test_no_message_shows_a_key():
    old, new = (service("nats", SETTINGS=f"jetstream={{key:HIDDEN{n}}}") for n in (1, 2))
    told = [str(each) for each in (*refusals(old, new), *advice(new))]
    assert sum("jetstream={key:..." in each for each in told) == 2
    assert "HIDDEN" not in str(told)


@pytest.mark.parametrize(("settings", "advised"), [("", True), ("appendonly=no", False)])
def test_redis_is_not_told_to_overwrite_files_that_it_has_not_read(settings, advised):
    told = subprocess.check_output(
        ["awk", "-f", SERVICES / "redis/warnings.awk"],
        input="loading:0\naof_enabled:0\n",
        env={"PATH": os.environ["PATH"], "SETTINGS": settings},
        text=True,
    )
    assert "append-only file" in told
    assert ("config set appendonly yes" in told) is advised
