"""Operates two schedulers as a user would, and collects what they answer and give their tasks.

Each look waits for a state that lasts, so the facts do not depend on the speed of the machine.
"""

import json
import re
import shlex
import shutil

from click.testing import CliRunner
from prometheus_client.parser import text_string_to_metric_families

from tests.surface.declared import program
from tests.surface.facts import keys_of, leaves, with_value
from tests.surface.openapi import route_facts
from tests.surface.scheduler import DEFINITIONS

PATHS = """
plan plans plans/deploy plans/recovery plans/work pod pod/status pod/node-0/status pod/node-0/info
pod/probe-0/info pod/late-0/status ?instances explain explain/late-0 failures recover health
endpoints endpoints/client endpoints/seeds seeds volumes certificates maintenance uninstall
configurations configurations/target configurations/targetId ?definitions/target debug/plans
debug/reservations debug/taskStatuses state/frameworkId state/properties/suppressed state/zone/tasks
?version
""".split()  # noqa: SIM905
READS = """
health; plan list; plan show deploy; plan status recovery; update status; pod list; pod status;
pod status node-0; pod status late-0; pod status nobody-0; pod info node-0; explain; explain late-0;
endpoints; endpoints client; endpoints client.conf; volumes list; orphans --all; certificates show;
maintenance show; maintenance check host-2; maintenance plan host-2 host-3; events; decisions;
describe; debug config list; debug config target; debug config target_id; debug state framework_id;
debug state properties; debug state property suppressed; recover; ?version
"""
READS_OF_MANY = "service list; health; maintenance show; orphans --all; ?pod status"
"""A `?` marks what some release does not have: its failure is no fact."""

USAGE = 2
_BY_CHANCE = re.compile(
    r"declines|revives.throttles|calls.failed|unreserve|task_status.task_(?!running|killed)"
)
"""Counters that may be missing, depending on the order of events."""


class User:
    """Gives commands to one scheduler, and collects the facts."""

    def __init__(self, scheduler, kind, facts):
        self.scheduler, self.kind, self.facts = scheduler, kind, facts
        self.situation = ""
        self.names = {}
        """The values of `{name}` in commands."""
        self.env_file = scheduler.folder / "variables.env"
        self.env_file.write_text("".join(f"{k}={v}\n" for k, v in scheduler.variables.items()))

    def holdfast(self, line, typed=""):
        """Run a command; a traceback is raised. Return its result if it succeeds, else None."""
        is_optional, line = line.startswith("?"), line.removeprefix("?")
        names = {"env": self.env_file, "definitions": DEFINITIONS, **self.names}
        arguments = ["--url", self.scheduler.url, *(w.format(**names) for w in shlex.split(line))]
        result = CliRunner().invoke(program("holdfast"), arguments, typed, catch_exceptions=False)
        if result.exit_code != USAGE and not (is_optional and result.exit_code):
            self.facts.add(with_value(f"exit {self.situation}: holdfast {line}", result.exit_code))
        if "--json" in arguments and result.stdout:
            subject = f"json holdfast {line.replace(' --json', '')}:"
            whole = "--watch" not in arguments
            for document in [result.stdout] if whole else result.stdout.splitlines()[-1:]:
                self.facts.update(keys_of(subject, json.loads(document)))
        return result if result.exit_code == 0 else None

    def ask(self, method, path):
        """Send a request as a program does that is not Holdfast's."""
        is_optional, path = "?" in path, path.replace("?", "")
        answer = self.scheduler.ask(method, path)
        if is_optional and not answer.ok:
            return answer
        request = f"{self.kind} {method} {path}"
        self.facts.add(with_value(f"status {self.situation}: {request}", answer.status_code))
        if answer.headers["content-type"] == "application/json" and answer.status_code != 404:
            self.facts.update(keys_of(f"answer {request}:", answer.json()))
        return answer

    def read_all(self, commands, paths=(), tables=True):
        for line in commands.split(";"):
            line = line.strip()
            self.holdfast(f"{line} --json")
            if tables:
                self.holdfast(line, typed="n\n" * 5)
        for path in paths:
            self.ask("GET", f"/v1/{path}")

    def relaunch(self, task, order, recovers=True):
        """Call `order`. If that is accepted, wait until the task runs anew."""
        scheduler = self.scheduler
        before = scheduler.mesos.running()[task]
        if order():
            scheduler.wait_until(
                f"{task} runs anew", lambda: scheduler.mesos.running().get(task, before) != before
            )
            if recovers:
                scheduler.wait_for_plan("recovery")

    def wait_until_deployed(self, below="/v1"):
        """Wait for the deploy plan, and until the scheduler wants no more offers."""
        scheduler = self.scheduler
        scheduler.wait_for_plan("deploy", below=below)
        scheduler.wait_until(
            "offers are suppressed",
            lambda: scheduler.ask("GET", "/v1/metrics").json()["counters"]["suppresses"]["count"],
        )

    def read_api(self):
        self.ask("GET", "/")
        self.facts.update(route_facts(self.kind, self.scheduler.ask("GET", "/openapi.json").json()))

    def read_metrics(self):
        codahale = self.scheduler.ask("GET", "/v1/metrics").json()
        found = set(keys_of(f"metric {self.kind} codahale", codahale))
        text = self.scheduler.ask("GET", "/v1/metrics/prometheus").text
        for family in text_string_to_metric_families(text):
            for sample in family.samples:
                metric = f"metric {self.kind} {family.type} {sample.name}"
                found.add(with_value(f"{metric} labels", sorted(sample.labels)))
                for label in sample.labels.keys() & {"state", "cause"}:
                    found.add(f"{metric} {label} {sample.labels[label]}")
        self.facts.update(line for line in found if not _BY_CHANCE.search(line))


