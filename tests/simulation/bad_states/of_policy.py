"""The bad states of the operator's policy."""

from dataclasses import replace

import yaml

from holdfast.core import events as ev
from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.records.policy import PolicyInForce, PolicyText
from holdfast.service.policy.read import parse_policy
from tests.simulation.bad_states.state import Table

STATES = Table()


def in_force(stage, rules, **top):
    """The scheduler reads a policy whose default class has these rules."""
    text = yaml.safe_dump({"default-class": "personal", "classes": {"personal": rules}, **top})
    known = PolicyInForce(parse_policy(text)[0], PolicyText("policy.yml", text))
    stage.scheduler.post(ev.PolicyRead(known))
    stage.wait(2.0)
    return known


@STATES.row(ConditionCode.GUARDRAIL_BROKEN)
def the_regions_of_a_class_change(stage):
    stage.install()
    in_force(stage, {"regions": ["there"]})
    return lambda: in_force(stage, {"regions": ["here", "there"]})


@STATES.row(ConditionCode.DATA_CLASS_UNKNOWN)
def the_policy_lacks_the_class_of_the_service(stage):
    stage.install()
    known = in_force(stage, {})
    stage.scheduler.post(ev.PolicyRead(replace(known, site=replace(known.site, classes={}))))
    return lambda: in_force(stage, {})


@STATES.row(ConditionCode.POLICY_UNUSABLE)
def the_file_of_the_policy_gets_a_mistake(stage):
    stage.install()
    known, now = in_force(stage, {}), stage.scheduler.view.taken_at
    stage.scheduler.post(
        ev.PolicyRead(replace(known, file_problem="policy.yml:3: a typo", since=now))
    )
    return lambda: in_force(stage, {})
