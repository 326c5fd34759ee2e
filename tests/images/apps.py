"""Marathon apps on a real cluster with a registry: imported and run by the command line."""

import json
import os
import time
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from holdfast_playground.cluster import Cluster, running
from holdfast_playground.launchers import obstacle_to_linux
from tests.cluster.cni_plugin import cni_network
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.registry import Registry

SECONDS = 180
OBSTACLE = obstacle_to_linux()
needs_images = pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))


def marathon_app(name, image, data, port, host_port=0, **keys):
    """Return an app in the form of Marathon's manual: in a bridge network, and with a persistent
    volume that a second entry maps to the image's folder `data`."""
    return {
        "id": f"/{name}",
        "instances": 1,
        "cpus": 0.5,
        "mem": 512,
        "networks": [{"mode": "container/bridge"}],
        "container": {
            "type": "DOCKER",
            "docker": {"image": image},
            "volumes": [
                {"containerPath": "data", "mode": "RW", "persistent": {"size": 512}},
                {"containerPath": data, "hostPath": "data", "mode": "RW"},
            ],
            "portMappings": [
                {"name": "db", "containerPort": port, "hostPort": host_port, "protocol": "tcp"}
            ],
        },
        "healthChecks": [{"protocol": "TCP", "portIndex": 0, "intervalSeconds": 1}],
        "residency": {"taskLostBehavior": "WAIT_FOREVER"},
        "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
        **keys,
    }


@dataclass(frozen=True)
class Site:
    folder: Path
    registry: Registry
    cluster: Cluster
    scheduler: Scheduler

    def add(self, app, *settings):
        """Import the app, and deploy the unchanged result with these settings."""
        name = app["id"].removeprefix("/")
        file, service = self.folder / f"{name}.json", Service(self, name)
        file.write_text(json.dumps(app))
        holdfast(self.scheduler.url, "import", str(file), str(self.folder / name))
        options = (f"--option={each}" for each in settings)
        service.watch("service", "add", service.svc_yml, *options, url=self.scheduler.url)
        return service

    @contextmanager
    def without_registry(self):
        self.registry.__exit__()
        try:
            yield
        finally:
            self.registry.__enter__()


class Service:
    """An imported app with one instance."""

    def __init__(self, site, name):
        self.site, self.name, self.instance = site, name, f"{name}-0"
        self.url = f"{site.scheduler.url}/v1/service/{name}"
        self.svc_yml = str(site.folder / name / "svc.yml")

    def type(self, *words):
        return holdfast(self.url, *words)

    def watch(self, *words, url=None):
        """Type a command, and return when its work is complete."""
        began = time.monotonic()
        try:
            watch = ("--watch", f"--timeout={SECONDS}")
            holdfast(url or self.url, *words, *watch, seconds=SECONDS + 60)
        except AssertionError as error:
            error.add_note(self.type("explain") + self.type("logs"))
            raise
        print(f"{' '.join(words[:2])}: {time.monotonic() - began:.0f} s")
        self.site.scheduler.volumes.look(self.site.scheduler)

    def get(self, path):
        return self.site.scheduler.get(f"service/{self.name}/{path}")

    def state(self):
        return self.get("instances")["pods"][0]["instances"][0]

    def volume(self):
        (volume,) = self.state()["volumes"]
        return volume

    def agent(self):
        address = self.state()["agent"]
        return next(each for each in self.site.cluster.agents if each.ip == address)

    def address(self):
        """Return the host and the port for clients. Raises ConnectionError while there is none."""
        endpoint = self.get("endpoints/db")
        if not endpoint.get("address"):
            raise ConnectionError(f"the endpoint is {endpoint}")
        host, _, port = endpoint["address"][0].partition(":")
        return host, int(port)

    def log(self, *options):
        """Return far more than the last lines: each refused client adds some."""
        return self.type("logs", self.instance, "--lines=10000", *options)


@contextmanager
def running_site(folder, spec):
    """Yield a Site. Its registry stands in for Docker Hub, and its backups go to `archive`."""
    (folder / "keys").mkdir(mode=0o700)
    (folder / "state.key").touch(0o600)
    (folder / "state.key").write_text(os.urandom(32).hex())
    (folder / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    archive = {"url": f"{folder}/archive", "env-file": "archive.env", "services": ["*"]}
    (folder / "repositories.yml").write_text(json.dumps({"repositories": {"archive": archive}}))
    with Registry(folder / "registry", address="127.0.0.2") as registry:  # for bridged pods, too
        settings = cni_network(folder / "network", "mesos-bridge")
        settings["MESOS_DOCKER_REGISTRY"] = registry.url
        spec = replace(spec, launcher="linux", agent_settings=(settings | spec.settings(1),))
        with running(folder / "cluster", spec, keep_logs=True) as cluster:
            options = (
                f"--state-key-file={folder}/state.key",
                f"--volume-keys-dir={folder}/keys",
                f"--backup-repositories={folder}/repositories.yml",
                f"--storage={cluster.layout.storage_classes}",
                "--user=root",
            )
            with Scheduler(cluster, None, folder, multi="apps", options=options) as scheduler:
                scheduler.start()
                wait_until("the scheduler leads", lambda: "leading" in scheduler.log)
                yield Site(folder, registry, cluster, scheduler)


def sync_access_rules(service):
    """PostgreSQL's entry point does not sync this file. Linux would write it after 30 seconds."""
    service.type("exec", "postgres-0", "--", "sh", "-c", 'sync "$PGDATA/pg_hba.conf"')
