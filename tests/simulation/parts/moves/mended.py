"""The seeds whose faults have shown a bug of the scheduler."""

MENDED = {
    199: "an old status of a sender arrives after the switch",
    336: "a receiver finds foreign files after the cancel",
    583: "a receiver is killed before its executor has registered",
    692: "an executor outlasts its tasks while it unmounts a fenced volume",
    10412: "a policy counts the pause of a move as an outage",
    203217: "a volume changes its size in the offer in which its sender would start",
    308948: "a server in a crash loop is restarted because its peer has moved",
    903710: "an instance returns to the volume whose move had failed before a restore",
}
