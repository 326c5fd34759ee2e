"""Machines are set back to snapshots, and the folders of volumes are swapped."""
