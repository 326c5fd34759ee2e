"""A service with backups, whose tasks end with the messages that an executor sends."""

from holdfast.agent.backup.rules.work import Mode
from holdfast.core.launch.backup import work_of
from holdfast.core.records.plan import PlanStatus
from holdfast.mesos.messages import TaskState
from holdfast.notify.alerts import Level
from tests.unit.core.world import World
from tests.unit.notify.told import alerts
from tests.unit.service.definitions import model

PLAN, VERIFY = "backup-nightly", "verify-nightly"
DAY = 86400.0


def service(keys="", count=2, method="command: dump, restore: load"):
    return f"""\
name: db
pods:
  db:
    count: {count}
    min-ready-secs: 0
    volume: {{path: data, type: ROOT, size: 100}}
    tasks: {{server: {{goal: RUNNING, cmd: serve, cpus: 0.1, memory: 32}}}}
backups:
  nightly: {{pod: db, to: archive, {method}, {keys}}}
"""


def end_with(world, task, code, words):
    end_as(
        world,
        task,
        TaskState.FAILED if code else TaskState.FINISHED,
        f"exit code {int(code)}: {words}",
    )


def end_as(world, task, state, message):
    agent, running = world._find(task)
    task_id = running.info["task_id"]["value"]
    del agent.tasks[task_id]
    world._status(agent, task_id, state, message=message)


def deployed(svc_yml):
    """Return the service at midnight. The tasks of its backups run until the test ends them."""
    world = World(model(svc_yml), agents=3)
    world.now += DAY - world.now % DAY
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle(1).forget()
    return world


def task(index):
    return f"db-{index}-{PLAN}"


def started(world, index):
    """Wait for the task of the instance, and return its work."""
    world.until(lambda: task(index) in world.running(), 40)
    return work_of(world.launch_of(task(index)).command)


def succeed(world, index, id_="1a2b3c4d"):
    work = started(world, index)
    made = work.mode is Mode.BACK_UP
    end_with(world, task(index), 0, f"backup {id_} of db-{index}: 5 bytes" if made else "done")
    return work


def fail(world, index, trouble, words="it broke"):
    started(world, index)
    end_with(world, task(index), trouble, words)


def result(world, index, number=None, plan=PLAN):
    ledger = world.core.ledger
    run = ledger.runs[plan].run(number) if number else ledger.runs[plan].latest
    return run.result(ledger.results.get((plan, f"db-{index}")))


def notes(world):
    return " | ".join(world.core.view(world.now).operator_notes)


def failures(world):
    """Return what notifications are sent for."""
    found = alerts(world.scheduler.view(world.now))
    return sorted(f"{s.name} {s.owner}".strip() for s in found if found[s] >= Level.FAILURE)
