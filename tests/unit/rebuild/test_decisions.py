"""A rebuild recovers each decision that the records had, or says what it does without it."""

import pytest

from holdfast import releases
from holdfast.api.routes import status
from holdfast.core.conditions.plans import of_plans
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.lost_definition import UNCONFIRMED_DEFINITION_MESSAGE
from holdfast.rebuild.decisions import LOST
from holdfast_cli.observe import status as cli_status
from tests.releases.written_keys import DEFAULT, kept
from tests.sampling import sample
from tests.unit.core.world import ENDS
from tests.unit.rebuild.watched import SVC_YML, deployed, read, rebuilt

RECOVERED = {
    "framework": "from the master and from the labels of reservations",
    "multi": "from --multi",
    "definition": "from --rebuild-services",
    "target": "from svc.yml; an operator confirms it if the tasks have another one",
    "configs/": "from the labels of tasks",
    "deployed": "from the tasks that run",
    "given-up": "the tasks on unreachable agents, and those of moves",
    "keys/": "from their second place",
    "backups/": "from the repositories",
    "roles": "the instances are asked again",
    "update-order": "from the roles",
    "selected": "the services that are not deployed are selected again",
    "starts/": "each scheduler reports its start",
    "revisions/": "the history begins again with the target",
    "incidents/": "from the conditions",
}
HISTORY = {"journal/", "commands/", "backup-results/", "switchovers", "leaders", "notifications/"}
"""These hold no decision."""


def test_each_kind_of_record_has_one_entry():
    places = (place for place, _ in kept()[releases.FORMAT])
    stored = {place.split()[0] for place in places if not place.startswith(DEFAULT)}
    listed = [*RECOVERED, *HISTORY, *(kind for kinds in LOST for kind in kinds)]
    assert sorted(listed) == sorted(stored), "say in rebuild/decisions.py what a rebuild does"


@pytest.mark.parametrize("is_stopped", [False, True])
@pytest.mark.parametrize("wanted", sample(["serve old", "serve data", "serve new"]))
def test_no_server_starts_with_an_unconfirmed_definition(spec, tmp_path, is_stopped, wanted):
    world = deployed(spec)
    if is_stopped:
        world.stop("db-1")
    rebuilt(world, read(tmp_path, SVC_YML.replace("serve data", "serve old")))
    world.settle()
    assert world.order(CommandVerb.POD_RESTART, "db-0", force=True) == 409
    if not is_stopped:
        world.end("db-1-server")
    world.settle()
    assert world.names_launched() == []
    view = world.core.view(world.now)
    assert UNCONFIRMED_DEFINITION_MESSAGE in view.explanations["db-1"].reason
    assert any(UNCONFIRMED_DEFINITION_MESSAGE in each.text for each in of_plans(view, ()))

    world.start(read(tmp_path, SVC_YML.replace("serve data", wanted)))
    world.order(CommandVerb.PLAN_CONTINUE, "deploy")
    world.until(lambda: "db-1-server" in world.running())
    assert world.launch_of("db-1-server").command == wanted
    assert "db-1-format" not in world.names_launched()


def test_status_says_that_backups_are_paused(tmp_path):
    backup = "backups: {nightly: {pod: db, schedule: '0 3 * * *', to: archive, snapshot: stop}}\n"
    text = SVC_YML + backup
    world = deployed(read(tmp_path, text))
    rebuilt(world, read(tmp_path, text.replace("serve data", "serve old")))
    body = status._backup(world.settle().core.view(world.now), "backup-nightly")
    assert cli_status._backup(body, world.now).startswith("nightly: PAUSED;")


def test_a_scheduled_plan_waits_until_it_is_resumed(tmp_path):
    task = "      purge: {goal: FINISH, cmd: purge, cpus: 0.1, memory: 32}\n"
    phases = "{db: {pod: db, steps: [default: [[purge]]]}}"
    plan = f"  purge: {{schedule: '* * * * *', phases: {phases}}}\n"
    spec = read(tmp_path, SVC_YML.replace("plans:\n", f"{task}plans:\n{plan}"))
    world = deployed(spec)
    world.behaviour["purge"] = ENDS
    assert any("`holdfast plan resume purge`" in line for line in rebuilt(world, spec))
    assert world.settle(after=20.0).names_launched() == []
    world.order(CommandVerb.PLAN_CONTINUE, "purge")
    assert "db-0-purge" in world.settle(after=20.0).names_launched()