def one_service(scheduler):
    """Return the facts of a scheduler that was started with service/svc.yml."""
    user = User(scheduler, "single", set())
    for step in (_deploying, _running, _commands, _what_tasks_get, _agents_lost, _uninstall):
        step(user)
    return user.facts


def _deploying(user):
    user.situation = "one instance has no agent"
    user.scheduler.wait_for_plan("deploy", {"probe", "node"})
    user.scheduler.wait_until(
        "late-0 was refused a place",
        lambda: user.scheduler.ask("GET", "/v1/explain/late-0").json()["agents"].get("host-4"),
    )
    user.holdfast("health --json")  # first: after 30 s late-0 is stalled, and that exits with 6
    user.read_api()
    user.read_all(READS, PATHS, tables=False)
    user.holdfast("explain")
    user.holdfast("plan show deploy --watch --timeout 0.01")
    for order in ("plan pause deploy", "update resume", "update pause", "plan resume deploy"):
        user.holdfast(f"{order} --json")
    user.scheduler.mesos.add_agents(5, 6, 7)
    user.wait_until_deployed()


def _running(user):
    user.situation = "running"
    user.holdfast("health")
    user.ask("GET", "/v1/health")
    user.names["id"] = user.scheduler.ask("GET", "/v1/configurations/targetId").json()[0]
    for line in (
        "debug config show {id} --json",
        "plan show deploy --watch --json",
        "plan preview {definitions}/svc.yml --env-file {env} --json",
        "validate {definitions}/svc.yml --env-file {env} --json",
        "validate {definitions}/text.mustache --json",
        "update start",
        "plan resume deploy",
        "pod resume node-0",
        "pod replace node-0",
        "pod status --json --full",
        "debug config target --json --full",
        "debug state refresh_cache --json",
        "volumes destroy nothing --yes-destroy nothing",
        "backup list --json",
        "access token",
    ):
        user.holdfast(line, typed="\n")
    user.ask("POST", "/v1/pod/node-0/resume")


def _commands(user):
    for task, line in (
        ("node-0-server", "pod restart node-0 --json"),
        ("node-0-server", "pod replace node-0 --yes --json"),
        ("probe-0-server", "pod replace probe-0 --yes"),
    ):
        user.relaunch(task, lambda line=line: user.holdfast(line))
    user.relaunch("node-1-server", lambda: user.ask("POST", "/v1/pod/node-1/restart").ok)
    user.holdfast("pod restart late-0 --watch --timeout 100")
    user.relaunch("late-0-server", lambda: user.holdfast("pod pause late-0 --json"), recovers=False)
    user.relaunch("late-0-server", lambda: user.holdfast("pod resume late-0 --json"))
    for line in ("maintenance start host-9", "maintenance end host-9"):
        user.holdfast(f"{line} --json")


