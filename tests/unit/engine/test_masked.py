"""The scheduler masks what executors of an earlier release and disruption checks say."""

from types import SimpleNamespace

from holdfast.core import events as ev
from holdfast.core.tasks.cause import describe_status
from holdfast.engine import masked
from holdfast.engine.loop import Engine
from holdfast.mesos.messages import TaskState, TaskStatus
from holdfast.secrets.delivery import Delivery
from holdfast.secrets.store import SecretStore
from holdfast.service.hosted import Hosted
from holdfast.service.load import loads
from holdfast.service.recipe import Recipe, pack
from holdfast.service.redact import SecretVariables
from holdfast.state.memory import MemoryStore
from tests.made_up_master import MadeUpMaster
from tests.unit.test_engine_orders import Noting

SERVICE = loads(
    """\
name: db
pods:
  node:
    count: 1
    secrets: {p: {secret: password, env-key: P}}
    tasks: {server: {goal: RUNNING, cmd: run, cpus: 1, memory: 64, env: {TOKEN: MARK-plain}}}
""",
    source="svc.yml",
    read_template=str,
    environment={},
)


def failed(message):
    return TaskStatus("task", TaskState.FAILED, message=message, source="SOURCE_EXECUTOR")


def test_the_core_gets_no_secret_of_a_task_that_a_former_scheduler_launched(tmp_path):
    (tmp_path / "password").write_text("MARK-value\n")
    core = Noting()
    delivery = Delivery(SecretStore(tmp_path, {}), None)
    engine = Engine(
        core, MemoryStore(), MadeUpMaster(), lambda: "order", lambda _: None, delivery=delivery
    )
    engine.view = SimpleNamespace(
        services={"db": SimpleNamespace(configs={"1": SERVICE})}, definitions_token=object()
    )
    said = "wrong: MARK-value"
    engine.cycle([ev.StatusReceived(failed(said)), ev.DisruptionAnswered("q", "db", False, said)])
    status, answer = core.told
    assert status.status.message == answer.reason == "wrong: (not shown)"


def test_a_cause_has_no_login_and_no_variable_that_looks_like_a_secret():
    told = describe_status(failed("MARK-plain for pg://app:other@db"), SERVICE.pods[0])
    assert told == "(not shown) for pg://(not shown)@db"


def test_a_message_of_mesos_has_no_signature_of_a_url():
    status = TaskStatus("task", TaskState.FAILED, message="no 'http://h/x?sig=abc'")
    told = masked.without_secrets(ev.StatusReceived(status), str)
    assert told.status.message == "no 'http://h/x?sig=(not shown)'"


def test_the_variables_of_each_version_of_a_service_are_known(monkeypatch):
    monkeypatch.setattr(masked, "rendered", SecretVariables())
    secrets = masked.DefinitionSecrets()
    for value in ("former", "latest"):
        secrets.update(SimpleNamespace(hosted={"db": Hosted("db", "", {"TOKEN": value}, {})}))
    assert sorted(masked.rendered.spans("former latest")) == [(0, 6), (7, 13)]


def test_the_variables_of_an_update_of_a_single_service_are_known(monkeypatch):
    monkeypatch.setattr(masked, "rendered", SecretVariables())
    revision = SimpleNamespace(recipe=pack(Recipe(SERVICE, "name: db", {"TOKEN": "latest"})))
    services = {"db": SimpleNamespace(revisions=(revision,))}
    masked.DefinitionSecrets().update(SimpleNamespace(hosted={}, services=services))
    assert list(masked.rendered.spans("latest")) == [(0, 6)]
