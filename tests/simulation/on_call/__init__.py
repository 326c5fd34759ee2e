"""The operator on call, who ends the faults of a run by typing only what is printed.

- `operator.py` reads text, types commands and answers their questions. It has no other input.
- `terminal.py` runs the real command line against the real API, in simulated time.
- `outside_steps.py` does what the advice asks of a person, such as bringing a machine back.
- `judge.py` checks that no command gives data up while a better way exists.
"""
