"""Each end of a move gets its own key once, and the certificate of the other end."""

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from holdfast.secrets.store import Unavailable
from holdfast.secrets.transfer_keys import TransferKeys
from holdfast_executor.contract.transfer import Transfer


def end(session, sends):
    return Transfer(session, sends, "127.0.0.1", 1, ("data",))


def parts(pem):
    assert pem.count(b"BEGIN PRIVATE KEY") == 1
    return load_pem_private_key(pem, None), *x509.load_pem_x509_certificates(pem)


def test_the_ends_know_each_other_and_nobody_of_another_session():
    keys = TransferKeys()
    receiver, other = parts(keys.of(end("a", False))), parts(keys.of(end("b", False)))
    sender = parts(keys.of(end("a", True)))
    for key, own, _ in (receiver, sender):
        assert key.public_key() == own.public_key()
    assert (receiver[1], receiver[2]) == (sender[2], sender[1])
    assert len({*receiver[1:], *other[1:]}) == 4


def test_a_key_is_not_kept_after_its_launch_nor_by_another_process():
    keys = TransferKeys()
    keys.of(end("a", False))
    with pytest.raises(Unavailable):
        TransferKeys().of(end("a", True))
    keys.of(end("a", True))
    with pytest.raises(Unavailable):
        keys.of(end("a", True))
