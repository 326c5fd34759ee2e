"""The ready-made services that download their server prove and cache it."""

import pytest

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.changes import pod_changed
from holdfast.service.load import load
from holdfast.service.model import DownloadSpec

OWN, MIRROR = "https://files.example/own.tgz", "http://near.example/own.tgz"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "server", "kind"),
    [
        ("cassandra", "CASSANDRA", "sha256"),
        ("hdfs", "HADOOP", "sha512"),
        ("kafka", "KAFKA", "sha512"),
        ("nats", "NATS", "sha256"),
        ("seaweedfs", "WEED", "sha256"),
        ("zookeeper", "ZOOKEEPER", "sha512"),
    ],
)
def test_the_checksum_of_the_default_is_not_that_of_another_address(name, server, kind):
    def pod(**settings):
        given = {f"{server}_{key}": value for key, value in settings.items()}
        return load(SERVICES / name / FILE, given).pods[0]

    (usual,) = pod().downloads
    assert getattr(usual, kind)
    own = pod(URI=OWN)
    assert own.downloads == (DownloadSpec(OWN),)
    digits = "A" * len(getattr(usual, kind))
    proven = pod(URI=OWN, MIRROR=MIRROR, **{kind.upper(): digits})
    assert proven.downloads == (DownloadSpec(OWN, mirrors=(MIRROR,), **{kind: digits.lower()}),)
    assert not pod_changed(own, proven)
