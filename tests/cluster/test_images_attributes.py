"""Files of an image keep their owners and capabilities on an agent with TAR_OPTIONS."""

import io
import struct
import tarfile

from holdfast.doctor.rules import TAR_OPTIONS
from holdfast_playground.cluster import ClusterSpec
from tests.cluster import image_archive
from tests.cluster.doctor_command import doctor
from tests.cluster.running_service import wait_until
from tests.cluster.test_images import pytestmark as needs_images
from tests.cluster.test_images import start, text_of

pytestmark = needs_images

NET_BIND_SERVICE = 1 << 10
SVC_YML = """
pods:
  app:
    count: 2
    image: busybox
    placement: hostname:UNIQUE
    volume: {path: data, size: 10}
    tasks:
      server:
        user: "70"
        cmd: >-
          echo $(ls -nd /owned) $(/capable/grep CapEff /proc/self/status) >data/seen;
          exec sleep 100000
        cpus: 0.1
        memory: 64
"""


def layer_with_attributes():
    """Return a layer with a program that has a capability, and a directory of `daemon` (70)."""
    content = io.BytesIO(image_archive.layer_of({}))
    program, owned = tarfile.TarInfo("capable/grep"), tarfile.TarInfo("owned")
    capability = struct.pack("<5I", 0x02000001, NET_BIND_SERVICE, 0, 0, 0)
    program.pax_headers = {"SCHILY.xattr.security.capability": capability.decode()}
    program.mode, program.size = 0o755, image_archive.BUSYBOX.stat().st_size
    owned.type, owned.uid, owned.uname = tarfile.DIRTYPE, 70, "daemon"
    with tarfile.open(fileobj=content, mode="a") as layer, image_archive.BUSYBOX.open("rb") as file:
        layer.addfile(program, file)
        layer.addfile(owned)
    return content.getvalue()


def test_the_doctor_names_the_agent_that_loses_them(cluster_factory, tmp_path, monkeypatch):
    settings = ({}, {"TAR_OPTIONS": ""})
    cluster = cluster_factory(ClusterSpec(agents=2, launcher="linux", agent_settings=settings))
    layer = layer_with_attributes()
    monkeypatch.setattr(image_archive, "layer_of", lambda *_: layer)
    image_archive.write_image(cluster.layout.images / "busybox.tar")

    good, bad = (agent["checks"]["images"] for agent in doctor(cluster, "--user=root")[2])
    assert (good["result"], bad["result"]) == ("yes", "warning")
    assert TAR_OPTIONS in bad["text"]

    def seen(agent):
        return "".join(map(text_of, agent.work_dir.glob("volumes/*/*/*/seen"))).split()

    with start(cluster, tmp_path, SVC_YML):
        wait_until("both instances have written", lambda: all(map(seen, cluster.agents)))
        kept, lost = ((int(each[2]), int(each[-1], 16)) for each in map(seen, cluster.agents))
    assert kept == (70, NET_BIND_SERVICE)
    assert lost == (1, 0)
