"""A service as release 0.1.0 left it: its records, and what its agents have.

0.1.0 wrote `first_release.json` in its own `World`: it deployed the service, replaced db-0 and
db-1, and was told to forget the former volume of db-0, which is therefore quarantined.
"""

import json
from pathlib import Path

from holdfast.mesos.messages import TaskState
from holdfast.service.load import loads
from holdfast.upgrade.format1 import to_format_2
from holdfast.upgrade.format2 import to_format_3
from tests.unit.core.world import ENDS, Agent, Running, World, label

_TEXT = (Path(__file__).parent / "first_release.json").read_text()
SVC_YML = json.loads(_TEXT)["svc.yml"]


def records():
    return json.loads(_TEXT)["records"]


def read(text=SVC_YML, version="1"):
    """The svc.yml as this release reads it. Its template has the line ends of Windows."""
    environment = {"VERSION": version}
    return loads(
        text, source="svc.yml", read_template=lambda _: "a\r\nb\r\n", environment=environment
    )


def upgraded(spec=None, stored=None):
    """The world after this release has started on the records, with that svc.yml."""
    left = json.loads(_TEXT)
    world = World(read())
    world.store.records.clear()
    world.store.commit(list(to_format_3(to_format_2(stored or left["records"])).items()))
    world.now, world.behaviour["format"] = left["now"] + 60, ENDS
    world.agents = {
        name: Agent(
            int(name.rpartition("-")[2]),
            {(label(each), each["name"]): each for each in agent["reserved"]},
            {t["task_id"]["value"]: Running(t, [], TaskState.RUNNING) for t in agent["tasks"]},
        )
        for name, agent in left["agents"].items()
    }
    world.forget()
    world.warnings.clear()
    world.start(spec or read())
    return world
