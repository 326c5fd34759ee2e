"""Rules about a single pod instance: what it needs, whether it is up, how it is replaced.

Commands, plans and recovery share them. Nothing here decides when that happens.
"""
