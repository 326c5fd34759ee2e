"""NEWS: nobody is told that an instance may stop before the master has told of the others."""

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.errors import CommandOutcome
from holdfast.core.tasks.reconciler import SILENT_SECONDS


class NewsJudge:
    """Sees only what goes into a framework of one service, and what comes out."""

    def __init__(self):
        self._subscribed = None
        self._unheard = set()
        self._guarded = set()

    def before(self, events, ledger, now):
        for event in events:
            match event:
                case ev.Subscribed():
                    self._subscribed = now
                    self._unheard = {t.id for p in ledger.pods.values() for t in p.tasks if t.live}
                case ev.Disconnected():
                    self._subscribed = None
                case ev.StatusReceived(status):
                    self._unheard.discard(status.task_id)
                case od.RestartPod() | od.ReplacePod() | od.PausePod() if (
                    ledger.pods and not event.force
                ):
                    self._guarded.add(event.id)

    def violations(self, effects, now):
        since = self._subscribed
        if since is not None and (not self._unheard or now >= since + SILENT_SECONDS):
            return
        for effect in effects:
            match effect:
                case ef.AcceptInverse():
                    yield "NEWS: an agent may go down, and the master has not told of all tasks"
                case ef.Reply(id_, CommandOutcome.DONE) if id_ in self._guarded:
                    yield "NEWS: a command has passed, and the master has not told of all tasks"
