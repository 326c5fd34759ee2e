"""External volumes of type CSI: what is read and refused, and what Mesos is told."""

from dataclasses import replace

import pytest

from holdfast.core.launch.containers import foreign_volumes
from holdfast.core.offers.agent_features import agent_needs, unsupported_refusal
from holdfast.mesos.messages import AgentFeatures
from holdfast.service.advice import advice
from holdfast.service.encode import to_json
from holdfast.service.external_volumes import writable_volumes
from holdfast.service.load import loads
from holdfast.service.problems import ServiceError
from holdfast.service.redact import redacted

KEYS = "plugin: nfs.csi.example, volume-id: 'db-{index}'"
TEXT = """\
name: shop
%s
pods:
  db:
    count: 2
    external-volumes:
      data: {type: CSI, container-path: data, %s}
    tasks:
      server: {goal: RUNNING, cpus: 1, cmd: serve}
"""


def read(keys=KEYS, top="", warn=None):
    text = TEXT % (top, keys)
    return loads(text, source="svc.yml", read_template=str, environment={}, warn=warn)


def test_each_instance_gets_its_own_volume():
    service = read(f"{KEYS}, context: {{share: '/db/{{index}}'}}, volume-mode: RO")
    assert to_json(service)["requires"] == ["csi-volumes"]
    (volume,) = foreign_volumes("shop", service.pods[0], 1)
    assert (volume["mode"], volume["source"]["type"]) == ("RO", "CSI_VOLUME")
    assert volume["source"]["csi_volume"] == {
        "plugin_name": "nfs.csi.example",
        "static_provisioning": {
            "volume_id": "db-1",
            "volume_capability": {"mount": {}, "access_mode": {"mode": "SINGLE_NODE_READER_ONLY"}},
            "volume_context": {"share": "/db/1"},
        },
    }


def test_the_rule_for_writers_without_a_fence_applies():
    policy = "replacement-failure-policy: {}"
    assert list(writable_volumes("shop", read().pods[0], 1)) == ["nfs.csi.example/db-1"]
    assert "set `fenced: true`" in advice(read(top=policy))[0].message
    assert not advice(read(f"{KEYS}, fenced: true", policy))
    (shared,) = advice(read("plugin: nfs, volume-id: all, access-mode: MULTI_NODE_MULTI_WRITER"))
    assert "db-0 and db-1 both write to nfs/all" in shared.message


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        (f"{KEYS}, secrets: {{key: a}}", "secrets: is not possible: Mesos accepts secrets"),
        (f"{KEYS}, nodeStageSecretRef: a", "nodeStageSecretRef: is not possible"),
        (f"{KEYS}, driver-name: a", "driver-name: is not for a volume of type CSI"),
        (f"{KEYS}, context: {{a: [b]}}", "context.a: expected a text"),
        (f"{KEYS}, access-mode: MULTI_NODE_READER_ONLY", "access-mode: MULTI_NODE_READER_ONLY all"),
        ("plugin: a", "volume-id: is required"),
        ("plugin: a, volume-id: one", "volume-id: all 2 instances would mount this one volume"),
        ("plugin: a, volume-id: 'v{pod}'", "volume-id: {pod} is not filled in"),
        (f"plugin: a, volume-id: '{'v' * 128}{{index}}'", "volume-id: has 129 bytes"),
        ("plugin: ../a, volume-id: 'v{index}'", "plugin: expected the `type` in the plugin's file"),
    ],
)
def test_what_is_refused(keys, said):
    with pytest.raises(ServiceError) as raised:
        read(keys)
    (problem,) = raised.value.errors
    assert problem.line == 7
    assert f"{problem.path}: {problem.message}".startswith(f"pods.db.external-volumes.data.{said}")


def test_two_pods_do_not_share_a_volume_for_one_host():
    text = TEXT % ("", KEYS)
    text += text.partition("pods:\n")[2].replace("  db:", "  other:")
    with pytest.raises(ServiceError) as raised:
        loads(text, source="svc.yml", read_template=str, environment={})
    (problem,) = raised.value.errors
    assert "db-0 and other-0 would both write to nfs.csi.example/db-0" in problem.message


def test_a_password_gets_a_warning_and_is_not_shown():
    warnings = []
    keys = f"{KEYS}, context: {{password: hunter22}}, mount-flags: [password=hunter22]"
    service = read(keys, warn=warnings.append)
    assert "looks like a secret" in warnings[0].message
    for document in (to_json(service), foreign_volumes("shop", service.pods[0], 0)):
        assert "hunter22" not in str(redacted(document))


def test_agents_need_the_isolator_of_csi_and_no_other():
    wanted, isolators = (
        agent_needs(read().pods[0]),
        frozenset({"filesystem/linux", "docker/volume"}),
    )
    agent = AgentFeatures("linux", isolators, frozenset(), False, (1, 11, 0))
    assert "volume/csi --csi_plugin_config_dir=" in unsupported_refusal(wanted, agent).detail
    able = replace(agent, isolation=frozenset({"filesystem/linux", "volume/csi"}))
    assert unsupported_refusal(wanted, able) is None
