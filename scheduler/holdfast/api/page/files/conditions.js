// Shows the verdict and the conditions as the scheduler gives them: the worst first.
import { addressed, command } from "./copy.js";
import { el } from "./dom.js";
import { fold, instanceLink } from "./layout.js";
import { age, moment, prose, sentence } from "./words.js";

// Each verdict has the look of the severity that leads to it. The best comes last.
export const VERDICTS = { critical: "critical", failing: "error", attention: "warning", changing: "info", healthy: "good", uninstalled: "info" };

const UNFOLDED = 6;

export const verdict = (word) =>
  el("span.badge", { "data-verdict": word, "data-severity": VERDICTS[word] }, word === "attention" ? "needs attention" : word);

const AVAILABILITY = { serving: "good", starting: "info", degraded: "warning", unknown: "warning", impaired: "error", outage: "error" };

// Whether clients are served, and what the next failure would do.
export const served = ({ availability: one }) =>
  one &&
  el(
    "div.served",
    el("p.state", { "data-severity": AVAILABILITY[one.state], "data-availability": one.state }, one.text),
    one.warnings.map((text) => el("p.state", { "data-severity": "warning" }, "Warning: ", prose(sentence(text)))),
  );

// The worst severity of each instance that has a condition, the worst first.
export function severities(conditions) {
  const found = new Map();
  for (const { instance, severity } of conditions) if (instance && !found.has(instance)) found.set(instance, severity);
  return found;
}

// The worst severity of the conditions with that subject, such as "plan deploy".
export const severityOf = (subject, conditions) => conditions.find((one) => one.subject === subject)?.severity;

// An answer lists only some conditions of each code, and counts all.
export const total = ({ counts }) => Object.values(counts).reduce((sum, number) => sum + number, 0);

const WORST_FIRST = Object.values(VERDICTS);

// The conditions of two answers, each once.
export function merged(some, others) {
  const all = new Map([...some, ...others].map((one) => [`${one.code} ${one.subject} ${one.instance ? "" : one.text}`, one]));
  return [...all.values()].sort((a, b) => WORST_FIRST.indexOf(a.severity) - WORST_FIRST.indexOf(b.severity));
}

// What the page has not loaded, by code.
export function unlisted({ conditions, counts }) {
  const listed = Map.groupBy(conditions, (one) => one.code);
  const more = Object.entries(counts).map(([code, number]) => [code, number - (listed.get(code)?.length ?? 0)]);
  const words = more.filter(([, number]) => number > 0).map(([code, number]) => `${number} ${code}`);
  return words.length > 0 && el("p.quiet", prose(`Not listed here: ${words.join(", ")}. \`holdfast conditions\` lists all.`));
}

export const tallyOfAll = ({ conditions, severities }) =>
  severities ? Object.entries(severities).map(([severity, number]) => `${number} ${severity}`).join(", ") : tally(conditions);

const tally = (conditions) =>
  [...Map.groupBy(conditions, (one) => one.severity)].map(([severity, some]) => `${some.length} ${severity}`).join(", ");

// `url` is that of their service, if this is not its page.
export function conditionList(conditions, page, url) {
  if (!conditions.length) return null;
  const list = (some) => el("ul.conditions", some.map((one) => condition(one, url)));
  const more = conditions.slice(UNFOLDED);
  return el(
    "div.condition-list",
    list(conditions.slice(0, UNFOLDED)),
    more.length > 0 && fold(`conditions ${url}`, `${more.length} more: ${tally(more)}`, page, () => list(more)),
  );
}

function condition({ code, severity, service, subject, instance, since, text, data, command: line, remedies }, url) {
  return el(
    "li.condition",
    { key: `${code} ${subject}`, "data-code": code, "data-severity": severity, "data-subject": subject, "data-service": service },
    el(
      "div.line",
      el("span.badge", { "data-severity": severity }, severity),
      el("b", instance === subject && !url ? instanceLink(instance) : subject),
      el("code.quiet", code),
      since > 0 && el("span.since", "since ", moment(since), ` (${age(since)})`),
    ),
    el("p.text", prose(sentence(text), url)),
    data && el("p.data", el("b", "Data: "), prose(sentence(data), url)),
    remedies && [el("p.data", el("b", "Ways out, best first:")), el("ol.remedies", remedies.map((one) => remedy(one, url)))],
    line && !remedies?.some((one) => one.command === line) && command(addressed(line, url)),
  );
}

const remedy = ({ way, text, command: line }, url) =>
  el("li", { "data-way": way }, el("p", prose(sentence(text), url)), line && command(addressed(line, url)));
