"""The present code goes on with what a release had begun: see tests/records/README.md."""

import functools
import json

import pytest

from holdfast.core import effects as ef
from holdfast.mesos.parse import parse_resource
from holdfast.notify.notifier import Notifier
from holdfast.notify.routes import Route, Routes, Target
from holdfast.secrets.keyring import Keyring, identifier_of
from holdfast.secrets.store import Unavailable
from holdfast.service.admission.commands import command_ids
from holdfast_executor.contract.launch import TaskLaunch
from tests.collecting import some
from tests.releases.captured import simulated
from tests.releases.takeovers.effects import deeds, launches
from tests.releases.takeovers.replay import Replay
from tests.releases.takeovers.stories import STORIES

TAKEOVERS = simulated("successor")
replayed = functools.cache(Replay)


def of(*stories):
    found = [c for name in stories for c in some((c for c in TAKEOVERS if c.kind == name), name)]
    return pytest.mark.parametrize("capture", found, ids=str)


def views(capture):
    """Return the only service at the start and in the end."""
    (before,), (after,) = replayed(capture).before, replayed(capture).after
    return before, after


def last_task(capture):
    return launches(replayed(capture).effects)[-1]


def last_launch(capture):
    return TaskLaunch.decode(last_task(capture)["data"])


def volume_of(holder):
    (volume,) = holder.reservation.volumes
    return volume.id


@pytest.mark.parametrize("capture", TAKEOVERS, ids=str)
def test_it_launches_kills_and_destroys_just_what_the_release_did(capture):
    assert int(capture.nodes["schema"]) >= STORIES[capture.kind].format
    replay = replayed(capture)
    assert deeds(replay.effects) == capture.json("successor")["deeds"]
    for view in replay.after:
        assert [
            *view.quarantined,
            *view.definition_errors,
            *view.mesos_link.unrecorded_task_ids,
        ] == []
    assert replay.records.get("leaders") == capture.records["leaders"]


@of("move", "evacuation", "key")
def test_a_move_ends_on_its_target_and_keeps_the_source(capture):
    before, after = views(capture)
    assert before.moves["db-0"].phase in ("copying", "stopped")
    assert after.moves["db-0"].phase == "done"
    assert volume_of(after.pods["db-0"]) == before.moves["db-0"].target.volumes[0].id
    assert list(map(volume_of, after.retired.values())) == [volume_of(before.pods["db-0"])]
    assert list(after.evacuations) == ["host-1"] * (capture.kind == "evacuation")


@of("moved")
def test_the_tasks_that_copied_stay_given_up(capture):
    before, after = views(capture)
    assert (before.moves["db-0"].phase, after.moves["db-0"].phase) == ("switched", "done")
    assert set(after.given_up_ids) >= set(capture.records["sim:given-up"]["ids"])


@of("conversion")
def test_a_conversion_ends_on_its_replicated_volume(capture):
    before, after = views(capture)
    assert after.moves["db-0"].phase == "done"
    (image,) = before.moves["db-0"].images
    assert image in json.dumps(last_task(capture))


@of("failover", "replica-key")
def test_a_failover_takes_the_same_volume_with_a_higher_epoch(capture):
    (before,), (after,) = (view.replicas.volumes.values() for view in views(capture))
    assert after.id == before.id
    assert after.epoch > before.epoch > 0
    assert before.id in json.dumps(last_task(capture))


@of("key", "replica-key")
def test_the_sealed_key_opens_for_the_next_launch(capture):
    (wanted,) = last_launch(capture).encryption
    assert not wanted.new
    key = Keyring(capture.records, ["state key 0"]).filled(wanted).key
    _, after = views(capture)
    (volume,) = after.replicas.volumes or [volume_of(after.pods["db-0"])]
    assert identifier_of(key) == capture.records[f"keys/{volume}"]["identifier"]
    with pytest.raises(Unavailable):
        Keyring(capture.records, ["another state key"]).filled(wanted)


@of("pause")
def test_the_pause_holds_and_the_client_is_known(capture):
    _, after = views(capture)
    assert after.paused == {"db-0": {"server"}}
    assert last_launch(capture).command != after.service.pod("db").task("server").cmd
    assert [(each.name, each.pod) for each in after.service.clients] == [("shell", "db")]


