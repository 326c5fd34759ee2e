// The page of one service: which of its views is shown.
import * as backups from "./backups.js";
import { tallyOfAll } from "./conditions.js";
import { el } from "./dom.js";
import * as endpoints from "./endpoints.js";
import * as events from "./events.js";
import { start } from "./frame.js";
import * as instance from "./instance.js";
import { problem } from "./layout.js";
import * as machines from "./machines.js";
import { dialog } from "./orders.js";
import * as overview from "./overview.js";
import { pageQuery } from "./paging.js";
import * as plans from "./plans.js";
import * as volumes from "./volumes.js";
import { prose } from "./words.js";

// Each `load`s what it needs besides the status, and `show`s it. The address says which: #/plans, #/instance/db-0.
const VIEWS = { "": overview, instance, machines, volumes, backups, plans, endpoints, events };
const TABS = { "": "Overview", machines: "Machines", volumes: "Volumes", backups: "Backups", plans: "Plans", endpoints: "Endpoints", events: "Events" };

function place() {
  // Unlike decodeURIComponent, this takes any text.
  const decoded = (text) => new URLSearchParams(`name=${text}`).get("name");
  const [name = "", argument = ""] = location.hash.replace(/^#\/?/, "").split("/").map(decoded);
  return Object.hasOwn(VIEWS, name) ? { name, argument } : { name: "", argument: "" };
}

// A view that cannot be loaded leaves the verdict as it is. Without any answer, the frame says so.
async function load(page, status) {
  const { name, argument } = place();
  try {
    page.loaded[name] = { argument, ...(await VIEWS[name].load(argument, page, status)) };
  } catch (failure) {
    if (!failure.status) throw failure;
    page.loaded[name] = { argument, failure };
  }
}

function show(page) {
  const { name, argument } = place();
  const loaded = page.loaded[name]?.argument === argument ? page.loaded[name] : null;
  const view = !loaded ? el("p.quiet", "Loading") : loaded.failure ? problem(prose(loaded.failure.message)) : VIEWS[name].show(loaded, page);
  const { conditions } = page.status;
  const current = name === "instance" ? "" : name;
  const tab = ([key, text]) => el("a", { href: `#/${key}`, "aria-current": key === current && "page" }, text);
  return {
    name: page.status.service,
    summary: conditions.length ? el("a", { href: "#/" }, `Conditions: ${tallyOfAll(page.status)}`) : "No conditions",
    title: argument || TABS[name],
    nav: el("nav", { "aria-label": "Views" }, Object.entries(TABS).map(tab)),
    main: el("div.view", { key: `${name}/${argument}` }, view),
    dialog: dialog(page),
  };
}

// A view may need other instances than the overview shows, if that does not show all.
function statusQuery(page) {
  const { name, argument } = place();
  return VIEWS[name].statusQuery?.(argument, page) ?? pageQuery("filter", page);
}

const page = start(show, statusQuery, load);
addEventListener("hashchange", () => {
  page.draw(); // what was loaded before, until the news are here
  page.refresh();
});
