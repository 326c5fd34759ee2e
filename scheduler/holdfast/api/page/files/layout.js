// The parts that all views are made of.
import { part } from "./api.js";
import { el } from "./dom.js";
import { prose } from "./words.js";

export const heading = (title, ...more) => el("div.line", el("h2", title), more);

// `head` is a title, or a list of the title and what stands beside it.
export function card(head, ...content) {
  const [title, ...more] = [head].flat();
  return el("section.card", { key: title }, heading(title, more), content);
}

// On a phone each row is a block, whose cells have the names of their columns before them.
export function table(columns, rows) {
  const names = Object.fromEntries(columns.map((name, index) => [`--column-${index + 1}`, JSON.stringify(name)]));
  return el("table", names, el("thead", el("tr", columns.map((name) => el("th", name)))), el("tbody", rows));
}

export const row = (key, head, ...cells) => el("tr", { key }, el("th", { scope: "row" }, head), cells.map((cell) => el("td", cell)));

export const instanceLink = (name) => el("a.name", { href: `#/instance/${part(name)}` }, name);

export const problem = (...content) => el("p.problem", { role: "alert" }, content);

// Stands in for an `occasional` answer that is not there.
export const missing = (known, what) =>
  known.problem ? problem(`${what} cannot be read: `, prose(known.problem.message)) : el("p.quiet", { role: "status" }, `${what}: loading`);

// `options` are pairs of value and text.
export const picker = (label, options, chosen, choose) =>
  el(
    "select",
    { key: label, "aria-label": label, onchange: ({ target }) => choose(target.value) },
    options.map(([value, text]) => el("option", { key: value, value, selected: value === chosen }, text)),
  );

// What is folded is not built: there may be a thousand rows.
export function fold(key, summary, page, content) {
  const open = page.choices[key] ?? false;
  const ontoggle = ({ target }) => target.open !== open && page.choose({ [key]: target.open });
  return el("details", { key, open, ontoggle }, el("summary", summary), open && content());
}
