"""Commands that show a service or open a connection to its tasks."""
