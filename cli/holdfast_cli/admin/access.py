"""`holdfast access`: creates entries for the scheduler's --api-credentials."""

import hashlib
import secrets

import click


@click.group()
def access() -> None:
    """Create passwords and tokens for the scheduler's --api-credentials."""


@access.command("password")
@click.password_option(help="Prompted for if not given.")
def password(password: str) -> None:
    """Print the hash of a password, for `users.NAME.password`."""
    import argon2

    # As OWASP recommends; the defaults take seven times as much of the scheduler's processor.
    hasher = argon2.PasswordHasher(time_cost=2, memory_cost=19 * 1024, parallelism=1)
    click.echo(hasher.hash(password))


@access.command("token")
def token() -> None:
    """Create a token, shown only once, and its digest, for `tokens.NAME.sha256`."""
    value = secrets.token_urlsafe(32)
    click.echo(f"token:  {value}\nsha256: {hashlib.sha256(value.encode()).hexdigest()}")
