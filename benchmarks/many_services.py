"""Many services in one framework: add them all, lose a zone, restart."""

import time

from benchmarks.report import Report, Row, shown
from benchmarks.rig import Failed
from benchmarks.scale import MOST_MB
from benchmarks.scale.life import TASKS, Phase, lose_zone, measured, replace_leader, svc_yml
from benchmarks.scale.stage import Scheduler, Stage, stage

TINY = {"services": 2, "agents": 6}
_FRAMEWORK = ("--multi", "bench")
_FIRST = "/v1/service/service-0"


def report(services: int = 500, agents: int = 10_000) -> Report:
    """The services have as many instances together as there are agents. Raises Failed."""
    each = agents // services
    count = each * services
    with stage(agents) as here:
        with here.scheduler(*_FRAMEWORK) as scheduler:
            here.until(lambda tally: tally.subscribed, "it subscribed", scheduler)
            with measured(Phase("deploy", count), scheduler, _FIRST) as deploy:
                began = time.monotonic()
                for number in range(services):
                    _add(here, scheduler, f"service-{number}", each)
                tally = here.until(lambda t: t.started >= count * TASKS, "all run", scheduler)
                deploy.seconds = tally.last_start - began
            if tally.created != count:
                raise Failed(f"{count} instances have {tally.created} volumes")
            phases = [deploy, *lose_zone(here, scheduler, _FIRST)]
        with (
            here.scheduler(*_FRAMEWORK) as scheduler,
            measured(Phase("restart", count), scheduler, _FIRST) as restart,
        ):
            replace_leader(here, None, scheduler, restart)
    memory = max(phase.megabytes for phase in (*phases, restart))
    name = f"The scheduler's memory with {services} services on {agents:,} agents"
    note = f"it deploys {shown(deploy.rate)} instances a second"
    row = Row(name, memory, "MB", MOST_MB, headline=True, note=note)
    return Report(f"{each} instances in each service, {TASKS} tasks each", [row])


def _add(here: Stage, scheduler: Scheduler, name: str, count: int) -> None:
    body = {"yaml": svc_yml(name, count)}
    answer = here.session.post(f"{scheduler.url}/v1/multi/{name}", json=body, timeout=60)
    if not answer.ok:
        raise Failed(f"{name} was refused: {answer.text}")
