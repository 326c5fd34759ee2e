"""The present core takes over in mid-operation, and hears what the release's successor heard."""

import functools
import itertools
import json
from collections import defaultdict, deque

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.framework.config import Framework, framework_of
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.records.load import read_record
from holdfast.core.records.policy import POLICY_PATH, POLICY_TEXT_CODEC
from holdfast.daemon.policy_file import PolicyFile
from holdfast.mesos.parse import parse_offer, parse_task_status
from holdfast.service.encode import from_json
from tests.made_up_master import step_with_echo
from tests.releases.samples import classes
from tests.releases.takeovers.effects import new_ids
from tests.unit.core.world import SETTINGS

PARSERS = {"Offer": parse_offer, "TaskStatus": parse_task_status, "ServiceSpec": from_json}

FORMER_CLASSES = {
    "Answer": "RoleAnswer",
    "Surveyed": "OldSchedulerSurveyed",
    "DrillTold": "DrillNotificationAccepted",
}
FORMER_FIELDS = {("SwitchoverEnded", "said"): "last_output_line"}
"""The present names of what the recordings call otherwise. Add a row when you rename one."""


@functools.cache
def _types_in(event):
    """Return the classes in an event by name."""
    return {kind.__name__: kind for kind in (dict, frozenset, event, *classes(event))}


def _value(plain, event):
    match plain:
        case {"type": kind, "json": message}:
            return PARSERS[kind](message)
        case {"type": kind, "of": content}:
            return _types_in(event)[kind](_value(content, event))
        case {"type": kind, "fields": fields}:
            given = {FORMER_FIELDS.get((kind, k), k): _value(v, event) for k, v in fields.items()}
            return _types_in(event)[FORMER_CLASSES.get(kind, kind)](**given)
        case list():
            return tuple(_value(each, event) for each in plain)
    return plain


class Replay:
    """`before` and `after` are the services at the start and in the end, `effects` all between."""

    def __init__(self, capture):
        successor = capture.json("successor")
        self.records, self.effects = capture.records, []
        self._their_ids, self._own_ids = defaultdict(deque), {}
        for what, id_ in successor["ids"]:
            self._their_ids[what].append(id_)
        start = {key: _value(each, ev.SchedulerStarted) for key, each in successor["start"].items()}
        self.core = self._started(**start)
        self.before = list(self.core.view(start["now"]).services.values())
        for now, events in successor["steps"]:
            self._step(events, now)
        self.after = list(self.core.view(now).services.values())

    def _started(self, framework, now, start, **more):
        """Start without the file of the policy, so that the stored one counts."""
        kept = read_record(self.records, POLICY_PATH, POLICY_TEXT_CODEC.from_json)
        of_many = Framework(framework, "root", "sim-principal", "zk")
        ids = (f"{number:032x}" for number in itertools.count())
        return FrameworkScheduler(
            dict(self.records),
            framework_of(start.definition) if start else of_many,
            SETTINGS,
            lambda: next(ids),
            now,
            start=start,
            policy=PolicyFile(None).begin(kept, now),
            **more,
        )

    def _step(self, events, now):
        """What was said of the release's new tasks and questions is said of those of this core."""
        text = json.dumps(events)
        for theirs, own in self._own_ids.items():
            text = text.replace(theirs, own)
        kinds = vars(ev) | vars(od)
        kinds |= {former: kinds[name] for former, name in FORMER_CLASSES.items() if name in kinds}
        heard = [_value(each, kinds[each["type"]]) for each in json.loads(text)]
        effects = step_with_echo(self.core, heard, now)
        self.effects += effects
        for what, own in new_ids(effects):
            if self._their_ids[what]:
                self._own_ids[self._their_ids[what].popleft()] = own
        for write in (each for each in effects if isinstance(each, ef.Write)):
            self.records[write.path] = write.data
        self.records = {path: data for path, data in self.records.items() if data is not None}
