"""Rules about a single pod instance, such as `db-0`.

The modules answer what an instance needs to start, whether it is down, which volumes it has, and
which operations are under way for it. They also change its record for a restart, a replacement or a
restore. Commands, plans and recovery share these rules. The callers decide when to apply them.
"""
