"""`holdfast compliance` on a real cluster: the evidence comes from agents and a repository."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
from contextlib import suppress

import pytest
import requests

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.small_service import small_service

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic"),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can make disks that encrypt"),
]

POLICY = """
classes:
  personal:
    regions: [eu]
    encryption-at-rest: required
    repositories: [archive]
    min-copies: 2
    min-zones: 2
    max-backup-age: 26h
waivers:
  - {rule: non-root-user, service: "*", reason: needs root, until: 2999-01-01}
"""
CHECKED = {"readiness-check": {"cmd": "true", "interval": 1, "delay": 0, "timeout": 5}}
BACKUP = {"pod": "db", "to": "archive", "schedule": "17 2 * * *", "command": "echo 1"}
CUSTOMERS = small_service(
    *("customers", "db", 2, CHECKED),
    of_service={"data-class": "personal", "backups": {"nightly": {**BACKUP, "restore": "cat"}}},
    volume={"path": "data", "type": "ROOT", "size": 16, "encryption": True},
)


def judged(url):
    """Return the exit code, and the report."""
    command = [sys.executable, "-m", "holdfast_cli.main", "--url", url, "compliance", "--json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    return done.returncode, json.loads(done.stdout)


def open_rules(report):
    rules = ((each["name"], rule) for each in report["services"] for rule in each["rules"])
    return {(n, r["id"], r["status"]) for n, r in rules if r["status"] in ("fail", "unknown")}


def test_the_report_follows_the_evidence_and_the_policy(tmp_path):
    files = {
        "archive.env": "RESTIC_PASSWORD=a-password\n",
        "repositories.yml": f"repositories: {{archive: {{url: {tmp_path}/archive,"
        " env-file: archive.env, services: [customers]}}\n",
        "policy.yml": POLICY,
        "state-key": os.urandom(32).hex(),
        "customers.yml": CUSTOMERS,
        "web.yml": small_service("web"),
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    options = ("--policy", f"{tmp_path}/policy.yml", "--state-key-file", f"{tmp_path}/state-key")
    options += ("--backup-repositories", f"{tmp_path}/repositories.yml")
    spec = ClusterSpec(agents=2, region="eu", agent_disk_mb=300)
    with (
        running(tmp_path / "cluster", spec, keep_logs=True) as cluster,
        Scheduler(cluster, None, tmp_path, multi="shop", options=options).start() as scheduler,
    ):

        def leads():
            with suppress(requests.ConnectionError):
                return "verdict" in scheduler.get("compliance")

        def wait_for(*expected):
            def only_these():
                report = scheduler.get("compliance")
                return report.get("services") and open_rules(report) == set(expected)

            wait_until(f"only {expected} are open", only_these)

        wait_until("it leads", leads)
        customers = f"{scheduler.url}/v1/service/customers"
        holdfast(scheduler.url, "service", "add", f"{tmp_path}/customers.yml")
        wait_for(("customers", "max-backup-age", "unknown"))
        assert judged(customers)[0] == 13

        holdfast(customers, "backup", "now", "--watch")
        wait_for()
        holdfast(scheduler.url, "service", "add", f"{tmp_path}/web.yml")
        unchecked = ("web", "health-check", "fail")
        wait_for(unchecked)
        assert judged(scheduler.url)[0] == 12
        code, report = judged(customers)
        assert (code, report["policy_sha256"]) == (0, hashlib.sha256(POLICY.encode()).hexdigest())
        rules = {rule["id"]: rule for rule in report["services"][0]["rules"]}
        for id_ in ("regions", "encryption-at-rest", "max-backup-age"):
            passed = (each for each in rules[id_]["findings"] if each["status"] == "pass")
            assert [name for each in passed for name in each["subjects"]] == ["db-0", "db-1"]

        (tmp_path / "policy.yml").write_text(POLICY.replace("[eu]", "[ch]"))
        outside = ("customers", "regions", "fail")
        wait_for(unchecked, outside)
        scheduler.end()
        (tmp_path / "policy.yml").write_text("classes: [")
        scheduler.start()
        wait_until("it leads again", leads)
        wait_for(unchecked, outside, *((n, "valid-policy", "fail") for n in ("customers", "web")))
        assert "the previous policy stays in force" in holdfast(customers, "compliance", fails=True)
