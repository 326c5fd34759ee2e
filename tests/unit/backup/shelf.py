"""Real repositories for tests of the scheduler's side, and a scheduler without a cluster."""

import os
import subprocess
from dataclasses import replace
from pathlib import Path

from holdfast.agent.backup.restic_urls import SHARED
from holdfast.agent.backup.rules import contents
from holdfast.backup.repositories import read_repositories
from holdfast.backup.restic import open_folder
from holdfast.backup.store import BackupStore
from tests.restics import quick_init
from tests.unit.api.pictures import well
from tests.unit.made_up_backups import manifest_of
from tests.unit.service.definitions import model

FIRST = "first-password"
SVC_YML = """\
name: {name}
pods: {{{pod}: {{count: {count}, tasks: {{server: {{goal: RUNNING, cmd: serve, cpus: 1}}}}}}}}
backups: {{{backup}: {{pod: {pod}, to: archive, command: dump, restore: load}}}}
"""


def service(count=1, name="shop", pod="db", backup="nightly"):
    return model(SVC_YML.format(name=name, pod=pod, count=count, backup=backup))


class Shelf:
    """The repository `archive` in the folder `root`, which `url` may lead to in another way."""

    def __init__(self, folder: Path, url="", marked=True, **variables):
        self.folder, self.root, self.views, self.events = folder, folder / "archive", {}, []
        self._now = 0.0
        if marked:
            self.root.mkdir(exist_ok=True)
            (self.root / SHARED).touch()
        self._variables = variables
        self.passwords(FIRST)
        self.file = folder / "repositories.yml"
        archive = f'{{url: "{url or self.root}", env-file: archive.env, services: ["*"]}}'
        self.file.write_text(f"repositories:\n  archive: {archive}\nrecords: archive\n")
        self.start()

    def start(self, framework="shop", many=False):
        self.store = BackupStore(read_repositories(self.file), framework, many, lambda: self.views)

    def passwords(self, present, former=""):
        told = {"RESTIC_PASSWORD": present, "FORMER_RESTIC_PASSWORD": former, **self._variables}
        (self.folder / "archive.env").write_text(
            "".join(f"{k}={v}\n" for k, v in told.items() if v)
        )

    def run(self, spec, **more):
        """Have the scheduler run a service."""
        view = replace(well(), service=spec, configs={}, pods={}, target_id=str(id(spec)), **more)
        self.views[spec.name] = view

    def create(self, folder, password=FIRST):
        quick_init(self.root / folder, password)

    def back_up(self, folder, manifest=True, complete=True, size=1000):
        """Return the id of a new backup; without a `manifest` it is as 0.2.0 made them."""
        if not (self.root / folder).exists():
            self.create(folder)
        opened = open_folder(self.store.repositories, "archive", folder, limit=None)
        _, instance, name = folder.split("/")
        tags = contents.data_tags(name, "framework-1", 1, ()) if manifest else [name]
        id_ = opened.save(name, tags, [os.urandom(size)])
        if manifest and complete:
            made = manifest_of(id_, instance, name)
            opened.save("manifest.json", contents.manifest_tags(made), [b"{}"])
        return id_[:8]

    def find(self, spec=None):
        return self.store.lister.find(spec or service())

    def look(self):
        """Return the troubles that the scheduler tells its core of at its next regular look."""
        self._now += 3600
        self.store.watch.step(self.events.append, self._now)
        return self.events[-1].problems

    def opens(self, folder, password):
        words = ["restic", "cat", "config", "--no-cache", "--no-lock", "-r", self.root / folder]
        environment = {**os.environ, "RESTIC_PASSWORD": password}
        return subprocess.run(words, env=environment, capture_output=True).returncode == 0
