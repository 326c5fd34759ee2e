"""An order that is under way when the scheduler has to end."""

import asyncio
from concurrent.futures import Future

import pytest

from holdfast.api.context import Unanswered, answered
from holdfast.core import effects as ef


def test_an_order_whose_outcome_is_not_known_is_not_called_a_fault_of_the_program() -> None:
    async def ended() -> None:
        future: Future[ef.Reply] = Future()
        request = asyncio.create_task(answered(future, "restart node-0", 60.0))
        await asyncio.sleep(0)
        request.cancel()
        with pytest.raises(Unanswered, match="may or may not have stored `restart node-0`"):
            await request
        assert not future.cancelled()

    asyncio.run(ended())
