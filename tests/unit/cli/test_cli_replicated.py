"""What commands show of replicated volumes, and what they ask before they send an order."""

import json
from dataclasses import replace

import pytest
import requests
from click.testing import CliRunner
from fastapi import FastAPI

from holdfast.agent.ceph.rules.state import ImageState
from holdfast.api.answers import as_json
from holdfast.core import operator_commands as od
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.pods import Retired
from holdfast.core.records.uninstall import ForgottenReservation, Uninstalling
from holdfast.core.recovery.decision import RecoveryChoice
from holdfast.service.model import Constraint, Operator
from holdfast_cli.errors import Trouble
from holdfast_cli.main import main
from holdfast_executor.contract.volume_use import VolumeUse
from tests.unit.api import replicated_pictures as made
from tests.unit.api.agents import ListedAgents
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import all_well, answered, framework
from tests.unit.api.serving import multi_app, serving, single_app
from tests.unit.cli.test_cli_moves import inventory
from tests.unit.core.moves.test_rebalance import listed

WELL = made.with_unused(made.healthy())


@pytest.fixture(autouse=True)
def replicated(source):
    source.view = WELL


def rows(result):
    assert result.exit_code == 0, result.output
    return {
        line.split()[0]: " ".join(line.split()[1:]) for line in result.output.splitlines() if line
    }


def test_the_list_has_every_state_with_holder_copies_and_health(run, source):
    view = made.with_pool(WELL, degraded=4, fewest_copies=2, zones={"a": 1.0, "b": 0.5})
    view = made.with_image(view, "vol1", ImageState(None, None))
    source.view = made.with_volume(view, made.volume(2, created=False))
    found = rows(run("volumes", "list"))
    copies = "2 of 3 a, b (50%) degraded"
    assert found["vol0"] == f"in-use etcd-0 data fast 1000 MB 200 MB (21%) host-1 {copies}"
    assert found["vol1"].startswith("missing etcd-1 data fast 1000 MB - - - - - volume vol1")
    assert found["vol2"].startswith("creating etcd-2")
    assert found["old"].startswith(f"retired etcd-0 data fast 1000 MB - - {copies} replaced")
    assert "from another installation with this name. It may be the LAST COPY" in found["theirs"]


def test_a_storage_that_does_not_answer_shows_no_former_health(run, source, url):
    source.view = made.away(WELL)
    assert rows(run("volumes", "list"))["vol0"].endswith("200 MB (21%) - ? - unavailable")
    assert "Storage:     fast: unavailable\n" in run("status").output
    metrics = requests.get(f"{url}/v1/metrics/prometheus", timeout=30).text
    assert 'health="unavailable",service="/team/etcd.prod",storage="fast"} 1.0' in metrics
    assert "storage_copies" not in metrics
    assert "may be incomplete" in run("volumes", "snapshots").output


def test_status_explain_and_metrics_have_the_storage(run, url):
    status = run("status")
    assert status.exit_code == 0
    assert "fast: healthy; 3 of 3 copies in zones zone-1, zone-2, zone-8" in status.output
    assert "21% of 1000 MB" in status.output
    assert rows(run("pod", "status", "etcd-0"))["vol0"] == "data 1000 MB fast"
    assert "in storage fast: host-1 has a whole copy." in run("explain", "etcd-0").output
    assert "neither host-3 nor its zone has a whole copy" in run("explain", "etcd-2").output
    metrics = requests.get(f"{url}/v1/metrics/prometheus", timeout=30).text
    for name in (
        "storage_copies",
        "storage_free_bytes",
        "snapshot_timestamp_seconds",
        "volume_used_bytes",
    ):
        assert f"\nholdfast_{name}{{" in metrics


def test_a_service_with_local_volumes_gets_no_new_keys(run, source):
    source.view = all_well()
    for words in ("status", "volumes list", "pod status --full", "explain etcd-0", "recover"):
        text = run(*words.split(), "--json").output
        assert not any(
            f'"{key}' in text for key in ("storage", "replicated", "copies", "keeps_data")
        )


def test_recover_fails_over_without_asking_for_a_name(run, source):
    view = made.lost(made.lost(WELL, RecoveryChoice.ASK), RecoveryChoice.ASK, "etcd-1")
    source.view = replace(view, disaster="2 of 3 are lost")
    result = run("recover", "--yes")
    assert result.exit_code == 0, result.output
    assert "EMPTY" not in result.output
    assert source.commands == [od.Recover("all", ("pod failover etcd-0", "pod failover etcd-1"))]


