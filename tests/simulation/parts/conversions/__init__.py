"""Simulates moves that convert volumes: the worlds of moves and of replicated volumes in one."""
