// Puts states, times and sizes into words.
import { addressed } from "./copy.js";
import { el } from "./dom.js";

// The page does not judge a state: it has a colour only with the `severity` of a condition, or as "good".
export const state = (word, severity) => el("span.state", { "data-severity": severity }, word.toLowerCase().replaceAll("_", " "));

export const quiet = (...content) => el("span.quiet", content);

export const sentence = (text) => (/[.!?]$/.test(text) ? text : `${text}.`);

// Messages have commands between backticks. `url` is that of their service, if this is not its page.
export const prose = (text, url) => (text ?? "").split(/`([^`]+)`/).map((piece, index) => (index % 2 ? el("code", addressed(piece, url)) : piece));

// A short id stays in one line. That of an adopted volume can be wider than a phone.
export const volumeId = (id) => el(id.length > 36 ? "code" : "code.whole", id);

export const count = (number, one, many = `${one}s`) => `${number} ${number === 1 ? one : many}`;

// With spaces at which no line is broken.
export function duration(seconds) {
  if (seconds < 120) return `${Math.max(0, Math.round(seconds))}\u00a0s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)}\u00a0min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)}\u00a0h` : `${Math.round(seconds / 86400)}\u00a0days`;
}

export const megabytes = (size) =>
  size < 1024 ? `${Math.round(size)}\u00a0MB` : `${+(size / 1024).toFixed(1)}\u00a0GB`;

// In powers of 1000, as `holdfast backup list` shows them.
export function bytes(size) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, size)) / 3));
  return `${+(size / 1000 ** power).toFixed(power ? 1 : 0)}\u00a0${["bytes", "kB", "MB", "GB", "TB"][power]}`;
}

// When something was or will be, in UTC as `holdfast status` shows it; `seconds` since the epoch.
export function moment(seconds) {
  const date = new Date(seconds * 1000);
  const [day, time] = date.toISOString().split(/[T.]/);
  const isToday = new Date().toISOString().startsWith(day);
  return el("time", { datetime: date.toISOString(), title: date.toString() }, `${isToday ? "" : `${day} `}${time} UTC`);
}

export const age = (seconds) => duration(Date.now() / 1000 - seconds);

export const ago = (seconds) => [moment(seconds), " ", quiet(`${age(seconds)} ago`)];

/** Says why a backup has no `last_backup`. */
export const lacking = (backup) => ({ lost: "NONE LEFT", some: "only of some instances" })[backup.coverage] ?? "not made yet";