def test_replace_needs_the_name_and_points_to_a_failover(run, source):
    source.view = made.lost(WELL)
    result = run("pod", "replace", "etcd-0", typed="y\n")
    assert (result.exit_code, source.commands) == (1, [])
    assert "`holdfast pod failover etcd-0`" in result.output
    assert run("pod", "failover", "etcd-0", "--force").exit_code == 0
    assert source.commands == [od.FailOverPod("etcd-0", force=True)]


@pytest.mark.parametrize(
    ("words", "wrong", "right", "told", "order"),
    [
        ("destroy old", "y", "old", "in storage fast", od.DestroyVolume("old", None)),
        (
            "destroy vol0@first",
            "vol0",
            "vol0@first",
            "itself is not changed",
            od.DestroyVolume("vol0@first", None),
        ),
        (
            "destroy theirs --owner other",
            "y",
            "theirs",
            "another installation",
            od.DestroyVolume("theirs", "other"),
        ),
        (
            "restore vol0@first",
            "n",
            "y",
            "without what was written since",
            od.RestoreVolume("vol0@first"),
        ),
        ("restore old", "n", "y", "Newer data is on vol0 in storage fast", od.RestoreVolume("old")),
        ("restore theirs", "n", "y", "it is cut off", od.RestoreVolume("theirs")),
        ("forget theirs", "n", "y", "starts EMPTY", od.ForgetVolume("theirs")),
    ],
)
def test_an_order_is_sent_only_after_its_confirmation(
    run, source, words, wrong, right, told, order
):
    refused = run("volumes", *words.split(), typed=f"{wrong}\n")
    assert (refused.exit_code, source.commands) == (1, [])
    assert told in refused.output
    assert run("volumes", *words.split(), typed=f"{right}\n").exit_code == 0
    assert source.commands == [order]


@pytest.mark.parametrize(
    ("words", "code", "told"),
    [
        ("destroy vol0 --yes-destroy vol0", 5, "etcd-0 uses volume vol0"),
        ("destroy vol0@ --yes-destroy vol0@", 4, "it has first"),
        ("destroy vol0@frist", 4, "it has first"),
        ("destroy theirs --yes-destroy theirs", 5, "--owner other"),
        ("restore nothing@first", 4, "no volume"),
        ("snapshot etdc-0", 4, "Did you mean 'etcd-0'"),
        ("snapshot theirs", 5, "names none"),
        ("snapshot etcd-0 --name=", 5, "is empty"),
    ],
)
def test_a_wrong_target_sends_nothing(run, source, words, code, told):
    result = run("volumes", *words.split())
    assert (result.exit_code, source.commands) == (code, [])
    assert told in result.output


def test_a_snapshot_that_the_storage_does_not_show_is_no_success(run, source):
    def reply(command):
        source.view = made.away(made.with_volume(WELL, made.volume(0, take=("next",))))
        return answered(200)(command)

    source.reply = reply
    result = run("volumes", "snapshot", "etcd-0", "--name", "next", "--timeout", "0.1")
    assert result.exit_code == 10
    assert "NOT taken yet after 0.1 s: vol0@next (storage fast cannot be used" in result.output
    assert rows(run("volumes", "snapshots"))["vol0@next"].startswith("ordered")


def test_a_growth_is_not_complete_until_the_file_system_is_measured_larger(run, source):
    grown = made.with_volume(WELL, made.volume(0, size_mb=1050))
    for after, code in ((grown, 10), (made.measured(grown, disk=986.0), 0)):

        def reply(command, after=after):
            source.view = after
            return answered(200)(command)

        source.view, source.reply = WELL, reply
        result = run("volumes", "grow", "etcd-0", "1050", "--watch", "--timeout", "0.1")
        assert result.exit_code == code, result.output


@pytest.mark.parametrize(
    ("name", "plans"), [("etcd-0", ["growth"]), ("etcd", ["growth", "resize"])]
)
def test_the_growth_of_local_instances_is_watched_too(run, source, monkeypatch, name, plans):
    followed = []
    monkeypatch.setattr(
        "holdfast_cli.display.watched.follow", lambda it, *_, **__: followed.append(it)
    )
    source.view = replace(WELL, pods={**WELL.pods, "etcd-1": all_well().pods["etcd-1"]})
    source.reply = answered(200)
    assert run("volumes", "grow", name, "1050", "--watch").exit_code == 0
    assert [each.name for each in followed] == plans


