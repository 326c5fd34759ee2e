"""Launches a pod instance on an agent: updates its record, and builds its messages to Mesos.

The offer evaluator calls `launcher` once it has found resources for an instance. `executor_info`
and `task_info` build the messages of the LAUNCH, and `task_data` the instructions for Holdfast's
executor inside them. Secrets appear here only by name. The engine adds their values when it sends
the call, so that they are never stored or logged.
"""
