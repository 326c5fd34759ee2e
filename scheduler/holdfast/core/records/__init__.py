"""The records of a service, which are stored in ZooKeeper, and the ledger that holds them.

The ledger (`ledger.py`) has all records of one service in memory. The rest of the core reads and
changes records only through the ledger, so the ledger knows which records must be written before
the scheduler sends a call to Mesos. A value that can be derived from the records is not stored.

The folder also has the small rules and the unstored values that several higher folders share.
Each module says whether its values are stored. The names of stored fields and the values of stored
enums are part of the format in ZooKeeper, and must not change.
"""