def test_both_watches_of_a_growth_share_its_timeout(run, source, monkeypatch):
    given = []
    monkeypatch.setattr(
        "holdfast_cli.display.watched.follow", lambda _, left, *a, **k: given.append(left)
    )
    monkeypatch.setattr("holdfast_cli.data.volumes.monotonic", lambda: 40.0 * len(given))
    source.view = replace(WELL, pods={**WELL.pods, "etcd-1": all_well().pods["etcd-1"]})
    source.reply = answered(200)
    assert run("volumes", "grow", "etcd", "1050", "--watch", "--timeout", "60").exit_code == 0
    assert given == [60, 20]


def test_uninstall_lists_what_it_destroys_and_what_it_keeps(run):
    lost, _, kept = run("uninstall", typed="no\n").output.partition("These volumes are kept")
    assert "vol0  1000 MB of etcd-0 in storage fast, with 1 snapshot\n" in lost
    assert "old  1000 MB" in lost
    assert "theirs  1000 MB" in kept


def test_maintenance_knows_which_hosts_the_storage_needs(run, source):
    agents = ListedAgents(*(listed(f"host-{n}") for n in (1, 2, 3, 8)))
    with serving(single_app(source, agents=agents)) as url:
        alone = run("maintenance", "check", "host-3", at=url)
        assert alone.exit_code == 0, alone.output
        assert "The data of etcd-2 is in replicated volumes, not on the agent" in alone.output
        assert "keep their data there" not in alone.output
        assert "ok-to-stop" not in alone.output
        assert (
            "host-8 has copies of storage fast"
            in run("maintenance", "check", "host-8", at=url).output
        )
        both = run("maintenance", "check", "host-1", "host-8", at=url)
        assert both.exit_code == 1
        assert "may have only 1 of the 2 copies that writes need" in both.output
        batches = json.loads(
            run("maintenance", "plan", "host-1", "host-8", "--json", at=url).output
        )
        assert sorted(each["hosts"] for each in batches["batches"]) == [["host-1"], ["host-8"]]
        assert "vol0" not in run("agents", "host-1", at=url).output
        source.view = made.with_pool(WELL, degraded=4, fewest_copies=2)
        assert run("maintenance", "check", "host-8", at=url).exit_code == 1
        source.view = made.with_pool(WELL, degraded=4, fewest_copies=0)
        assert "may have only 0 of" in run("maintenance", "check", "host-8", at=url).output


@pytest.mark.parametrize(
    ("line", "found"),
    [("volumes destroy vol0", ["vol0", "vol0@first"]), ("volumes snapshot etcd-1", ["etcd-1"])],
)
def test_completion_has_snapshots_and_their_targets(url, line, found):
    asked = {
        "_HOLDFAST_COMPLETE": "bash_complete",
        "COMP_WORDS": f"holdfast {line}",
        "COMP_CWORD": "3",
    }
    result = CliRunner(env={**asked, "HOLDFAST_URL": url}).invoke(main, prog_name="holdfast")
    assert result.output.split() == [f"plain,{each}" for each in found]


def test_snapshots_are_listed_for_each_of_many_services(run):
    many = ManySource()
    many.view = framework(WELL)
    with serving(multi_app(many)) as url:
        assert rows(run("volumes", "snapshots", at=url))["vol0@first"].startswith("taken etcd-0")


def test_an_earlier_scheduler_is_named_as_the_reason(run):
    earlier = FastAPI()
    earlier.get("/v1/version")(lambda: {"scheduler": "0.10.0", "format": 6})
    earlier.api_route("/{rest:path}", methods=["GET", "POST"])(
        lambda: as_json({"message": "no"}, 404)
    )
    with serving(earlier) as url:
        for words in ("pod failover db-0", "volumes snapshot db-0", "volumes snapshots"):
            result = run(*words.split(), at=url)
            assert (result.exit_code, "older than 0.11.0" in result.output) == (6, True)


def test_a_claim_from_before_the_mount_names_no_holder(run, source):
    source.view = made.with_image(WELL, "vol0", made.image(0, epoch=1, host="host-9"))
    assert "host-9" not in run("volumes", "list").output
    source.view = made.lost(source.view)
    assert "host-9" in run("volumes", "list").output


def test_orphans_has_what_a_failover_has_left_and_the_volumes_of_others(run, source):
    former = replace(WELL.pods["etcd-0"], executor={"executor_id": {"value": "former"}})
    left = Retired("left", former, Cause(CauseCode.FAILED_OVER, "lost"), made.AT)
    source.view = replace(WELL, retired={"left": left})
    with serving(single_app(source, ask_master=inventory(("executor", "former")))) as url:
        found = rows(run("orphans", "--all", at=url))
    assert "are not its own: theirs." in found["These"]
    assert "explained" in found["former"]
    assert "left by a failover of etcd-0" in found["former"]


