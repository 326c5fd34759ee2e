"""Parts of the program that agents run for a backup, in Python 3.8 and with the standard library
alone. `holdfast.backup.program` makes one text of them."""
