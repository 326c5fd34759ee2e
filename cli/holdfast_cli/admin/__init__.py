"""Commands that administer the scheduler."""
