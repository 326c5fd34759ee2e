"""Converts records of format 1 (release 0.1.0) to format 2 (release 0.2.0).

The result also has what 0.2.0 lacks to continue a service of 0.1.0: `read_by` in definitions, and
the records `file-commands` and `shared-secrets`.
"""

from holdfast.upgrade.format1.framework import to_format_2

__all__ = ["to_format_2"]
