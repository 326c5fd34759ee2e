"""The input and output of an adoption: talks to dcos-commons, Marathon and the Mesos agents.

In an adoption, Holdfast takes over the instances of another scheduler (the *old scheduler*) in
place, with their persistent volumes. `core/adoption` makes all decisions. This package carries
them out, and reads the state that the next decision needs. Begin with `surveyor.py`.
"""
