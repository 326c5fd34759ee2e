"""What claims say of keys, and which clones of encrypted volumes are refused."""

import json
from dataclasses import replace

import pytest

from holdfast.agent.ceph import wire
from holdfast.agent.ceph.rules import manage
from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.claim import Claim, KeyName, Owner, decode
from holdfast.agent.ceph.rules.faults import StorageError
from holdfast.agent.ceph.rules.fence import change_claim
from tests.simulation.clock import Clock
from tests.simulation.parts.replicated.storage import Cluster, Pool, Watch

OWNER = Owner("db", "f", "db-0", "data")
CLAIM = Claim(OWNER, 1, encryption=KeyName("a", "disk-key"))


def test_only_the_claim_of_an_encrypted_volume_has_a_key_more():
    assert decode(CLAIM.encode()) == CLAIM
    assert wire.decode(wire.encode({"claim": CLAIM})) == {"claim": CLAIM}
    assert b"encryption" not in replace(CLAIM, encryption=None).encode()


@pytest.mark.parametrize(
    "value",
    [
        *(None, "", "a", [], {}, {"origin": "a"}, {"origin": "", "secret": ""}),
        *({"origin": "a", "secret": 1}, {"origin": "a:b", "secret": ""}),
        {"origin": "a", "secret": "", "later": 1},
    ],
)
def test_a_claim_with_unclear_encryption_is_not_taken_for_a_plain_one(value):
    with pytest.raises(ValueError, match="damaged"):
        decode(json.dumps({**CLAIM.to_json(), "encryption": value}).encode())


def cloned(has, asked, keys=()):
    pool = Pool(Cluster(Clock(0), Watch()))
    manage.change(pool, "db", ask.Create("a", OWNER, 512, 0, None, has))
    change_claim(pool, "holdfast.db.a", lambda claim: replace(claim, formatted=True))
    create = ask.Create("b", replace(OWNER, service="test"), 512, 0, ask.Source("db"), asked, keys)
    try:
        return manage.change(pool, "test", create).claim.encryption
    except StorageError as error:
        assert not pool.has_image("holdfast.test.b")
        return error.text


def test_a_clone_has_the_origin_of_its_original_and_its_own_secret():
    assert cloned(None, None) is None
    assert cloned(KeyName("first"), KeyName("b"), ("first",)) == KeyName("first")
    assert cloned(KeyName("a", "db/key"), KeyName("b", "test/key")) == KeyName("a", "test/key")


@pytest.mark.parametrize(
    ("has", "asked", "words"),
    [
        (None, KeyName("b"), "is not encrypted, and a clone would not be either"),
        (KeyName("a"), None, "`encryption: true`"),
        (KeyName("a"), KeyName("b", "key"), "`encryption: true`"),
        (KeyName("a", "key"), KeyName("b"), "`encryption: {secret: NAME}`, with the value of key"),
        (KeyName("a"), KeyName("b"), "a key that this scheduler does not have"),
    ],
)
def test_no_clone_is_made_that_would_be_plain_or_locked(has, asked, words):
    assert words in cloned(has, asked, ("another",))