@of("backup")
def test_a_running_backup_counts_when_it_ends(capture):
    before, after = (view.results["backup-data", "db-0"] for view in views(capture))
    assert (before.good, after.good.code) == (None, "made")


@of("restore")
def test_a_restore_ends_and_keeps_the_former_data(capture):
    before, after = views(capture)
    assert before.pods["db-0"].restore_source is not None
    assert (after.pods["db-0"].restore_source, last_task(capture)["name"]) == (None, "db-0-server")
    assert [each.pod for each in after.retired.values()] == ["db-0"]


@of("switchover")
def test_a_switchover_ends_and_the_update_goes_on(capture):
    before, after = views(capture)
    assert [each.state for each in (*before.switchovers, *after.switchovers)] == ["running", "done"]
    assert after.switchovers[0].id == before.switchovers[0].id
    assert before.deployed_config_id != after.deployed_config_id == before.target_id


@of("trigger")
def test_a_scheduled_run_of_a_plan_is_completed(capture):
    runs = (view.trigger_records["repair"].run for view in views(capture))
    assert [(run.number, run.state) for run in runs] == [(1, "open"), (1, "complete")]


@of("drill")
def test_a_drill_undoes_its_fault_and_passes(capture):
    (before,), (after,) = (view.drill_runs for view in views(capture))
    assert (before.phase, after.id, after.result) == ("fault", before.id, "passed")


def relabelled(capture):
    """Return the labels that each volume gets, by its id."""
    asked = (each for each in replayed(capture).effects if isinstance(each, ef.AskOldScheduler))
    calls = (call.get("reserve_resources", {}) for each in asked for call in each.action.calls)
    resources = (parse_resource(each) for call in calls for each in call.get("resources", ()))
    return {each.persistence_id: each.labels for each in resources if each.persistence_id}


@of("adoption", "fence")
def test_an_adoption_goes_on_with_the_same_volumes(capture):
    before, after = views(capture)
    assert sorted(pod.adoption.stage for pod in before.pods.values()) == ["between", "old", "old"]
    assert [pod.adoption.stage for pod in after.pods.values()] == ["adopted"] * 3
    owners = {id_: labels["service"] for id_, labels in relabelled(capture).items()}
    assert owners == {volume_of(pod): "sim" for pod in before.pods.values()}


@of("way-back")
def test_instances_go_back_with_their_former_labels(capture):
    before, after = views(capture)
    former = (parse_resource(r) for pod in before.pods.values() for r in pod.adoption.resources)
    assert relabelled(capture) == {r.persistence_id: r.labels for r in former if r.persistence_id}
    assert all(pod.is_run_by_old_scheduler for pod in after.pods.values())


@of("rebuild")
def test_rebuilt_instances_start_on_their_volumes_and_nothing_is_replaced_by_itself(capture):
    before, after = views(capture)
    assert list(map(volume_of, after.pods.values())) == list(map(volume_of, before.pods.values()))
    assert after.plan_overrides["recovery"].rebuilt


@of("image")
def test_the_next_instance_finds_its_volume_at_the_path_of_the_image(capture):
    assert "/var/lib/app" in json.dumps(last_launch(capture).document()["mounts"])


@of("runtime")
def test_no_instance_starts_without_its_runtime(capture):
    _, after = views(capture)
    spec = after.service.pod("db")
    assert (spec.runtimes, spec.lost_majority) == (("db-1.5",), "ask the survivor")
    assert not after.pods


@of("tool")
def test_no_instance_starts_without_the_folder_of_its_tool(capture):
    _, after = views(capture)
    (folder,) = after.service.pod("db").tool_folders
    assert (folder.variable, folder.repository) == ("BACKUP_TOOL", "safe")
    assert not after.pods


@of("readers")
def test_an_endpoint_keeps_its_check(capture):
    (endpoint,) = views(capture)[1].service.endpoints
    assert endpoint.only_if == "http://${POD_IP}/"


@of("night")
def test_the_hours_of_drills_cross_midnight(capture):
    assert views(capture)[1].service.drills.schedule.hours == (23, 6)


