"""PostgreSQL's image with backups, as `holdfast run --image` starts it."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg

from tests.cluster.running_service import holdfast
from tests.images import postgres
from tests.images.apps import Service, running_site, sync_access_rules
from tests.services.advice.subject import Subject, cluster_spec
from tests.services.harness import DEPLOY_SECONDS, Write

PASSWORD = "a-password"
ON_OWN_ADDRESS = 'exec docker-entrypoint.sh postgres -c "listen_addresses=$MESOS_CONTAINER_IP"'
"""All agents of this machine share its network, where other tests use the same port."""


class SingleImage(Subject):
    kind, pod = "image", "postgres"
    programs = ("pg_lsclusters", "restic")
    members = 1
    errors = (psycopg.Error, OSError)
    data_files = "18/docker/global/pg_control"
    damage_error = "database files are incompatible|incorrect checksum in control file"
    bad_setting, setting_error = "TASKCFG_ALL_PGPORT=none", 'invalid value for parameter "port"'

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        site = stack.enter_context(running_site(folder, cluster_spec(self.members)))
        postgres().push(site.registry, "postgres:18")
        holdfast(
            site.scheduler.url,
            *("run", "--image=postgres:18", "--volume=/var/lib/postgresql:256MB", "--port=5432"),
            *(f"--env=POSTGRES_PASSWORD={PASSWORD}", "--option=BACKUP_REPOSITORY=archive"),
            f"--write={folder / 'postgres.yml'}",
            *("--", "sh", "-c", ON_OWN_ADDRESS),
            seconds=DEPLOY_SECONDS,
        )
        self.service = Service(site, "postgres")
        self.url, self.cluster = self.service.url, site.cluster
        sync_access_rules(self.service)
        with self.connected() as client:
            client.execute("CREATE TABLE numbers (number int PRIMARY KEY)")

    def get(self, path):
        return self.service.get(path)

    def connected(self):
        host = self.service.state()["agent"]
        if not host:
            raise ConnectionError("the instance has no agent")
        login = {"user": "postgres", "password": PASSWORD}
        return psycopg.connect(host=host, **login, connect_timeout=2, autocommit=True)

    @contextmanager
    def writing(self) -> Iterator[Write]:
        with self.connected() as client:
            yield lambda number: client.execute("INSERT INTO numbers VALUES (%s)", (number,))

    def victim(self):
        return self.service.instance

    def copies(self):
        with self.connected() as client:
            return {self.victim(): {number for (number,) in client.execute("TABLE numbers")}}

    def back_up(self) -> None:
        self.service.watch("backup", "now", "postgres")
