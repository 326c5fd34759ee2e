"""The service of `samples`, running as its policy wants it."""

from dataclasses import replace

from holdfast.core.launch.fetching import download_labels
from holdfast.core.records.backups import BackupRecord
from holdfast.core.records.encryption import Encryption
from holdfast.core.records.policy import PolicyInForce
from holdfast.mesos.operations import as_labels
from holdfast.service.policy.read import parse_policy
from tests.unit.api import pictures
from tests.unit.api.pictures import NOW
from tests.unit.compliance.samples import POLICY, SVC_YML, spec_of

KEY = "0f" * 16
PROVEN = Encryption(identifier=KEY, proven=NOW)


def place(number, region="eu", zone=None, encryption=PROVEN):
    held = pictures.reservation(number, f"volume-{number}")
    volumes = tuple(replace(each, size_mb=100, encryption=encryption) for each in held.volumes)
    return replace(held, region=region, zone=zone or held.zone, volumes=volumes)


def in_force(text=POLICY):
    return PolicyInForce(parse_policy(text)[0])


def running(svc_yml=SVC_YML, policy=POLICY):
    service = spec_of(svc_yml)
    executor = {"labels": as_labels(download_labels(service.pod("db")))}
    server, once = pictures.task(name="server"), pictures.task(name="once")
    pods = [
        *(
            pictures.pod(n, server, type="db", reservation=place(n), executor=executor)
            for n in range(3)
        ),
        pictures.pod(0, once, type="tool", reservation=replace(place(4), volumes=())),
    ]
    made = dict.fromkeys(("db-0", "db-1", "db-2"), NOW - 3600)
    return replace(
        pictures.all_well(),
        service=service,
        configs={"config-1": service},
        pods={each.name: each for each in pods},
        backup_records={"backup-nightly": BackupRecord("backup-nightly", NOW - 7200, made)},
        repositories_checked_at=NOW,
        policy_in_force=in_force(policy),
    )


def with_pod(view, name, **changes):
    return replace(view, pods={**view.pods, name: replace(view.pods[name], **changes)})


def launched_as(view, name, service):
    """Return the view with one instance that no update has reached yet."""
    tasks = tuple(replace(each, config_id="former") for each in view.pods[name].tasks)
    return replace(with_pod(view, name, tasks=tasks), configs={**view.configs, "former": service})
