// The versions of scheduler and executors, at the foot of a page.
import { html, nothing } from "./lit/lit-html.js";
import { count } from "./words.js";

const NAMED = 20;

// With `many`, instances are named with their service.
export function versions(body, many = false) {
  if (!body) return nothing;
  const counts = Object.entries(body.executors).map(([version, number]) => `${number} of ${version}`);
  const names = body.older.slice(0, NAMED).map((one) => `${many ? `${one.service}/` : ""}${one.pod} (${one.version})`);
  const more = body.older.length > NAMED ? ", and more" : "";
  return html`<footer class="quiet">
    <p>Scheduler ${body.scheduler}. Executors: ${counts.join(", ") || "none runs"}.</p>
    ${names.length
      ? html`<p>Older executor until the next restart, in ${count(body.older.length, "instance")}: ${names.join(", ")}${more}.</p>`
      : nothing}
  </footer>`;
}
