"""Generates the table of timers from the scheduler's constants."""

from pkgutil import resolve_name

from docs_site.markdown import table

TIMERS = {
    "mesos.calls:FAILOVER_TIMEOUT_SECONDS": "Mesos keeps tasks running without a scheduler",
    "core.tasks.status:DEFAULT_BACKOFF.first": "Backoff after a task's second crash in a row",
    "core.tasks.status:DEFAULT_BACKOFF.most": "Longest backoff in a crash loop",
    "core.tasks.status:STEADY_SECONDS": "Uptime that resets a task's backoff",
    "core.tasks.reconciler:PERIOD": "Interval between reconciliations with Mesos",
    "core.instances.data_loss:AGENT_RETURN_SECONDS": "`pod replace` waits for the only copy",
    "core.offers.unmounts:UNMOUNT_SECONDS": "Wait for an external volume to be unmounted",
    "core.disruption.disruption_check:VALID_SECONDS": "A disruption check's approval stays valid",
    "core.disruption.disruption_check:FIRST_RETRY_SECONDS": "First retry of a disruption check",
    "core.disruption.disruption_check:MAX_RETRY_SECONDS": "Longest delay between disruption checks",
    "core.disruption.leaders.rules:ROLE_SECONDS": "A planned stop waits to learn the leader",
    "core.roles.election:SILENT_SECONDS": "A leader that does not respond keeps its clients",
    "core.disruption.cordon:HORIZON_SECONDS": "Agents get no new instances before maintenance",
    "core.records.maintenance:LEAD_SECONDS": "An agent counts as down before maintenance",
    "core.offers.spreading:WAIT_SECONDS": "`SPREAD` waits for an offer from a preferred agent",
    "core.offers.headroom:RETRY_SECONDS": "Retry of a resize whose capacity was taken",
    "core.offers.resizing:GROW_SECONDS": "An instance waits for Mesos to grow its volume",
    "core.offers.relabelling:HOLD_SECONDS": "An instance waits for its reservation's new label",
    "core.offers.agent_features:RETRY_SECONDS": "An agent that lacks a feature is checked again",
    "core.offers.cannot_encrypt:AVOID_SECONDS": "An agent that could not encrypt is tried again",
    "core.records.moves:DEFAULT_MAX_PAUSE": "Longest pause of a move without `--max-pause`",
    "core.moves.runner:OFFER_SECONDS": "A move waits for an offer of its source or target",
    "core.moves.cleanup:KEPT_SECONDS": "A completed or cancelled move stays listed",
    "core.replicated.runner:INSPECT_SECONDS": "Interval between checks of a storage class",
    "core.replicated.near_copy:UNFIT_SECONDS": "An agent that failed to attach a volume is avoided",
    "core.evidence.history:KEPT_SECONDS": "History of volume usage that the scheduler keeps",
    "core.evidence.history:LEAST_TREND_SECONDS": "History needed to predict a full volume",
    "agent.backup.rules.damage:EVERY": "Default period in which a whole backup repository is read",
    "core.launch.secrets:VALIDITY_SECONDS": "Lifetime of a task's certificate",
}
"""The timers that an operator can notice: each constant below `holdfast`, and what it limits."""

UNITS = {"d": 86400, "h": 3600, "min": 60}


def timers() -> str:
    """Return the table of timers."""
    rows = [(text, _duration(resolve_name(f"holdfast.{name}"))) for name, text in TIMERS.items()]
    return table(("timer", "duration"), rows)


def _duration(seconds: float) -> str:
    exact = (f"{seconds / size:g} {unit}" for unit, size in UNITS.items() if seconds % size == 0)
    return next(exact, f"{seconds:g} s")
