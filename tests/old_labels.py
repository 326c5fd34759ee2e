"""Makes the scheduler label reservations as the releases before 0.17.0 did."""

from contextlib import contextmanager

import pytest

from holdfast.core.offers.relabelling import Relabelling
from holdfast.core.placement import evaluate


def _with_old_key(kind):
    return lambda *values, **named: kind(*values, **named | {"new_key": False})


@contextmanager
def old_labels():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(evaluate, "Reservation", _with_old_key(evaluate.Reservation))
        patch.setattr(evaluate, "Volume", _with_old_key(evaluate.Volume))
        patch.setattr(Relabelling, "relabel_and_hold_offers", lambda *_: False)
        yield