@of("policy")
def test_the_stored_policy_and_the_pinned_image_hold_for_a_replacement(capture):
    _, after = views(capture)
    assert after.pods["db-0"].reservation.region == "here"
    assert after.policy_in_force.file.text == capture.records["policy"]["text"]
    image = last_launch(capture).container["mesos"]["image"]["docker"]["name"]
    assert image == f"registry.invalid/app@sha256:{1:064x}"


@of("setting")
def test_a_setting_of_the_operator_is_kept_and_rolled_out(capture):
    before, after = views(capture)
    assert (after.present_settings.values, after.present_settings.keep) == ({"MEMORY": "64"}, True)
    assert before.deployed_config_id != after.deployed_config_id == before.target_id


@of("download")
def test_the_next_instance_checks_its_download(capture):
    assert "a" * 64 in json.dumps(last_task(capture))


@of("spread")
def test_the_next_instance_goes_to_another_zone(capture):
    _, after = views(capture)
    assert len({pod.reservation.zone for pod in after.pods.values()}) == 2
    assert [rule.operator.name for rule in after.service.pod("db").placement] == ["SPREAD"]


@of("external")
def test_the_next_instance_gets_its_own_external_volumes(capture):
    _, after = views(capture)
    assert '"v-1"' in json.dumps(last_task(capture))
    assert [each.fenced for each in after.service.pod("db").external_volumes] == [False, True]


@of("check")
def test_a_command_from_the_operators_file_keeps_its_permission(capture):
    _, after = views(capture)
    assert replayed(capture).records["sim:file-commands"] == capture.records["sim:file-commands"]
    assert command_ids(after.service) == set(capture.records["sim:file-commands"]["ids"])


@of("destroy")
def test_only_the_named_volume_is_destroyed(capture):
    (named,) = views(capture)[0].destroy_intents
    assert deeds(replayed(capture).effects) == [f"destroy {named}"]


@of("uninstall")
def test_an_uninstall_ends(capture):
    ends = [each for each in replayed(capture).effects if isinstance(each, ef.Teardown | ef.Wipe)]
    assert list(map(type, ends)) == [ef.Teardown, ef.Wipe]


@of("replacement")
def test_an_automatic_replacement_still_counts_for_the_limit(capture):
    ledger = replayed(capture).core._services["sim"].ledger
    assert (
        list(ledger.replacement_history.replacements)
        == capture.records["sim:recovery"]["replacements"]
    )


@of("many")
def test_a_service_keeps_its_turn_to_grow(capture):
    replay = replayed(capture)
    (selected,) = capture.records["selected"]["services"]
    assert selected in [view.service.name for view in replay.after]
    assert replay.records["selected"] == capture.records["selected"]
    assert "selected" not in [each.path for each in replay.effects if isinstance(each, ef.Write)]


@of("incident")
def test_a_waiting_notification_is_sent_and_its_incident_is_not_opened_again(capture):
    sent, now = [], views(capture)[1].taken_at
    routes = Routes((Route("tickets", Target.WEBHOOK, "http://tickets"),), after=20)
    notifier = Notifier(routes, capture.records, lambda: "new", sent.extend)
    for later in (now, now + 30, now + 60):
        notifier.step([], replayed(capture).core.view(later), later)
    notifier.stored()
    assert notifier.broken is None
    assert [(each.title, each.status) for each in sent] == [
        ("db-0 of sim needs an operator", "firing")
    ]


@of("hostname")
def test_the_next_launch_has_the_host_name_of_its_instance(capture):
    assert last_launch(capture).hostname == "queue-1"


@of("hand-over")
def test_an_instance_that_was_leaving_stays_on_its_volume(capture):
    before, after = views(capture)
    assert (before.service.pod("db").count, after.service.pod("db").count) == (1, 2)
    assert volume_of(after.pods["db-1"]) == volume_of(before.pods["db-1"])


@of("set-back")
def test_an_instance_with_an_older_copy_of_its_data_stays_down(capture):
    before, after = views(capture)
    assert before.pods["db-1"].wrong_volumes
    assert after.pods["db-1"].wrong_volumes
    assert not after.pods["db-1"].task("node").running
