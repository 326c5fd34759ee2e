"""The simulation of the operator's policy: no byte outside its regions."""
