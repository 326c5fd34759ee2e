"""Decides whether a definition is accepted, from a file or from the API: see `admit.admit`."""
