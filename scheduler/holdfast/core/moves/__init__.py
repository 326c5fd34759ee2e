"""Moves pod instances to other agents, together with their data.

The *source* of a move is the instance's present reservation, and the *target* is a new reservation.
A move reserves the target and copies the volumes while the instance runs. It then stops the
instance for a last pass, and compares checksums. Only then it *switches*: the instance gets the
target, and starts there. Until the switch, the instance can always go on with its source.

| module | job |
| --- | --- |
| `commands` | carries out the operator's commands: begin, change and cancel moves |
| `runner` | takes each move through its phases |
| `offers`, `launch` | reserve the target, and launch the two tasks that copy |
| `obstacles`, `target`, `sessions` | check the source, the target, and a running copy |
| `stop`, `switch` | stop the instance; replace the source by the target |
| `failures`, `cleanup` | retry or end a move; remove what the move leaves over |
| `reattach` | moves an instance with replicated volumes, which need no copy |
| `conversion` | copies between local and replicated volumes |
| `rebalance`, `zone_majority` | propose moves that improve the placement |
"""
