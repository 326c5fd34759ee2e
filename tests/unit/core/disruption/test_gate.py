"""One gate decides whether an instance may stop, by a table of rules."""

import re
from itertools import combinations
from pathlib import Path

import pytest

import holdfast
from holdfast.core.disruption.disruption_budget import exceeds_limit
from holdfast.core.disruption.stop_rules import FORCE_SKIPS, StopAction, StopRequest, StopRule
from holdfast.core.plans.work_queue import StopLine
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.service.disruption_model import DisruptionCheck
from tests.unit.core.test_plan_engine import build, task
from tests.unit.core.world import World

TABLE = """
UPDATE restart queued LAST FILES SECRETS IMAGE STORAGE ACTIVE QUEUE READY RECONCILED WRITERS UPDATE
    ROOM ACTIVITY ROLE CHECK ECHO HAND_OVER
PLAN              restart queued FILES SECRETS IMAGE STORAGE ACTIVE QUEUE READY RECONCILED ROOM
    ACTIVITY ROLE CHECK ECHO HAND_OVER
BACKUP            restart queued FILES SECRETS IMAGE STORAGE ACTIVE QUEUE READY RECONCILED ROOM
    REPOSITORY ACTIVITY ROLE CHECK ECHO HAND_OVER
PENDING_RESTART   restart queued LAST FILES SECRETS IMAGE STORAGE ACTIVE QUEUE READY RECONCILED ROOM
    ACTIVITY ROLE CHECK ECHO HAND_OVER
RESIZE            restart queued LAST FILES SECRETS IMAGE STORAGE ACTIVE QUEUE READY RECONCILED ROOM
    ACTIVITY ROLE CHECK ECHO HAND_OVER
RECOVERY          restart queued SECRETS
UPDATE_OF_REPLACEMENT restart queued SECRETS ROOM
UNPLANNED_TASK    restart queued CHECK
DECOMMISSION_STEP decommission queued FILES SECRETS CHECK
DECOMMISSION      decommission queued FILES ACTIVITY CHECK
CORDON            maintenance queued LAST FILES STOPPABLE QUEUE READY RECONCILED
    ACTIVITY ROLE CHECK ECHO HAND_OVER
INVERSE_OFFER     maintenance urgent FILES STOPPABLE BUDGET READY
    ACTIVITY ROLE CHECK ECHO HAND_OVER
MOVE              restart queued FILES RECOVERY SECRETS IMAGE STORAGE ACTIVE BUDGET READY RECONCILED
    ACTIVITY ROLE CHECK ECHO HAND_OVER
ADOPT             restart queued FILES RECOVERY SECRETS IMAGE STORAGE ACTIVE BUDGET READY RECONCILED
    ROOM ACTIVITY ROLE CHECK ECHO HAND_OVER
GIVE_BACK         restart queued FILES ACTIVE BUDGET READY RECONCILED
    ACTIVITY ROLE CHECK ECHO HAND_OVER
RENEW_CERTIFICATE restart queued LAST FILES RECOVERY SECRETS IMAGE STORAGE ACTIVE BUDGET READY
    RECONCILED ACTIVITY ROLE CHECK ECHO HAND_OVER
POLICY            replace queued WAY_BACK RECOVERY SECRETS GUARDRAILS UNLOCKED CHECK
DELAYED_REPLACE   replace queued REACHABLE WAY_BACK RECOVERY SECRETS GUARDRAILS CHECK
RESTART           restart urgent FILES RECOVERY SECRETS IMAGE STORAGE ACTIVE BUDGET READY
    ACTIVITY CHECK
PAUSE             pause   urgent FILES RECOVERY SECRETS STORAGE ACTIVITY CHECK
REPLACE           replace urgent WAY_BACK RECOVERY SECRETS GUARDRAILS IMAGE SUPPORTED STOPPABLE
    BUDGET READY ACTIVITY CHECK
RESTORE           replace urgent WAY_BACK RECOVERY SECRETS GUARDRAILS IMAGE SUPPORTED STOPPABLE
    BUDGET READY ACTIVITY CHECK
RESTORE_ALL       replace queued WAY_BACK RECOVERY SECRETS GUARDRAILS IMAGE SUPPORTED
RECOVER           replace queued WAY_BACK RECOVERY SECRETS GUARDRAILS
DRILL             restart urgent FILES RECOVERY SECRETS IMAGE STORAGE ACTIVE BUDGET READY RECONCILED
    ACTIVITY CHECK ECHO
DRILL_REPLACE     replace urgent WAY_BACK RECOVERY SECRETS GUARDRAILS IMAGE SUPPORTED BUDGET READY
    RECONCILED ACTIVITY CHECK ECHO
FAILOVER          restart queued WAY_BACK RECOVERY SECRETS GUARDRAILS STORAGE
"""

