"""Commands for volumes and backups."""
