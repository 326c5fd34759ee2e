// The page of one service: its frame, and which of its views is shown.
import { html, nothing, render } from "./lit/lit-html.js";
import { HERE, ask, keep } from "./api.js";
import { moment, state } from "./words.js";
import { dialog } from "./orders.js";
import { versions } from "./versions.js";
import * as endpoints from "./endpoints.js";
import * as events from "./events.js";
import * as instance from "./instance.js";
import * as overview from "./overview.js";
import * as plans from "./plans.js";
import * as volumes from "./volumes.js";

// Each `load`s what it shows, and `show`s it. The address says which: #/plans, #/instance/db-0.
const VIEWS = { "": overview, instance, plans, volumes, endpoints, events };
const TABS = { "": "Instances", plans: "Plans", volumes: "Volumes", endpoints: "Endpoints", events: "Events" };

// `choices` are what the reader has opened, filtered and typed: they outlive what is loaded anew.
const page = { caller: null, health: null, version: null, problem: null, at: null, choices: {}, loaded: {}, choose, draw };

function place() {
  const [name = "", argument = ""] = location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
  return VIEWS[name] ? { name, argument } : { name: "", argument: "" };
}

async function load() {
  const { name, argument } = place();
  try {
    page.caller ??= await ask("caller");
    const [health, version, loaded] = await Promise.all([ask("health"), ask("version"), VIEWS[name].load(argument, page)]);
    page.loaded[name] = { argument, ...loaded };
    Object.assign(page, { health, version, problem: null, at: Date.now() / 1000 });
  } catch (problem) {
    page.problem = problem;
  }
}

function draw() {
  const { name, argument } = place();
  const loaded = page.loaded[name]?.argument === argument ? page.loaded[name] : null;
  const title = argument || TABS[name];
  const { health } = page;
  const former = document.querySelector("pre");
  const isAtEnd = !former || former.scrollTop + former.clientHeight > former.scrollHeight - 20;
  document.title = health ? `${health.status === "running" ? "" : `${health.status} · `}${title} · ${health.service}` : "Holdfast";
  render(
    html`
      <a class="skip" href="#main" @click=${toMain}>Skip to content</a>
      <header>${health ? heading(health) : nothing} ${who()}</header>
      <nav aria-label="Views">${Object.entries(TABS).map(([key, text]) => tab(key, text, name))}</nav>
      ${page.problem ? html`<p class="problem" role="alert">${told(page.problem)}</p>` : nothing}
      <main id="main" tabindex="-1">
        ${loaded ? VIEWS[name].show(loaded, page) : page.problem ? nothing : html`<p class="quiet">Loading</p>`}
      </main>
      ${versions(page.version)} ${dialog(page)}
    `,
    document.body,
  );
  const output = document.querySelector("pre");
  if (output && isAtEnd) output.scrollTop = output.scrollHeight;
}

const heading = (health) => html`
  ${HERE.includes("/v1/service/") ? html`<a href="../../../">All services</a>` : nothing}
  <h1>${health.service}</h1>
  <p role="status">${state(health.status)} ${health.message}</p>
  ${health.notes.map((text) => html`<p class="asking">${text}</p>`)}
`;

function who() {
  const { caller } = page;
  if (!caller) return nothing;
  const { name, role } = caller;
  return html`<p class="who">
    ${name === "anonymous" ? nothing : name} ${role === "operator" ? nothing : "may only read"}
    ${name === "anonymous" && role !== "operator" ? html`<a href="v1/login">Log in</a>` : nothing}
  </p>`;
}

const tab = (key, text, shown) => html`<a
  href="#/${key}"
  aria-current=${key === (shown === "instance" ? "" : shown) ? "page" : nothing}
  >${text}</a
>`;

const told = (problem) => html`${problem.message}${page.at ? html` This page is as of ${moment(page.at)}.` : nothing}`;

function toMain(event) {
  event.preventDefault(); // the address is that of the view
  document.getElementById("main").focus();
}

function choose(change) {
  Object.assign(page.choices, change);
  draw();
}

page.refresh = keep(load, draw);
addEventListener("hashchange", () => {
  draw(); // what was loaded before, until the news are here
  page.refresh();
});
page.refresh();
