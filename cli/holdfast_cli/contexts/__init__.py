"""Contexts: schedulers that the user has saved, with their credentials."""
