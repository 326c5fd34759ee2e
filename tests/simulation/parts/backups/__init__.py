"""Backups in the simulation: a repository, data with a history, the agent's real steps, a judge."""
