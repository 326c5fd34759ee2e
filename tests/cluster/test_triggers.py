"""Plans that start by themselves, on a real cluster."""

import hashlib

import pytest

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import Scheduler, holdfast, wait_until

SERVICE = """
name: demo
scheduler:
  zookeeper: '{{{FRAMEWORK_ZOOKEEPER}}}'
pods:
  db:
    count: {{COUNT}}
    volume: {path: data, type: ROOT, size: 16}
    resource-sets:
      tools: {cpus: 0.1, memory: 32}
    tasks:
      server: {goal: RUNNING, cmd: exec sleep 100000, cpus: 0.1, memory: 32}
      repair: {goal: FINISH, cmd: echo done >> data/repair, resource-set: tools}
      cleanup: {goal: FINISH, cmd: echo done >> data/cleanup, resource-set: tools}
      users:
        goal: FINISH
        cmd: echo "$(cat users.txt) $PASSWORD" >> data/users
        resource-set: tools
        configs:
          users: {template: users.txt, dest: users.txt}
        secrets:
          password: {secret: password, env-key: PASSWORD}
plans:
  deploy:
    phases:
      db: {pod: db, steps: [default: [[server]]]}
  repair:
    schedule: '{{SCHEDULE}}'
    phases:
      db: {pod: db, steps: [0: [[repair]], default: []]}
  cleanup:
    after-growth: [db]
    phases:
      db: {pod: db, strategy: parallel, steps: [default: [[cleanup]]]}
  users:
    after-change: [users]
    phases:
      db: {pod: db, steps: [0: [[users]], default: []]}
"""


@pytest.mark.slow
def test_plans_run_after_changes_after_growth_and_on_a_schedule(cluster_factory, tmp_path):
    cluster = cluster_factory(ClusterSpec(agents=1, zones=("a",)))
    svc_yml, users, secret = (tmp_path / each for each in ("svc.yml", "users.txt", "password"))
    svc_yml.write_text(SERVICE)
    users.write_text("ann")
    secret.write_text("first-value")
    settings = {"COUNT": "1", "SCHEDULE": "@yearly"}
    options = ["--secrets-dir", str(tmp_path)]

    def lines(name, pod="db-0"):
        (volume,) = (each["id"] for each in service.get("volumes") if each["pod"] == pod)
        file = cluster.agents[0].work_dir / "volumes/roles/demo-role" / volume / name
        return file.read_text().splitlines() if file.is_file() else []

    def triggers_of(plan):
        return service.get(f"plans/{plan}")["triggers"]

    def complete(plan, number=1):
        def is_so():
            triggers = triggers_of(plan)
            run = triggers["latest_run"]
            return run and run["number"] >= number and triggers["last_complete"] == run["began"]

        wait_until(f"run {number} of {plan} is complete", is_so)

    with Scheduler(cluster, svc_yml, tmp_path, environment=settings, options=options) as service:
        service.start().wait_well()
        server = service.task_ids()["db-0-server"]
        complete("users")
        secret.write_text("second-value")
        wait_until("it is noticed", lambda: triggers_of("users")["due"] or lines("users")[1:])
        holdfast(service.url, "plan", "show", "users", "--watch")
        assert lines("users") == ["ann first-value", "ann second-value"]
        assert lines("cleanup") == lines("repair") == []

        service.kill()
        secret.write_text("third-value")
        users.write_text("ann bob")
        service.set_environment(COUNT="2", SCHEDULE="*/5 * * * * *")
        service.start().wait_well()
        for plan, number in (("users", 3), ("cleanup", 1), ("repair", 1)):
            complete(plan, number)
        assert "does not start by itself" in holdfast(service.url, "plan", "pause", "repair")
        assert lines("users")[2:] == ["ann bob third-value"]
        assert lines("cleanup") == lines("cleanup", "db-1") == ["done"]
        assert lines("repair")
        assert service.task_ids()["db-0-server"] == server
        status = holdfast(service.url, "status", fails=True)
        assert "plan-suspended" in status
        assert "users: last complete run began" in status
        shown = service.log + status + str(service.get("plans/users"))
        assert "third-value" not in shown
        assert hashlib.sha256(b"third-value").hexdigest()[:12] not in shown
