"""Encrypted volumes and their keys, under the faults of moves."""
