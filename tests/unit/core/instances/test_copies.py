from dataclasses import replace

from holdfast.core.instances.copies import count_serving_copies
from holdfast.core.records.pods import Pod, Predecessor
from tests.unit.core.made_up_offers import service

SPEC = service(3).pods[0]
DEPLOYED = Pod("db", 0, deployed_config_id="config")


def test_only_what_was_deployed_and_runs_has_a_copy() -> None:
    pods = {
        "db-0": DEPLOYED,
        "db-1": replace(DEPLOYED, index=1, deployed_config_id=None),
        "db-2": replace(DEPLOYED, index=2, predecessor=Predecessor("10.0.0.5", "host-5")),
    }
    assert count_serving_copies(SPEC, pods, down=()) == 1
    assert count_serving_copies(SPEC, pods, down=("db-0",)) == 0
