"""Masks secrets in every response to a caller with the role `read-only`."""
