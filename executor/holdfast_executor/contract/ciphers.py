"""The TLS ciphers with which the scheduler and executors connect to Mesos."""

from __future__ import annotations

import ssl

MESOS_DEFAULTS = ("AES128-SHA", "AES256-SHA")
"""Without LIBPROCESS_SSL_CIPHERS, masters and agents accept no better ciphers than these, and no
TLS 1.3 (libprocess: openssl.cpp). Most builds of Python 3.10 and later do not offer them."""


def with_mesos_ciphers(context: ssl.SSLContext) -> ssl.SSLContext:
    """Let a client's context also offer Mesos' default ciphers, after all its own."""
    own = [cipher["name"] for cipher in context.get_ciphers()]
    context.set_ciphers(":".join([*own, *MESOS_DEFAULTS]))
    return context
