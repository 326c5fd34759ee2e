"""Runs the scheduler's core, and does all input and output for it.

The core is pure: it takes events, and returns effects. The engine queues the events of the Mesos
master and the operators' commands, and passes them to the core in *steps*. After each step it
stores the changed records in ZooKeeper, and only then sends the calls to the master. `loop.py` has
that loop, and README.md describes its threads.

The core also makes requests to other programs, such as agents, Ceph and disruption checks.
Subclasses of `background.Asker` run those requests in threads, and post the responses as events.
"""
