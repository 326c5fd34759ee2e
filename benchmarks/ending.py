"""How a benchmark ends early. The command imports this in place of `rig`, which is slow to load."""

import signal

import click


class Failed(click.ClickException):
    """Something did not come to its end, so there is nothing to measure."""


def end_with_signals() -> None:
    """Ended in whatever way, a benchmark takes its clusters with it."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
