"""Stand-ins for dcos-commons and Marathon on a real Mesos, and what the real ones have stored.

`recorded/` is from dcos-commons 0.57.0 and 0.58.0 with its svc.yml, and from Marathon 90619da70,
each on Mesos 1.11.0. The library of Mesos has neither the default nor the command executor, so the
stand-ins start their commands with Holdfast's. With installed programs of Mesos, the command
executor runs Marathon's apps that have no image.
"""

import base64
import json
from pathlib import Path

RECORDED = Path(__file__).parent / "recorded"


def recorded(name):
    return json.loads((RECORDED / f"{name}.json").read_text())


def recorded_nodes(version):
    """Return the data in ZooKeeper of that dcos-commons, by the path below its root."""
    return {
        path.removeprefix("/dcos-service-db/"): (
            node["text"].encode() if "text" in node else base64.b64decode(node["base64"])
        )
        for path, node in recorded(f"dcos-commons-{version}")["zookeeper"].items()
        if not path.startswith("/dcos-service-db/Tasks/") or path.endswith("/TaskInfo")
    }
