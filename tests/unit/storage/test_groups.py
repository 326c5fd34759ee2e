"""The objects by which a fence reaches each placement group."""

import pytest

from holdfast.agent.ceph.groups import object_hash, one_in_each_group

OF_CEPH = {
    "foo": 0x7FC1F406,
    "fence.0": 0x8B51A075,
    "fence.12345": 0x208ABC0A,
    "fence.123456": 0x4A5E55E6,
    "fence.1234567": 0xABC63D6C,
}
"""From ceph_str_hash_rjenkins of Ceph 16.2."""


def test_the_hash_is_that_of_ceph():
    assert {name: object_hash(name) for name in OF_CEPH} == OF_CEPH


@pytest.mark.parametrize(("groups", "mask"), [(1, 0), (2, 1), (12, 15), (128, 127), (129, 255)])
def test_each_group_gets_one_object(groups, mask):
    names = one_in_each_group("fence.", groups)
    assert [object_hash(name) & mask for name in names] == list(range(groups))
