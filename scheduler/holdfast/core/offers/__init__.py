"""Uses offers: starts what waits for one, cleans up what was left behind, declines the rest.

`Core` calls `evaluator` once a step, and `revive` tells Mesos whether offers are wanted at all.
`stages` lists what a pod instance passes on its way to a launch.
Nothing here decides what is to start: plans do.
"""
