"""Saves unit tests the work that they would repeat most. Other tests run without this."""

from functools import lru_cache, partial

import pytest
import yaml
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from holdfast_executor.contract import mustache
from tests.unit.shortcuts import rsa_key, yaml_events


@pytest.fixture(scope="module", autouse=True)
def _shortcuts():
    # To test the primes of a key takes as long as to find them.
    load_key = partial(serialization.load_pem_private_key, unsafe_skip_rsa_key_validation=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rsa, "generate_private_key", rsa_key)
        patch.setattr(serialization, "load_pem_private_key", load_key)
        patch.setattr("jwt.algorithms.load_pem_private_key", load_key)
        patch.setattr(yaml, "parse", yaml_events)
        patch.setattr(mustache, "_parse", lru_cache(512)(mustache._parse))
        yield
