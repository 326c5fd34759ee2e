"""Uses Mesos' offers: launches waiting pod instances, cleans up reservations, declines the rest.

A pod instance, such as `db-0`, is one executor with its tasks and volumes. The `plans` package
decides which instances should start. This package only finds the resources for them.

Begin with `evaluator.py`, which the core calls whenever it holds offers. `stages.py` lists the
checks that an instance passes before its launch. `revive.py` sends REVIVE and SUPPRESS, so that
Mesos makes offers only while the service needs them.
"""
