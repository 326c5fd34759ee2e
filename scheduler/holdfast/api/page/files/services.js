// All services of a framework, those with problems first; each has a page of its own.
import { html, nothing, render } from "./lit/lit-html.js";
import { ask, keep } from "./api.js";
import { versions } from "./versions.js";
import { count, moment, state, worstFirst } from "./words.js";

const page = { services: [], version: null, problem: null, at: null };

async function load() {
  try {
    const [services, version] = await Promise.all([ask("multi"), ask("version")]);
    Object.assign(page, { services, version, problem: null, at: Date.now() / 1000 });
  } catch (problem) {
    page.problem = problem;
  }
}

function draw() {
  const { services, problem, at } = page;
  const troubled = services.filter((one) => one.state !== "running").length;
  document.title = `${troubled ? `${troubled} not running · ` : ""}${count(services.length, "service")}`;
  render(
    html`<header><h1>${count(services.length, "service")}</h1></header>
      ${problem ? html`<p class="problem" role="alert">${problem.message}${at ? html` This page is as of ${moment(at)}.` : nothing}</p>` : nothing}
      <main>
        <table class="wordy">
          <thead><tr><th>Service</th><th>State</th><th>Message</th></tr></thead>
          <tbody>${worstFirst(services, (one) => one.state).map(row)}</tbody>
        </table>
      </main>
      ${versions(page.version, true)}`,
    document.body,
  );
}

const row = (one) => html`<tr>
  <th scope="row"><a href=${one.path.slice(1)}>${one.service}</a></th>
  <td>${state(one.state)}</td>
  <td class="cause">${one.message}${one.held ? "; it waits for its turn" : nothing}</td>
</tr>`;

keep(load, draw)();
