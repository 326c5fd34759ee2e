"""A pipe that is fed without copying gives its reader the bytes that were written."""

import hashlib
import os
import random
import sys
from types import SimpleNamespace

import pytest

from holdfast.agent.backup import lending
from holdfast.agent.backup.restic_call import BLOCK, widen

pytestmark = pytest.mark.slow


@pytest.fixture
def pipe():
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    widen(writing)
    yield reading, writing
    os.close(reading)
    os.close(writing)


@pytest.mark.parametrize("is_forbidden", [False, True])
def test_a_slow_reader_gets_blocks_whose_memory_would_be_used_again(
    pipe, monkeypatch, is_forbidden
):
    if is_forbidden:
        monkeypatch.setattr(lending, "libc", SimpleNamespace(vmsplice=lambda *_: -1))
    reading, writing = pipe
    lender, chance = lending.Lender(writing), random.Random(1)
    sent, got, unread = hashlib.sha256(), hashlib.sha256(), 0
    for number in range(200):
        block, written = bytes([number]) * chance.choice((100, 70_000, 100_000, BLOCK + 1)), 0
        sent.update(block)
        while written < len(block):
            try:
                taken = lender.write(block, written)
            except BlockingIOError:
                got.update(read := os.read(reading, chance.randrange(1, BLOCK // 2)))
                unread -= len(read)
            else:
                written, unread = written + taken, unread + taken
    got.update(os.read(reading, unread))
    assert got.digest() == sent.digest()


def test_a_block_is_given_up_once_it_has_been_read(pipe):
    reading, writing = pipe
    lender, block = lending.Lender(writing), os.urandom(lending.LEAST_BYTES)
    alone = sys.getrefcount(block)
    assert lender.write(block, 0) == len(block)
    os.read(reading, len(block) - 1)
    lender.write(b"x", 0)
    assert sys.getrefcount(block) == alone + 1
    os.read(reading, 1)
    lender.write(b"x", 0)
    assert sys.getrefcount(block) == alone
