"""Commands that create and check a service."""
