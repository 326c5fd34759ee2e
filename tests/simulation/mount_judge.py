"""Judges what launches mount at the paths of an image.

UNMOUNTED: a task finds a volume at the same path as in its last launch, unless `remount` names the
path, or the task returns to the mounts that it had before.
"""

import base64
import json
from collections import defaultdict

from holdfast.mesos.parse import parse_labels


class MountJudge:
    def __init__(self, configs, violate):
        self._configs, self._violate = configs, violate
        self._history = defaultdict(list)

    def launched(self, info):
        labels = parse_labels(info["labels"])
        mounts = json.loads(base64.b64decode(info["data"])).get("mounts", ())
        now = {each["target"]: each["source"] for each in mounts}
        earlier = self._history[labels["service"], info["name"]]
        if earlier and now not in earlier:
            pod = self._configs[labels["target_configuration"]].pod(labels["task_type"])
            for path, source in earlier[-1].items():
                is_data = source.split("/")[0] in pod.volume_paths
                if is_data and now.get(path) != source and path not in pod.remount:
                    self._violate("UNMOUNTED", f"{info['name']} starts without {source} at {path}")
        earlier.append(now)
