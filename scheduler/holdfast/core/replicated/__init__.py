"""Replicated volumes: a storage cluster keeps their copies, and any agent can attach them.

What makes a second writer impossible is in `holdfast.core.storage`, and runs on the agent.
"""
