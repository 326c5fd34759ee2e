// What the page of a service and the list of services share: loading, the head and the foot.
import { OWN_URL, ask, keep, totalOf } from "./api.js";
import { merged, served, total, verdict } from "./conditions.js";
import { el, render } from "./dom.js";
import { problem } from "./layout.js";
import { about } from "./paging.js";
import { count, moment } from "./words.js";

const NAMED = 20;
const IS_OF_MANY = "many" in document.documentElement.dataset;

// Keeps the page up to date, and returns its state. `loadMore` asks for what `show` needs besides
// the status. `show` returns the page's `name` and `summary`, the `title` of the view, `nav`, `main` and a `dialog`.
// `statusQuery` chooses the instances or services in the status.
export function start(show, statusQuery, loadMore = () => null) {
  // `choices` are what the reader has opened, filtered and typed: they outlive what is loaded anew.
  // `long` has the keys of the lists that have several pages.
  const page = { caller: null, status: null, version: null, problem: null, at: null, choices: {}, loaded: {}, long: new Set(), draw };

  async function load() {
    try {
      page.caller = await ask("caller");
      const [status, version] = await Promise.all([askStatus(statusQuery(page)), ask(`version?limit=${NAMED}`)]);
      await loadMore(page, status);
      Object.assign(page, { status, version, problem: null, at: Date.now() / 1000 });
    } catch (error) {
      page.problem = error;
    }
  }

  function draw() {
    const { name, summary, title, nav, main, dialog } = page.status ? show(page) : { name: "Holdfast" };
    // An old verdict proves nothing.
    const word = page.problem ? "unknown" : page.status?.verdict;
    document.title = [word !== "healthy" && word, title, name].filter(Boolean).join(" · ");
    const former = document.querySelector("pre.output");
    const isAtEnd = !former || former.scrollTop + former.clientHeight > former.scrollHeight - 20;
    render(
      document.body,
      el("a.skip", { href: "#main", onclick: toMain }, "Skip to content"),
      el("header", head(name, word, summary, page), nav),
      el("main", { id: "main", tabindex: -1 }, page.problem && unreached(page), main),
      versions(page.version),
      dialog,
    );
    const output = document.querySelector("pre.output");
    if (output && isAtEnd) output.scrollTop = output.scrollHeight;
  }

  page.refresh = keep(load, draw);
  page.choose = (change) => {
    Object.assign(page.choices, change);
    draw();
  };
  page.chooseAndLoad = (change) => {
    page.choose(change);
    page.refresh();
  };
  page.refresh();
  return page;
}

// A status has only some conditions of each code. Those of the instances in it are added.
async function askStatus(query) {
  const status = await ask(`status?builtin=true&${query}`);
  if (IS_OF_MANY || total(status) === status.conditions.length) return status;
  const more = await ask(`conditions?builtin=true&${status.left_out ? about(status.instances.map((one) => one.name)) : ""}`);
  return Object.assign(status, more, status.left_out && { conditions: merged(status.conditions, more.conditions) });
}

const head = (name, word, summary, page) => [
  el("div.top", el("span.brand", "Holdfast"), OWN_URL && el("a", { href: "../../../" }, "All services"), page.caller && who(page.caller)),
  el("div.line", el("h1", name), !page.problem && page.status && served(page.status), el("p.verdict", { role: "status" }, word && verdict(word)), !page.problem && el("p.summary", summary)),
];

function who({ name, role }) {
  const isKnown = name !== "anonymous";
  const mayRead = role !== "operator";
  return el("p.who", [isKnown && name, mayRead && "Read-only access"].filter(Boolean).join(" · "), !isKnown && mayRead && [" · ", el("a", { href: `v1/login${location.hash}` }, "Log in")]);
}

const unreached = (page) => problem(page.problem.message, page.at && [" This page is as of ", moment(page.at), "."]);

function toMain(event) {
  event.preventDefault(); // the address is that of the view
  document.getElementById("main").focus();
}

function versions(body) {
  if (!body) return null;
  const { scheduler, executors, older } = body;
  const counts = Object.entries(executors).map(([version, number]) => `${number} of ${version}`);
  const names = older.map((one) => `${IS_OF_MANY ? `${one.service}/` : ""}${one.pod} (${one.version})`);
  const more = totalOf(body) > NAMED ? ", and more" : "";
  return el(
    "footer.quiet",
    el("p", `Scheduler ${scheduler}. Executors: ${counts.join(", ") || "none runs"}.`),
    older.length > 0 && el("p", `Older executor until the next restart, in ${count(totalOf(body), "instance")}: ${names.join(", ")}${more}.`),
  );
}
