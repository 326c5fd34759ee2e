"""Runs all services of one Mesos framework, and uninstalls the framework.

A framework has either a single service, whose svc.yml is given when the scheduler starts, or many
services, which operators add and remove. Each service has its own *core* (`core/core.py`), which
makes all decisions for that service and knows nothing of the other services.

The engine, which does the input and output, calls `FrameworkScheduler` in `scheduler.py`. That
class passes each event to the services that the event concerns, and merges their writes and calls.
"""
