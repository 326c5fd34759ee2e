"""Matches one pod instance with what one agent offers.

`offers/stages.py` leads here for each agent. The answer is a `Placement`, with what to reserve
and create, or a `Refusal` with the first rule that fails. Nothing here changes a record.
"""