# What a rule is made of, and the modules outside disruption/ that use it for something else.
RULE_PARTS = {
    r"\bfind_budget_excess\b": {
        "api/routes/drain_order.py",
        "core/drills/safety_rules.py",
    },  # these only forecast
    r"\bexceeds_limit\b": {"core/recovery/decision.py"},  # sets a deadline
    r"\.request_approval\b": set(),
    r"backup_checks\.why_stop_must_wait\b": {"core/parts.py"},
    r"\bDisruptionChecks\b": {"core/parts.py"},  # builds the gate
    r"headroom\.reason_to_keep_running\b": {"core/parts.py"},
    r"\bwhy_recovery_waits\b": {
        "core/parts.py",
        "core/plans/jobs.py",
        "core/recovery/assessment.py",
    },
    r"shortage\.why_tasks_wait\(": {
        "core/plans/starting.py",
        "core/conditions/shortages.py",
        "core/triggers/obstacles.py",  # decides a start, not a stop
    },
    r"\.max_unavailable\b": {
        "api/routes/earlier_releases.py",
        "api/routes/metrics.py",
        "core/conditions/availability.py",
        "core/conditions/too_many_down.py",
        "core/instances/requirement.py",  # this and the next only pass on the gate's reason
        "core/plans/waiters.py",
        "core/recovery/decision.py",
        "service/advice.py",
    },
}


def test_the_table() -> None:
    rows = [
        [name, row.kind, "urgent" if row.urgent else "queued", *(rule.name for rule in row.rules)]
        for name, row in ((action.name, action.value) for action in StopAction)
    ]
    assert rows == [line.split() for line in TABLE.strip().replace("\n ", "").splitlines()]


def test_the_check_is_asked_only_when_all_other_rules_agree() -> None:
    """Later come only the echo, which is soon old, and a hand-over, which interrupts clients."""
    for action in StopAction:
        rules = action.value.rules
        after = rules[rules.index(StopRule.CHECK) + 1 :] if StopRule.CHECK in rules else ()
        assert after == tuple(r for r in (StopRule.ECHO, StopRule.HAND_OVER) if r in rules), action


@pytest.fixture(scope="module")
def sources():
    root = Path(holdfast.__file__).parent
    return {str(path.relative_to(root)): path.read_text() for path in root.rglob("*.py")}


@pytest.mark.parametrize("pattern", RULE_PARTS)
def test_no_module_outside_applies_a_rule_itself(sources, pattern) -> None:
    users = {name for name, text in sources.items() if re.search(pattern, text)}
    assert users, "nothing has that name: update RULE_PARTS"
    outside = {name for name in users if not name.startswith("core/disruption/")}
    assert outside <= RULE_PARTS[pattern], "add a row to StopAction, and call Gate.check_stop"


def test_a_denial_names_the_first_rule_that_is_not_skipped() -> None:
    check = DisruptionCheck("http://checker.invalid/")
    world = World(build(task("node"), count=3, disruption_check=check), agents=3).settle(40)
    world.lose(world.agent_of("db-2-node").number)
    world.settle()

    def denied_by(action, name="db-0", skip=()):
        cause = Cause(CauseCode.OPERATOR_COMMAND, "a test")
        request = StopRequest(action, world.pod(name), ["node"], cause, skip)
        denial = world.core._parts.gate.check_stop(request, world.now)
        return denial and denial.rule

    assert denied_by(StopAction.RESTART) is StopRule.BUDGET
    assert denied_by(StopAction.UPDATE) is StopRule.QUEUE
    assert denied_by(StopAction.PAUSE) is StopRule.CHECK
    assert denied_by(StopAction.RESTART, skip=FORCE_SKIPS) is None
    assert denied_by(StopAction.RESTART, "db-2") is StopRule.CHECK, "it is down already"
    assert denied_by(StopAction.CORDON, "db-2") is StopRule.CHECK


@pytest.mark.parametrize("limit", [1, 2, 3])
def test_the_queue_of_plans_wakes_the_first_that_the_budget_allows(limit) -> None:
    names = ["db-0", "db-1", "db-2", "db-3"]
    waiting = {(1, 1): "db-1", (1, 2): "db-2"}
    for down in (chosen for size in range(5) for chosen in combinations(names, size)):
        held = StopLine()
        for rank, name in waiting.items():
            held.add(rank, name, limit, {"db": down}, serves=True)
        allowed = (entry for entry in waiting.items() if not exceeds_limit(limit, down, [entry[1]]))
        assert held.first_released({"db": down}, lambda *_: True) == next(allowed, None), down
