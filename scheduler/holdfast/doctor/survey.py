"""Checks the master and the agents with the doctor's framework, and fills the report."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

from holdfast.core.effects import InspectAgent
from holdfast.doctor import permissions, rules
from holdfast.doctor.framework import Framework
from holdfast.doctor.report import AgentReport, Finding, Report, Result
from holdfast.engine.agent_inspector import inspect
from holdfast.mesos.access import Access
from holdfast.mesos.agent_api import AgentApi, NoAnswer
from holdfast.mesos.agents import AT_ONCE
from holdfast.mesos.inventory import NoInventory
from holdfast.mesos.machines import AgentState, Machine, ask_machines
from holdfast.mesos.parse import parse_version
from holdfast.mesos.sandbox import OutputWanted, read_output
from holdfast.mesos.versions import Component

CONNECT_SECONDS = 15.0


def survey(
    report: Report, framework: Framework, access: Access, agent_access: Access, seconds: float
) -> None:
    """Check as much as can be reached, and end the framework."""
    found, info = report.cluster, framework.info
    who = f"principal {info['principal']}, role {info['roles'][0]}"
    try:
        framework.subscribe(min(seconds, CONNECT_SECONDS))
        if (master := framework.master) is None:
            if refusal := framework.connection.error:
                text = (
                    f"the master refuses {who}: {refusal}. Check --principal and its secret or"
                    " service account, --user, and register_frameworks in the masters' --acls"
                )
                found["register_frameworks"] = Finding(Result.NO, text)
            else:
                found["master"] = Finding(Result.NO, framework.problem)
            return
        found["master"] = rules.of_master(master)
        found |= rules.of_version(parse_version(master.version), Component.MASTER)
        found["register_frameworks"] = Finding(Result.YES, who)
        machines = sorted(ask_machines(access, master.url), key=lambda each: each.free.hostname)
        active = {each.free.agent_id for each in machines if each.state is AgentState.ACTIVE}
        framework.visit(active, seconds)
    except NoInventory as problem:
        found["agents"] = Finding(Result.NO, f"{problem}. The principal must get GET_AGENTS")
        return
    finally:
        if framework.master and framework.is_lost:
            found["master"] = Finding(Result.UNKNOWN, framework.problem)
        framework.close()
    found |= {acl: permissions.of_trial(framework.trials.get(acl)) for acl in permissions.ACLS}
    if not machines:
        found["agents"] = Finding(Result.NO, "the master has no agents. Start some")
    elif not framework.interrupted:
        found["zones"] = rules.of_zones(machines)
        scheme = master.url.partition(":")[0]  # offers have http even if agents use TLS
        with ThreadPoolExecutor(AT_ONCE) as pool:
            report.agents += pool.map(partial(_agent, framework, agent_access, scheme), machines)


def _agent(framework: Framework, access: Access, scheme: str, machine: Machine) -> AgentReport:
    id_, host = machine.free.agent_id, machine.free.hostname
    report = partial(AgentReport, id_, host, machine.free.zone)
    if id_ not in framework.launched:
        return report(rules.without_facts(rules.not_offered(machine.state)), None)
    url = f"{scheme}:{framework.launched[id_].agent_url.partition(':')[2]}"
    if facts := framework.probes.facts.get(id_):
        checks = rules.of_agent(facts, inspect(access, InspectAgent(id_, url)))
        return report(checks, facts._asdict())
    wanted = OutputWanted(id_, framework.id, id_, task="", stream="stderr", last=id_)
    try:
        with access.session(url) as session:
            output = read_output(lambda _: AgentApi(session, url).call, wanted).text, ""
    except NoAnswer as problem:
        output = "", str(problem)
    failure = rules.of_failure(framework.ended.get(id_), *output)
    return report(rules.without_facts(failure), None)
