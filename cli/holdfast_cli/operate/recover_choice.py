"""What an operator chooses in `holdfast recover`, by answers or by names."""

from collections.abc import Callable, Collection, Sequence
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.errors import Failure
from holdfast_cli.operate import remedies
from holdfast_cli.operate.pods import name_of_risk, type_name
from holdfast_cli.operate.remedies import Offer

Action = dict[str, Any]
"""A command that the scheduler carries out itself, as part of one request for all of them."""


class Choice:
    """Collects the actions that were agreed to. Any other remedy is carried out at once."""

    def __init__(self, api: Connection, body: dict[str, Any], as_json: bool) -> None:
        self._api, self._as_json, self._service = api, as_json, body["service"]
        self._actions: dict[str, Action] = {each["action"]: each for each in body["actions"]}
        self.offers = remedies.offers_in(body)
        self.losses: dict[str, Action] = {
            each["loss"]["pod"]: each
            for each in body["actions"]
            if name_of_risk(each.get("loss", {}))
        }
        """The replacements that must be confirmed by name, by instance."""
        self.agreed: list[Action] = []
        self.repaired: list[str] = []
        """The instances for which another command was carried out."""
        self.refusal: Failure | None = None
        """The first of those commands that was refused."""
        # One rollback or restore can be the remedy of several instances.
        self._answers: dict[str, bool] = {}

    @property
    def names_of_actions(self) -> tuple[str, ...]:
        """The names for `--confirm` that agree to all actions."""
        return self._service, *(str(name_of_risk(e["loss"])) for e in self.losses.values())

    def has_only_copy(self, pod: str) -> bool:
        return pod in self.losses and bool(self.losses[pod]["loss"]["only_copy"])

    def has_ways(self, names: Collection[str]) -> bool:
        """Return whether each of these names is that of a way out."""
        return {each.name for its in self.offers.values() for each in its}.issuperset(names)

    def take_named(self, names: Collection[str]) -> None:
        """Take the ways with these names, and nothing else."""
        wanted = set(names)
        chosen = [each for its in self.offers.values() for each in its if each.name in wanted]
        if len({each.pod for each in chosen}) < len(chosen):
            raise click.UsageError("--confirm names two ways of one instance. Nothing was changed.")
        self._end_dry_run(chosen)
        for offer in chosen:
            if offer.action not in self._actions:
                self._run_once(offer, remedies.carry_out)
            elif self._lacks_name(offer):
                confirmation.refuse(
                    self.losses[offer.pod]["loss"]["message"].rstrip("."), *self.names_of_actions
                )
            else:
                self.agreed.append(self._actions[offer.action])

    def _lacks_name(self, offer: Offer) -> bool:
        """The name of a way says nothing of a task that may still write to an external volume."""
        loss = self.losses.get(offer.pod, {}).get("loss", {})
        return bool(loss.get("may_still_write")) and offer.way != "empty"

    def end_dry_run(self) -> None:
        """In a dry run, print the best way of each instance, and end the command."""
        self._end_dry_run(self._best())

    def _best(self) -> list[Offer]:
        return [its[0] for its in self.offers.values() if its]

    def _end_dry_run(self, chosen: Sequence[Offer]) -> None:
        if not confirmation.is_dry_run():
            return
        if not confirmation.given() and all(each.action in self._actions for each in chosen):
            return  # the names of the actions do all that
        commands = ", ".join(dict.fromkeys(each.action for each in chosen))
        lines = [f"These commands run: {commands}.", *(f"{e.pod}: {e.text}." for e in chosen)]
        confirmation.end_dry_run("\n".join(lines), *(each.name for each in chosen))

    def ask(self, confirmed: Collection[str]) -> None:
        """Offer each instance its ways out, best first. End the command if all are declined.

        The replacements of the `confirmed` instances need no question.
        """
        best = self._best()
        is_plain = all(each.action in self._actions for each in best)
        with confirmation.asking(*(self.names_of_actions if is_plain else (e.name for e in best))):
            self._ask(confirmed)
        if not (self.agreed or self.repaired or self.refusal):
            confirmation.leave()

    def _ask(self, confirmed: Collection[str]) -> None:
        # A replacement that is no remedy of its instance is not offered: there is a better way.
        open_actions = {
            name
            for name, each in self._actions.items()
            if each.get("loss", {}).get("pod") not in self.offers
        }
        for pod, offers in self.offers.items():
            for offer in offers if pod not in confirmed else ():
                if offer.action not in self._actions:
                    is_settled = self._run_once(offer, remedies.ask_and_carry_out)
                elif pod in self.losses:
                    is_settled = self._ask_for_name(pod)
                else:
                    open_actions.add(offer.action)
                    is_settled = True
                if is_settled:
                    break
        for pod, action in self.losses.items():
            if pod in confirmed:
                self.agreed.append(action)
            elif action["action"] in open_actions:
                self._ask_for_name(pod)
            open_actions.discard(action["action"])
        rest = [name for name in self._actions if name in open_actions]
        if rest and click.confirm(f"Do this: {', '.join(rest)}?"):
            self.agreed += (self._actions[name] for name in rest)

    def _ask_for_name(self, pod: str) -> bool:
        if agrees := type_name(self.losses[pod]["loss"]):
            self.agreed.append(self.losses[pod])
        return agrees

    def _run_once(self, offer: Offer, run: Callable[[Connection, Offer, bool], bool]) -> bool:
        """Return False if the next way is to be offered. A refusal is no reason for a worse way,
        and does not keep the other instances from theirs."""
        if offer.command not in self._answers:
            try:
                self._answers[offer.command] = run(self._api, offer, self._as_json)
            except Failure as refusal:
                if self.refusal is not None:
                    refusal.show()
                self.refusal = self.refusal or refusal
                self._answers[offer.command] = True
                return True
            if self._answers[offer.command]:
                self.repaired.append(offer.pod)
        return self._answers[offer.command]

    def send_actions(self) -> Reply:
        """Have the scheduler carry out the actions that were agreed to."""
        query: dict[str, list[str]] = {}
        for action in self.agreed:
            if (pod := action.get("loss", {}).get("pod")) in self.losses:
                query.setdefault("empty" if self.has_only_copy(pod) else "stopped", []).append(pod)
        names = [each["action"] for each in self.agreed]
        return self._api.post("recover", query=query or None, body=names)
