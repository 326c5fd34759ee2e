"""Adoption: takes instances over from dcos-commons or Marathon in place, and gives them back.

No data is copied. The instance's tasks stop, its reservations and persistent volumes get Holdfast's
labels in the same Mesos role, and Holdfast starts the instance on them. Giving an instance back to
the *old scheduler* is the same in reverse. Mesos relabels no resource that is in use, so a volume
never has two writers.

`commands` carries out the operator's commands, `compare` checks that the old service fits svc.yml,
`runner` hands over one instance at a time, and `labels` computes the calls to Mesos.
"""
