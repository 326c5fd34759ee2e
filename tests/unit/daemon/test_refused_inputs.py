"""A scheduler with invalid input finds its stored definition, and changes nothing."""

import pytest

from holdfast.core.conditions.codes import ConditionCode
from holdfast.core.conditions.scheduler import of_scheduler
from holdfast.core.conditions.vitals import Vitals
from holdfast.core.framework.config import framework_of
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.refused_inputs import RefusedInputs, readable_variables, stored_definition
from holdfast.daemon.settings import BadSettings, read_settings
from holdfast.daemon.start_runtimes import require_runtimes_of
from holdfast.engine.exit import Fatal
from holdfast.service.identity import Identity, identity_in
from tests.unit.cli.test_cli_settings import (  # noqa: F401
    OURS,
    SVC_YML,
    THEIRS,
    served,
    single,
    start_of,
)
from tests.unit.daemon.refused_start import started

HEAD = "settings:\n  N: {default: db}\nname: {{N}}\nscheduler:\n  zookeeper: '{{ZK}}'\n"


def stand_in(schedulers):
    service = stored_definition(schedulers.store.load().get, "db", OURS, is_sure=False)
    schedulers.own.clear()
    schedulers.begin(framework_of(service), SchedulerStart(OURS, service, stands_in=True))


@pytest.mark.parametrize(
    ("rest", "is_sure"),
    [("pods: banana", True), ("pods: [a\n  b: }", False), ("pods: {{#OPEN}}", False)],
)
def test_the_name_is_found_in_an_invalid_file(rest, is_sure):
    assert identity_in(HEAD + rest, {"ZK": "127.0.0.1:1"}) == Identity("db", "127.0.0.1:1", is_sure)


def test_a_doubtful_name_counts_only_for_a_former_leader(single):  # noqa: F811
    peek = single.store.load().get
    assert stored_definition(peek, "db", THEIRS, is_sure=False) is None
    assert stored_definition(peek, "db", THEIRS, is_sure=True).name == "db"
    assert stored_definition(peek, "other", OURS, is_sure=True) is None


def test_a_refused_start_is_not_recorded(single):  # noqa: F811
    """Else the corrected file would count as changed, and undo an update."""
    single.run("update start -o MEM=64")
    starts = {path: data for path, data in single.store.load().items() if "starts/" in path}
    stand_in(single)
    assert starts.items() <= single.store.load().items()
    single.lead(COUNT="2")
    assert single.runs == (2, 64)


def test_settings_can_be_read_and_changed_meanwhile(single):  # noqa: F811
    stand_in(single)
    assert single.listed()["COUNT"]["value"] == "2"
    single.run("update start -o MEM=64")
    assert single.runs == (2, 64)


def test_the_condition_has_the_reason_without_a_login():
    refused = RefusedInputs()
    refused.add("svc.yml is invalid:\n  uris: http://ann:hunter2@files/a")
    (found,) = of_scheduler((), True, Vitals(now=0.0, refused_inputs=refused.failing()))
    assert found.code is ConditionCode.DEFINITION_REFUSED
    assert ("svc.yml is invalid: uris" in found.text, "hunter2" in found.text) == (True, False)


def test_no_default_replaces_a_variable_where_that_does_harm():
    with pytest.raises(BadSettings) as raised:
        read_settings({"SERVICE_REMOVAL_TIMEOUT_S": "never", "ENABLE_BACKOFF": "ture"})
    assert raised.value.usable == read_settings({})
    with pytest.raises(BadSettings) as raised:
        read_settings({"SERVICE_TLD": "a b"})
    assert raised.value.usable is None


@pytest.mark.parametrize(
    ("line", "variables"), [("COUNT 5", {"A": "1"}), ("FRAMEWORK_ZOOKEEPER: a:1", None)]
)
def test_an_invalid_line_is_left_out_unless_it_is_essential(tmp_path, line, variables):
    (tmp_path / "service.env").write_text(f"{line}\nA=1\n")
    assert readable_variables(tmp_path / "service.env") == variables


def test_a_missing_runtime_refuses_only_an_installation_or_an_update(single):  # noqa: F811
    text = SVC_YML.replace("    tasks:", "    runtimes: [db-2.0]\n    tasks:")
    peek, variables = single.store.load().get, {"OWNER": "ann"}
    require_runtimes_of(start_of(OURS, variables, text), peek, ["db-2.0"])
    require_runtimes_of(start_of(THEIRS, variables, text), peek, ["db-1.0"])
    for scheduler, is_new in ((OURS, False), (THEIRS, True)):
        with pytest.raises(Fatal, match=r"has only db-1\.0"):
            require_runtimes_of(start_of(scheduler, variables, text), peek, ["db-1.0"], is_new)


def test_without_zookeeper_the_error_ends_the_scheduler(tmp_path, monkeypatch):
    monkeypatch.setattr("holdfast.daemon.refused_inputs.CONNECT_SECONDS", 0.0)
    (tmp_path / "svc.yml").write_text(SVC_YML)
    done = started(tmp_path, "svc.yml", "--zookeeper=127.0.0.1:1", "--master=127.0.0.1:1")
    assert done.exit_code == 1
    assert "settings.OWNER: is required" in done.stderr
    assert "No stored definition can be used instead" in done.stderr
