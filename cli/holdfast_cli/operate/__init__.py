"""Commands that change, move and repair instances."""
