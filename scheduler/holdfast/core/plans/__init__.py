"""Derives the plans of a service, and decides the next action for each pod instance.

As in dcos-commons, a plan has phases and a phase has steps. But Holdfast does not store plans. It
derives them from svc.yml, the records of the instances, and the overrides of operators, such as a
pause. The modules whose names begin with `derive` do that.

The core calls `coordinator.py` in each of its steps. The coordinator stops tasks itself. Tasks that
must start become requirements, which the core then matches with offers.
"""
