"""The settings ENCRYPTION, ENCRYPTION_SECRET and DATA_CLASS of the ready-made services."""

import pytest

from holdfast.service.changes import pod_changed, refusals
from holdfast.service.load import load
from holdfast.service.model.resources import EncryptionSpec
from holdfast.service.problems import ServiceError
from tests.collecting import files
from tests.sampling import sample
from tests.services.harness import SERVICES

KINDS = [
    file.parent.name
    for file in files("*/svc.yml", SERVICES)
    if "\n  ENCRYPTION:\n" in file.read_text()
]
RESTARTED = ("cassandra", "hdfs", "kafka", "rabbitmq", "seaweedfs", "zookeeper")
"""These get other variables or commands with the setting, to keep their files in the volume."""


def loaded(kind, **settings):
    return load(SERVICES / kind / "svc.yml", {"BACKUP_REPOSITORY": "archive", **settings})


def encryptions(service):
    return {volume.encryption for pod in service.pods for volume in pod.volumes}


@pytest.mark.parametrize("kind", sample(KINDS, "etcd", "redis"))
def test_all_volumes_get_the_key_that_is_asked_for(kind):
    plain, own = loaded(kind), loaded(kind, ENCRYPTION="true")
    derived = loaded(kind, ENCRYPTION_SECRET="a/b", DATA_CLASS="personal")
    assert (encryptions(plain), plain.data_class) == ({None}, "")
    assert encryptions(own) == {EncryptionSpec()}
    assert (encryptions(derived), derived.data_class) == ({EncryptionSpec("a/b")}, "personal")
    assert not refusals(plain, own)
    assert any(map(pod_changed, plain.pods, own.pods, strict=True)) == (kind in RESTARTED)


@pytest.mark.parametrize("archive", [{"WAL_ARCHIVE": "s3://wal/a"}, {"WAL_FOLDER": "/mnt/wal"}])
def test_postgres_takes_only_a_wal_archive_that_is_said_to_be_encrypted(archive):
    with pytest.raises(ServiceError, match="WAL_ARCHIVE_ENCRYPTED=true"):
        loaded("postgres", ENCRYPTION_SECRET="disk", **archive)
    loaded("postgres", ENCRYPTION="true", WAL_ARCHIVE_ENCRYPTED="true", **archive)
