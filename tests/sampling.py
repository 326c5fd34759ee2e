"""Lets `./test` run a sample of a test's cases. The larger tiers run all of them."""

import pytest
from hypothesis import settings


def sample(cases, *quick):
    """Return the values of one parameter, marked `slow` except for `quick`, or else the first."""
    cases = list(cases)
    quick = quick or cases[:1]
    assert all(each in cases for each in quick), f"{quick} are not all among {cases}"
    return [each if each in quick else pytest.param(each, marks=pytest.mark.slow) for each in cases]


def examples(count, **more):
    """Return Hypothesis settings with `count` examples for each 100 that the tier's profile has."""
    return settings(max_examples=max(1, count * settings().max_examples // 100), **more)
