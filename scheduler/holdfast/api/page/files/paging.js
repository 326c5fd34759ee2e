// A long list is loaded page by page, and filtered by the scheduler. A short one is loaded whole.
import { totalOf } from "./api.js";
import { el } from "./dom.js";

export const ROWS = 100;
const TYPING_MS = 400;

// The query for the page of the list `key` that the reader has chosen.
export function pageQuery(key, page, limit = "limit") {
  const query = new URLSearchParams({ [limit]: ROWS });
  if (page.long.has(key)) {
    query.set("offset", page.choices[`${key} offset`] ?? 0);
    query.set("match", (page.choices[key] ?? "").trim());
  }
  return query;
}

// The query for what concerns these instances. An empty name matches none.
export const about = (names) => new URLSearchParams(["", ...new Set(names)].slice(0, ROWS + 1).map((name) => ["instance", name]));

// Links to the other pages of an answer, if it has any.
export function pager(key, answer, page, total = totalOf(answer)) {
  const offset = page.choices[`${key} offset`] ?? 0;
  if (total > ROWS) page.long.add(key);
  if (total <= ROWS && !offset) return null;
  const button = (text, to, isOff) => el("button", { type: "button", disabled: isOff, onclick: () => page.chooseAndLoad({ [`${key} offset`]: to }) }, text);
  return el(
    "div.line.pager",
    { key: `pager ${key}` },
    el("span.quiet", `${Math.min(offset + 1, total)} to ${Math.min(offset + ROWS, total)} of ${total}; those with a problem come first`),
    button("Previous", Math.max(0, Math.min(offset, total) - ROWS), !offset),
    button("Next", offset + ROWS, offset + ROWS >= total),
  );
}

let typing;

// Returns a field to type a filter in, and a function that tells whether some words pass it.
export function filter(key, label, placeholder, page) {
  const value = page.choices[key] ?? "";
  const text = value.trim().toLowerCase();
  function oninput({ target }) {
    page.choose({ [key]: target.value, [`${key} offset`]: 0 });
    clearTimeout(typing);
    if (page.long.has(key)) typing = setTimeout(page.refresh, TYPING_MS);
  }
  return [
    el("input", { type: "search", "aria-label": label, placeholder, value, oninput }),
    (...words) => !text || words.some((word) => word?.toLowerCase().includes(text)),
  ];
}
