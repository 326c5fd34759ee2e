// Who ordered what, and what the scheduler did, the newest first.
import { ask } from "./api.js";
import { el } from "./dom.js";
import { card, picker, row, table } from "./layout.js";
import { moment, prose } from "./words.js";

const KINDS = { "": "All", command: "Commands", decision: "Decisions", refused: "Refused requests" };
const PAGE = 100;
const MOST = 1000;

export async function load(_argument, { choices }) {
  const query = new URLSearchParams({ limit: choices.events ?? PAGE, ...(choices.kind && { kind: choices.kind }) });
  return ask(`events?${query}`);
}

export function show({ events, next }, page) {
  const { kind = "", events: limit = PAGE } = page.choices;
  // A command is also logged as a decision, with fewer facts.
  const shown = events.filter((one) => kind || one.kind !== "decision" || !one.text.startsWith("operator: "));
  return card(
    ["Events", picker("Kind of events", Object.entries(KINDS), kind, (kind) => page.chooseAndLoad({ kind }))],
    shown.length ? table(["Time", "By", "Event"], shown.map(eventRow)) : el("p.quiet", "There are no such events."),
    Boolean(next) && limit < MOST && el("button", { type: "button", onclick: () => page.chooseAndLoad({ events: MOST }) }, "Show older events"),
  );
}

// The audit log stores `holdfast exec` and `holdfast connect` as "pod exec".
const typed = (what) => what.replace(/^pod exec (\S+).*/, "exec $1");

const eventRow = (one) => row(one.id, moment(one.at), one.by ?? "scheduler", [one.what && [el("code", typed(one.what)), " "], prose(one.text)]);
