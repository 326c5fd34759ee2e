"""Makes lost records again from what Mesos tells, so that a service goes on as if nothing had
happened.

A scheduler that finds no records, but its service in Mesos, does not start. Started with
`--rebuild NAME` it makes them first. It never guesses: what rests neither on evidence nor on an
option of the operator (`choices`) is refused, and then no record is made at all.

`cluster` reads what the master tells. `framework` finds the framework and returns all records,
`service` those of one service. `instances` sorts what Mesos has by pod instance, `holdings` groups
the resources of one, `present` decides which of them it uses, `restores` finds what is being
restored, and `pod` and `configs` make its records. None of them does any input or output. Nothing
is started, stopped or destroyed.

`decisions` lists what no rebuild recovers. `older_copy` checks the records of `--restore-records`.
Replicated volumes get their records later, from their claims: see
`core/replicated/claim_corrections.py`.
"""
