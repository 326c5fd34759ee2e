"""`holdfast doctor`: checks a cluster before its first service."""
