"""Errors that can be caught without importing a library for certificates."""


class AuthorityError(Exception):
    """The certificate authority is invalid; the text never contains a key."""
