"""Makes sure that no task starts on a folder that is another volume, or an older copy of it.

Each launch names the stamps that its volumes must have, and the executor compares them. The rule is
`judge` in the executor's `contract/stamp.py`.
"""
