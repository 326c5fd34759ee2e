// What instances use of what they reserve: bars, and plots of the last hours.
import { occasional } from "./api.js";
import { severityOf } from "./conditions.js";
import { el } from "./dom.js";
import { age, duration, megabytes, quiet } from "./words.js";

// Agents measure it, for a second.
const usage = occasional("usage", 15, { seconds: 60 });
const history = occasional("volumes/history", 60);
let byName = new Map();

// `query` names the instances, unless all are meant.
export function measure(draw, query) {
  usage.renew(() => {
    byName = new Map(usage.body?.pods.map((one) => [one.name, one]));
    draw();
  }, false, query);
  recall(draw, query);
}

export const recall = (draw, query) => history.renew(draw, false, query);

export const usageOf = (name) => byName.get(name);

export const unmeasured = () => [
  usage.problem && el("p.quiet", `Use of CPUs and memory: ${usage.problem.message}`),
  history.problem && el("p.quiet", `Use of volumes in the last hours: ${history.problem.message}`),
];

const isKnown = (value) => value !== null && value !== undefined;

// The text says all that the bar shows.
export const bar = (fraction, text, severity) =>
  el("span.share", { "data-severity": severity }, el("span.bar", { "--filled": Math.min(1, fraction || 0).toFixed(3) }), el("span.amount", text));

const number = (value) => String(+value.toFixed(2));

export const cpus = ({ cpus: { used, reserved } }) => isKnown(used) && bar(used / reserved, [number(used), quiet(` of ${number(reserved)}`)]);

export const memory = ({ memory: { used, reserved } }) => isKnown(used) && bar(used / reserved, sizes(used, reserved));

function sizes(used, size) {
  const [part, whole] = [megabytes(used), megabytes(size)];
  return [part.slice(-2) === whole.slice(-2) ? part.slice(0, -3) : part, quiet(` of ${whole}`)];
}

// It has the colour of the worst condition whose subject it is.
export function volumeBar({ path, size_mb, used_mb, used_as_of, filled }, instance, conditions) {
  if (!isKnown(used_mb)) return quiet(`${megabytes(size_mb)}, not measured`);
  const outdated = used_as_of ? [" ", el("span.quiet.whole", `(${age(used_as_of)} ago)`)] : [];
  return bar(filled ?? used_mb / size_mb, [...sizes(used_mb, size_mb), ...outdated], severityOf(`volume ${path} of ${instance}`, conditions));
}

// From empty at the bottom to full at the top.
export function plot({ id, size_mb }, hasCaption = false) {
  const samples = history.body?.[id] ?? [];
  if (samples.length < 2) return null;
  const [[began, first], [ended, last]] = [samples[0], samples.at(-1)];
  const top = Math.max(size_mb, ...samples.map(([, used]) => used));
  const points = samples.map(([at, used]) => `${((100 * (at - began)) / (ended - began || 1)).toFixed(1)},${(100 - (100 * used) / top).toFixed(1)}`).join(" ");
  const text = `From ${megabytes(first)} to ${megabytes(last)} in ${duration(ended - began)}`;
  return [
    el(
      "span.plot",
      { role: "img", "aria-label": text, title: text },
      el("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, el("polygon", { points: `0,100 ${points} 100,100` }), el("polyline", { points })),
    ),
    hasCaption && el("p.quiet", { "aria-hidden": "true" }, text),
  ];
}

export const volumeUse = (volume, instance, conditions) => el("span.use", volumeBar(volume, instance, conditions), plot(volume));
