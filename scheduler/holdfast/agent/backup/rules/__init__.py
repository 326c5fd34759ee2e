"""The rules on what is in a repository of backups, and the steps that an agent takes there.

Nothing here does input or output: `steps` works on the interfaces of `ports`, which restic and the
simulation implement. These modules are sent to agents (`holdfast.programs`), so Python 3.8
and the standard library are all they have.
"""
