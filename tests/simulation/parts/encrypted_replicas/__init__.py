"""Encrypted replicated volumes: the seeds of replicated volumes and of conversions, with keys."""
