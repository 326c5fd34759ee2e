"""PostgreSQL's image runs from a Marathon app, with no edit, and keeps each acknowledged row."""

import json
import subprocess
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import psycopg
import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.test_encrypted_disks import own_disk
from tests.collecting import files
from tests.images import postgres
from tests.images.apps import marathon_app, needs_images, running_site, sync_access_rules
from tests.loop_disks import needs_loop_disks
from tests.services import harness

pytestmark = [needs_images, needs_loop_disks, harness.needs("restic"), pytest.mark.timeout(900)]

ENV = {"POSTGRES_USER": "clerk", "POSTGRES_PASSWORD": "pa$$ {{word}}", "POSTGRES_DB": "shop"}
SCHEMA = {"docker-entrypoint-initdb.d/orders.sql": b"CREATE TABLE orders (number int, card text)"}
CARD = harness.new_marker()


@pytest.fixture
def site(tmp_path):
    with running_site(tmp_path, ClusterSpec(agents=2, agent_disk_mb=4096)) as started:
        yield started


def connect(service):
    host, port = service.address()
    login = dict(zip(("user", "password", "dbname"), ENV.values(), strict=True))
    return psycopg.connect(host=host, port=port, **login, connect_timeout=10, autocommit=True)


def ask(service, query="SELECT number FROM orders"):
    with connect(service) as client:
        return {value for (value,) in client.execute(query)}


@contextmanager
def writer(service):
    with connect(service) as client:
        yield lambda number: client.execute("INSERT INTO orders VALUES (%s, %s)", (number, CARD))


@contextmanager
def losing_nothing(service, rows):
    """Write before, during and after the block. Add the rows to `rows`, which must all be there."""
    with harness.Writes(partial(writer, service), (psycopg.OperationalError, OSError)) as writes:
        yield
        writes.wait_for_more()
    rows |= writes.acknowledged
    assert rows - ask(service) == set(), "acknowledged rows are lost"


def cut_power(cluster, agent):
    # Mesos does not sync its own records, and does not start if one of them is torn.
    records = files("meta/**/*", agent.work_dir)
    subprocess.run(("sync", *filter(Path.is_file, records)), check=True)
    control = agent.work_dir / "unsynced"
    control.write_text("is lost")
    cluster.agent_cut_power(agent.number)
    assert not (control.exists() and control.read_text()), "the power cut has lost nothing"
    cluster.agent_start(agent.number)


@pytest.mark.parametrize(
    ("version", "data", "is_encrypted"),
    [
        pytest.param("18", "/var/lib/postgresql", False, id="plain-18"),
        pytest.param("17", "/var/lib/postgresql/data", True, id="encrypted-17"),
        pytest.param(
            "17", "/var/lib/postgresql/data", False, id="plain-17", marks=pytest.mark.long
        ),
        pytest.param("18", "/var/lib/postgresql", True, id="encrypted-18", marks=pytest.mark.long),
    ],
)
def test_no_acknowledged_row_is_lost(site, version, data, is_encrypted):
    for each in (version, f"{version}.1"):
        postgres(each).changed(SCHEMA).push(site.registry, f"postgres:{each}")
    app = marathon_app("postgres", f"postgres:{version}", data, 5432, env=ENV)
    service = site.add(app, "BACKUP_REPOSITORY=archive", f"ENCRYPTION={json.dumps(is_encrypted)}")
    first, rows = service.agent(), set()

    sync_access_rules(service)
    with site.without_registry(), losing_nothing(service, rows):
        cut_power(site.cluster, first)
    assert "automatic recovery in progress" in service.log()

    with losing_nothing(service, rows):
        service.watch("volumes", "grow", "postgres-0", "768", "--yes")
    assert service.volume()["size"] == 768
    assert "received fast shutdown request" in service.log("--previous"), "STOPSIGNAL is SIGINT"

    with losing_nothing(service, rows):
        service.watch("pod", "move", "postgres-0")
    assert service.address()[0] == service.agent().ip != first.ip

    with losing_nothing(service, rows):
        saved = ask(service)
        service.watch("backup", "now", "postgres")
    (backup,) = json.loads(service.type("backup", "list", "--json"))["backups"]
    newer = service.volume()["id"]
    service.watch("restore", backup["id"], "--yes")
    with losing_nothing(service, saved):
        assert max(rows) not in ask(service)
    # The rows since the backup are on the volume that the restore has retired.
    service.watch("volumes", "restore", newer, "--yes")

    with losing_nothing(service, rows):
        assert ask(service, "SHOW cluster_name") == {version}
        service.watch("update", "start", service.svc_yml, f"-oNODE_IMAGE=postgres:{version}.1")
    assert ask(service, "SHOW cluster_name") == {f"{version}.1"}
    assert service.volume()["id"] == newer

    inside = ("exec", "postgres-0", "--", "sh", "-c", 'stat -c %u "$PGDATA/postmaster.pid"')
    assert service.type(*inside) == "999\n"
    disks = [own_disk(site.cluster, agent) for agent in site.cluster.agents]
    assert [disk.shows(CARD.encode()) for disk in disks] == [not is_encrypted] * 2
