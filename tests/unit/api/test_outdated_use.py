"""When the use of a volume is shown with its age."""

from types import SimpleNamespace

import pytest

from holdfast.api.routes.volume_bodies import FRESH_SECONDS, used_as_of


@pytest.mark.parametrize(("age", "as_of"), [(1.0, None), (FRESH_SECONDS + 1.0, 100.0)])
def test_the_volume_of_a_removed_instance_goes_by_its_age(age, as_of):
    view = SimpleNamespace(
        evidence=SimpleNamespace(volumes={"v": SimpleNamespace(counted_at=100.0)}),
        mesos_link=SimpleNamespace(silent_instances=()),
        volume_use={"v"},
        pods={},
        taken_at=100.0 + age,
    )
    assert used_as_of(view, "db-2", "v") == as_of