def test_rebalance_says_that_nothing_is_copied(run, source):
    spec = replace(
        WELL.service.pods[0], placement=(Constraint("hostname", Operator.UNLIKE, "host-3"),)
    )
    source.view = replace(WELL, service=replace(WELL.service, pods=(spec,)))
    agents = ListedAgents(*(listed(f"host-{n}") for n in (1, 2, 3, 8)))
    with serving(single_app(source, agents=agents)) as url:
        told = run("rebalance", typed="n\n", at=url).output
    assert "no copy" in told
    assert "Nothing is copied. Each pauses" in told


def test_an_uninstall_that_leaves_images_says_how_to_free_them(run, source):
    forgotten = (ForgottenReservation("etcd-0", "storage fast", ("vol0",), made.AT),)
    source.view = replace(WELL, uninstalling=Uninstalling(made.AT, forgotten=forgotten, done=True))
    result = run("uninstall", "--watch", "--timeout", "30")
    assert result.exit_code == 6
    assert ("`rbd rm`" in result.output, "DESTROY_VOLUMES" in result.output) == (True, False)


def test_the_list_shows_the_fault_of_a_volume_in_a_healthy_storage(run, source):
    view = made.measured(WELL, epoch=made.EPOCH, hangs_for=45.0)
    source.view = made.with_image(view, "vol1", replace(made.image(1), flaw="it has a lock"))
    found = rows(run("volumes", "list"))
    assert found["vol0"].endswith(" hanging")
    assert found["vol1"].endswith(" unsafe it has a lock")
    assert found["vol2"].endswith(" healthy")


@pytest.mark.parametrize(
    ("terminal", "arguments", "asks"),
    [
        (True, "60GB", True),
        (True, "60GB --yes", False),
        (True, "2GB", False),
        (False, "60GB", False),
    ],
)
def test_only_a_person_is_asked_before_a_growth_beyond_the_pool(
    run, source, monkeypatch, terminal, arguments, asks
):
    monkeypatch.setattr("holdfast_cli.display.output.is_at_terminal", lambda: terminal)
    sent = []
    source.reply = lambda command: sent.append(command) or answered(200)(command)
    result = run("volumes", "grow", "etcd-0", *arguments.split(), typed="n\n")
    assert ("has only 9000 MB free" in result.output) == asks
    assert (result.exit_code, len(sent)) == ((1, 0) if asks else (0, 1))


def test_status_goes_by_what_is_left_of_the_file_system(run, source):
    source.view = replace(
        WELL, volume_use={**WELL.volume_use, "vol0": VolumeUse(870.0, 936.0, 0.0)}
    )
    assert "100% of 1000 MB" in rows(run("status"))["etcd-0"]


def test_a_restore_names_the_volume_that_it_does_not_return(run, source):
    view = made.with_volume(WELL, made.volume(0, id="wal0", path="wal"))
    pod = replace(view.pods["etcd-0"], replicated_volume_ids=("vol0", "wal0"))
    source.view = replace(view, pods={**view.pods, pod.name: pod})
    for target in ("vol0@first", "old"):
        told = run("volumes", "restore", target, typed="n\n").output
        assert "Newer data is on vol0 in storage fast. It is kept" in told
        assert "wal (wal0) is NOT returned" in told
        assert "NOT returned" in run("volumes", "restore", target, "--yes").output


def test_a_snapshot_of_a_type_fails_for_its_local_instances(run, source):
    local = {name: all_well().pods[name] for name in ("etcd-1", "etcd-2")}
    known = replace(WELL.replicas, volumes=WELL.replicas.volumes.delete("vol1").delete("vol2"))
    source.view = replace(WELL, pods={**WELL.pods, **local}, replicas=known)
    result = run("volumes", "snapshot", "etcd", "--name", "first")
    assert result.exit_code == Trouble.exit_code
    assert "Took vol0@first" in result.output
    assert "NO snapshot was taken of etcd-1, etcd-2" in result.output


def test_a_shrink_is_refused_without_a_question(run):
    result = run("volumes", "shrink", "etcd-0", "600", typed="y\n")
    assert result.exit_code
    assert "cannot shrink" in result.output
    assert "Shrink it?" not in result.output
