"""Runtimes: archives of programs that the scheduler serves, so that agents need none installed."""
