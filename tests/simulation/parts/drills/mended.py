"""The seeds whose faults have shown a bug of the scheduler."""

MENDED = {
    27: "a zone loses all its machines",
    37: "a failover leaves an agent that Mesos has not missed yet",
    60: "the instance in the third zone moves",
    96: "a scheduled drill is the first fault",
    181: "a drill fails, and ends only after the last test restore",
    401: "an instance that has crashed a minute ago is failed over",
}
