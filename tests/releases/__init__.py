"""The earlier releases: their table, their installation, and upgrades from them."""
