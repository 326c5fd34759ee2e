"""Judges launches by the release of the executor that gets them.

SKIPPED: no executor gets a launch with a part that it would skip, or with a version that it
refuses. One of 0.1.0 gets no other definition than it was started with.
"""

import base64
import json

from holdfast.mesos.parse import parse_labels

START_OF_0_1_0 = "exec python3 -SE holdfast-executor.pyz"


class ExecutorJudge:
    """Reads launches as the released executors do, not by the scheduler's table of features."""

    def __init__(self, violate):
        self._violate = violate
        self._definitions = {}

    def launched(self, info):
        executor = info["executor"]
        if "holdfast_version" in parse_labels(executor.get("labels")):
            return
        data = json.loads(base64.b64decode(info["data"]))
        faults = {f"version {data['version']}": data["version"] not in (1, 2)}
        if executor["command"]["value"] == START_OF_0_1_0:
            definition = parse_labels(info["labels"])["pod_configuration"]
            first = self._definitions.setdefault(executor["executor_id"]["value"], definition)
            faults |= {
                "another definition": definition != first,
                "a kill signal": data["kill_signal"] != "SIGTERM",
                "a file to copy": not all(each["render"] for each in data["templates"]),
                "a backup": "reports" in data,
            }
        if found := [name for name in faults if faults[name]]:
            self._violate("SKIPPED", f"{info['name']} gives an older executor {', '.join(found)}")
