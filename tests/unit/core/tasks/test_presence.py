"""What Mesos has of a service whose records know no framework."""

import pytest

from holdfast.core.tasks.presence import find_own_traces
from holdfast.mesos.messages import FrameworkSeen, Held, Presence
from holdfast.mesos.parse import parse_resource


def framework(id_: str, name: str = "db", **more: bool) -> FrameworkSeen:
    state = {"connected": False, "completed": False, "busy": True} | more
    return FrameworkSeen(id_, name, **state)


def held(owner: str, service: str = "db", volume: str = "") -> Held:
    labels = {"resource_id": "r", "framework_id": owner, "service": service, "pod": "db-0"}
    resource = {
        "name": "disk",
        "type": "SCALAR",
        "scalar": {"value": 10},
        "reservations": [
            {
                "type": "DYNAMIC",
                "role": "db-role",
                "labels": {"labels": [{"key": k, "value": v} for k, v in labels.items()]},
            }
        ],
        **({"disk": {"persistence": {"id": volume}}} if volume else {}),
    }
    return Held("agent", "host-1", parse_resource(resource))


def found(
    *there: FrameworkSeen | Held, service: str | None = "db", begun: bool = False
) -> dict[str, str]:
    presence = Presence(
        tuple(one for one in there if isinstance(one, FrameworkSeen)),
        tuple(one for one in there if isinstance(one, Held)),
        (),
        (),
    )
    return {one.framework_id: one.text for one in find_own_traces(presence, "db", service, begun)}


def test_what_lives_or_is_reserved_is_found_by_the_framework_it_is_of() -> None:
    assert not found(framework("f1", "other"), held("f1", "other"))
    told = found(framework("f1"), held("f1", volume="v"), held("f2"), framework("f3", busy=False))
    assert told == {
        "f1": "it has no scheduler at the moment, and tasks of it run; reserved for db-0 on host-1"
        " (1 volume)",
        "f2": "Mesos does not show it: it has ended, or is hidden; reserved for db-0 on host-1",
        "f3": "it has no scheduler at the moment, and no task of it runs",
    }


def test_a_complete_uninstall_leaves_nothing_that_counts() -> None:
    assert not found(framework("f1", completed=True, busy=False))
    assert set(found(framework("f1", completed=True, busy=False), held("f1"))) == {"f1"}


@pytest.mark.parametrize("begun", [False, True])
def test_a_framework_whose_id_could_not_be_stored_has_nothing(begun: bool) -> None:
    """Its scheduler died between the master's answer and the record of it."""
    assert bool(found(framework("f1", busy=False), begun=begun)) is not begun
    assert found(framework("f1"), begun=begun)
    assert found(framework("f1", busy=False), held("f1"), begun=begun)


def test_of_many_services_all_that_their_framework_has_counts() -> None:
    there = (framework("f1", completed=True, busy=False), held("f1", "one"), held("f2", "db"))
    told = found(*there, service=None)
    assert set(told) == {"f1"}
    assert "db-0 of one on host-1" in told["f1"]
