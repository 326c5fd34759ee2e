"""The client of the scheduler's API."""
