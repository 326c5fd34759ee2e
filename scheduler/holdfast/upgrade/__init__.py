"""Converts the records of earlier releases, and plans the writes of that migration.

Nothing here does input or output. A conversion works on JSON and describes a released format, so it
must not follow later changes of the model or of messages.
"""
