"""The core of the scheduler: it makes all decisions, as a function from events to effects.

The core does no input or output, starts no thread, reads no clock and draws no random numbers. The
caller supplies the time and new ids. So the same events always give the same effects, and a
simulation can replay any run. `core.py` is the entry point, and `README.md` has the vocabulary.
"""
