"""The names that a storage class and the things in Ceph can have."""

import re

CLASS_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
CEPH_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,254}")
"""Of a pool, a user or an image."""
ALLOWED = "letters, digits, `_`, `.` and `-`, beginning with a letter or a digit"
FOR_BACKUP = "backup-"
"""What the clone that a backup reads has after the name of its image and a dot."""
DEFAULT = "holdfast"
"""The user and the pool of the ready-made service."""