def _what_tasks_get(user):
    first, replaced = user.scheduler.mesos.sandboxes
    seen = {
        "task": first / "seen-by-task",
        "readiness check": first / "seen-by-check",
        "hook create": first / "seen-by-create-hook",
        "hook replace": replaced / "seen-by-replace-hook",
        "task of a replacement": replaced / "seen-by-task",
        "disruption check": user.scheduler.folder / "seen-by-disruption-check",
    }
    user.scheduler.wait_until("the probe has run", lambda: all(f.exists() for f in seen.values()))
    for who, file in seen.items():
        names = set(re.findall(r"(?m)^(\w+)=", file.read_text())) - {"PWD", "OLDPWD", "SHLVL", "_"}
        assert names, f"{file} has no variables"
        user.facts.update(f"environment of {who}: {name}" for name in names)
    question = json.loads((user.scheduler.folder / "question").read_text())
    user.facts.update(keys_of("environment of disruption check: input", question))
    for file in replaced.rglob("*"):
        path = file.relative_to(replaced)
        if file.is_file() and not file.name.startswith((".", "seen-by-")):
            user.facts.add(f"sandbox {path}")
    user.facts.add(with_value("sandbox etc/main.conf", (replaced / "etc/main.conf").read_text()))


def _agents_lost(user):
    scheduler, mesos = user.scheduler, user.scheduler.mesos
    user.situation = "two agents lost"
    running = mesos.running()
    for name in ("node-0-server", "node-1-server"):
        mesos.lose(running[name][1])
    scheduler.wait_until(
        "two replacements are proposed",
        lambda: len(scheduler.ask("GET", "/v1/recover").json()["actions"]) == 2,
    )
    user.read_all(READS, PATHS)
    user.holdfast("recover --yes")
    user.holdfast("recover --yes --yes-without-quorum other")
    user.holdfast("recover --yes --yes-without-quorum db --json")
    calls = len(mesos.calls)
    mesos.end_subscription()
    scheduler.wait_until(
        "the scheduler has asked about its tasks",
        lambda: any(call.get("reconcile", {}).get("tasks") for call in mesos.calls[calls:]),
    )
    scheduler.ask("PUT", "/v1/state/refresh")  # returns after the next step
    user.read_metrics()


def _uninstall(user):
    user.holdfast("uninstall", typed="other\n")
    user.holdfast("uninstall --yes-uninstall db --json")


def add_service(scheduler):
    """Add a service to a scheduler that was started with --multi, and return its user."""
    user = User(scheduler, "multi", set())
    user.situation = "many services"
    scheduler.wait_until("it is subscribed", lambda: scheduler.ask("GET", "/v1/health").ok)
    user.read_api()
    user.names["small"] = shutil.copy(DEFINITIONS / "small.yml", scheduler.folder)
    user.holdfast("service update {small} --env-file {env}")
    assert user.holdfast("service add {small} --env-file {env} --json")
    user.holdfast("service add {small} --env-file {env}")
    return user


def many_services(user):
    """Return the facts of the scheduler of `add_service`."""
    user.wait_until_deployed("/v1/service/small")
    user.read_all(READS_OF_MANY, ("multi", "multi/small", "health", "service/small/pod"))
    _defaults(user)
    user.read_metrics()
    user.holdfast("service update {small} --env-file {env} --json")
    user.holdfast("service remove small", typed="other\n")
    user.holdfast("service remove small --yes-uninstall small --json")
    return user.facts


def _defaults(user):
    """Collect the values that a definition gets for the keys that it leaves out."""
    for path in ("definitions", "configurations"):  # 0.1.0 has only the second
        answer = user.scheduler.ask("GET", f"/v1/service/small/{path}/target")
        if answer.ok:
            break
    for path, value in leaves(answer.json()):
        if isinstance(value, str | int | float) and path != ".zookeeper":
            user.facts.add(with_value(f"default svc.yml {path}", value))
