"""Commands by their verb, and replies by the HTTP status that an operator sees."""

from holdfast.api.context import STATUS
from holdfast.core import operator_commands as od
from holdfast.core.effects import Reply

COMMAND_TYPES = {
    kind.verb: kind
    for kind in vars(od).values()
    if isinstance(kind, type) and issubclass(kind, od.Command) and hasattr(kind, "verb")
}


def command_for(verb, target, *arguments, **fields):
    return COMMAND_TYPES[verb](target, *arguments, **fields)


def status_of(reply):
    return STATUS[reply.outcome]


def reply_with(status, body):
    (outcome,) = [outcome for outcome, number in STATUS.items() if number == status]
    return Reply("id", outcome, body)
