"""The formats of dcos-commons."""
