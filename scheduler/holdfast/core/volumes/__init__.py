"""Changes volumes on an operator's command: grow, shrink, destroy, forget, shred and restore.

A volume is *local* (a persistent volume on one agent) or *replicated* (an image in Ceph). A volume
that its instance has left is *retired*, and is kept until an operator destroys it by name.

The code here only changes records. To resize a local volume, for example, it stores the requested
size and a pending restart. The plan `recovery` stops the instance when that is allowed, and the
offer evaluator resizes the volume before the instance starts again.
"""
