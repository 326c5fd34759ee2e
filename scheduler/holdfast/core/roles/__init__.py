"""Decides which instance gets the clients of an endpoint with a `role`."""
