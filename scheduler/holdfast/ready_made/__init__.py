"""The ready-made services that come with Holdfast, found by name.

`services` is a link to the folder of the checkout; an installed package has a copy.
"""

import hashlib
import shlex
from pathlib import Path

import click
from click.shell_completion import CompletionItem

from holdfast.inputs.text import instead_of_file

SERVICES = Path(__file__).with_name("services")
FILE = "svc.yml"
SUMMARIES = {
    "cassandra": "Apache Cassandra: a ring of three nodes",
    "ceph": "Ceph: three monitors and three OSDs, for replicated volumes",
    "etcd": "etcd: a key-value store of three members",
    "hdfs": "HDFS: two name nodes, three journal nodes, three data nodes",
    "hello-world": "the smallest service with data, to try Holdfast",
    "kafka": "Apache Kafka: three brokers",
    "mariadb-galera": "MariaDB: three servers with the same data, by Galera",
    "nats": "NATS: three servers with JetStream",
    "postgres": "PostgreSQL: a leader and two standbys, run by Patroni",
    "rabbitmq": "RabbitMQ: three nodes with quorum queues",
    "redis": "Redis: one server, with every write on disk",
    "redis-sentinel": "Redis: a leader and two replicas, chosen by Sentinel",
    "seaweedfs": "SeaweedFS: an S3 object store on three agents or more",
    "zookeeper": "Apache ZooKeeper: an ensemble of three servers",
}
"""A line about each, for `holdfast run`."""


def names() -> list[str]:
    """Return the names of all ready-made services."""
    return sorted(file.parent.name for file in SERVICES.glob(f"*/{FILE}"))


def shipped_version(svc_yml: Path) -> str:
    """Return the name and a digest of the ready-made service that `svc_yml` is, or is an unchanged
    copy of; "" for any other file.

    The digest covers the files of all services, because some use files of others.
    """
    name = svc_yml.resolve().parent.name
    if name not in names() or svc_yml.read_bytes() != (SERVICES / name / FILE).read_bytes():
        return ""
    digest = hashlib.sha256()
    for file in sorted(SERVICES.glob("*/*")):
        if file.is_file() and file.suffix != ".md":
            digest.update(file.read_bytes())
    return f"{name}@{digest.hexdigest()[:16]}"


def shipped_files(text: str) -> dict[str, str]:
    """Return the templates of the ready-made service that has this svc.yml, if there is one."""
    found = {}
    for name in (each for each in names() if (SERVICES / each / FILE).read_text("utf-8") == text):
        for file in filter(Path.is_file, SERVICES.glob("*/*")):
            path = f"../{file.parent.name}/{file.name}".removeprefix(f"../{name}/")
            if path in text:
                found[path] = file.read_bytes().decode()
    return found


class SvcYml(click.ParamType[Path]):
    """A service definition: a file, a folder with a svc.yml, or the name of a ready-made service.

    A file or folder has precedence. With `only_names` it must be a name.
    """

    name = "svc_yml"

    def __init__(self, only_names: bool = False) -> None:
        self._only_names = only_names

    def convert(
        self, value: str | Path, param: click.Parameter | None, ctx: click.Context | None
    ) -> Path:
        given = Path(value)
        if not self._only_names:
            if given.exists() and not given.is_dir():
                return given
            if (given / FILE).is_file():
                return given / FILE
        if str(value) in names():
            return SERVICES / value / FILE
        known = f"the ready-made services are {', '.join(names())}"
        if self._only_names:
            way = f"For a Docker image, type `holdfast run --image {shlex.quote(str(value))}`"
            self.fail(f"{str(value)!r} is none of them: {known}. {way}.", param, ctx)
        if given.is_dir():
            why = f"{str(value)!r} is a folder without a file {FILE}; give the path of the file."
            self.fail(why, param, ctx)
        if what := instead_of_file(given):
            self.fail(f"{str(value)!r} {what}.", param, ctx)
        self.fail(f"File {str(value)!r} does not exist, and {known}.", param, ctx)

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        found = [CompletionItem(name) for name in names() if name.startswith(incomplete)]
        return found if self._only_names else [*found, CompletionItem(incomplete, type="file")]
