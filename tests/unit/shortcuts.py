"""Cheaper ways to get the same results from libraries. All unit tests use them."""

import itertools
import threading
from functools import cache, lru_cache

import yaml
from cryptography.hazmat.primitives.asymmetric import rsa

_generate, _parse = rsa.generate_private_key, yaml.parse
_lock = threading.Lock()


def rsa_key(public_exponent, key_size):
    """Return a new key that shares its primes with others: 10 real keys give 190 different ones."""
    with _lock:
        p, q = next(_prime_pairs(public_exponent, key_size))
    d = pow(public_exponent, -1, (p - 1) * (q - 1))
    public = rsa.RSAPublicNumbers(public_exponent, p * q)
    numbers = rsa.RSAPrivateNumbers(p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), public)
    return numbers.private_key(unsafe_skip_rsa_key_validation=True)


@cache
def _prime_pairs(public_exponent, key_size):
    known = []
    while True:
        numbers = _generate(public_exponent, key_size).private_numbers()
        for prime in (numbers.p, numbers.q):
            yield from itertools.product([prime], known)
            known.append(prime)


def yaml_events(text, Loader):
    """Do what `yaml.parse` does, but run the slow parser only once for a valid text.

    Long texts test the limits of readers, which stop early. To parse all of one can take minutes.
    """
    is_usual = Loader is yaml.SafeLoader and len(text) < 80_000
    events = _valid_events(text) if is_usual else None
    return iter(events or _parse(text, Loader))


@lru_cache(128)
def _valid_events(text):
    try:
        return tuple(_parse(text, yaml.SafeLoader))
    except yaml.YAMLError, ValueError, OverflowError:
        return None  # the caller parses it again, and meets the error at its place
