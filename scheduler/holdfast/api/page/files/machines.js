// The machines by zone, each with the instances and volumes of the service on it.
import { occasional, totalOf } from "./api.js";
import { severities, severityOf } from "./conditions.js";
import { el } from "./dom.js";
import { fold, heading, instanceLink, missing, problem } from "./layout.js";
import { role } from "./overview.js";
import { about, filter, pageQuery, pager, ROWS } from "./paging.js";
import { recall, volumeUse } from "./usage.js";
import { count, megabytes, prose, quiet, sentence, state } from "./words.js";

// The scheduler asks the master for it.
const machines = occasional("agents?builtin=true", 5, { seconds: 60 });
const UNFOLDED = 24;
const WITH_STATE = 1000;
const BY_NUMBER = new Intl.Collator("en", { numeric: true });

// In a large service, only the instances that matter most are shown with their state.
export const statusQuery = () => `limit=${WITH_STATE}`;

export function load(_argument, page, status) {
  machines.renew(page.draw, false, pageQuery("machines", page));
  const isLarge = status.instances.length > ROWS;
  recall(page.draw, isLarge ? about(machines.body?.agents.flatMap((one) => one.instances) ?? []) : "");
}

export function show(_loaded, page) {
  if (!machines.body) return [heading("Machines"), missing(machines, "The list of machines")];
  const { agents, master_error } = machines.body;
  const { instances, conditions } = page.status;
  const known = { worst: severities(conditions), instances: new Map(instances.map((one) => [one.name, one])), conditions };
  const [field, matches] = filter("machines", "Filter machines", "Machine, zone, state, instance", page);
  const shown = agents.filter((one) => matches(one.host, one.zone, one.state, ...one.instances));
  const hasRegions = new Set(agents.map((one) => one.region).filter(Boolean)).size > 1;
  const zones = Map.groupBy(shown, (one) => [one.zone ? `Zone ${one.zone}` : "No zone", hasRegions && one.region].filter(Boolean).join(", region "));
  return [
    heading(count(totalOf(machines.body), "machine"), field),
    master_error && problem("The master does not respond, so machines may be missing: ", prose(master_error)),
    el("div.zones", [...zones.keys()].sort((a, b) => b.startsWith("Zone") - a.startsWith("Zone") || a.localeCompare(b)).map((name) => zone(name, zones.get(name), known, page))),
    page.choices.machines && !shown.length && el("p.quiet", "No machine matches the filter."),
    pager("machines", machines.body, page),
  ];
}

function zone(name, agents, known, page) {
  const comesFirst = (name) => known.worst.has(name) || known.instances.get(name)?.ready === false;
  const rank = (one) => (one.instances.some(comesFirst) ? 0 : one.instances.length + one.volumes.length ? 1 : 2);
  const sorted = agents.toSorted((a, b) => rank(a) - rank(b) || BY_NUMBER.compare(a.host, b.host));
  const list = (some) => some.map((one) => machine(one, known));
  const more = sorted.slice(UNFOLDED);
  return el(
    "section.zone",
    { key: name },
    el("h3", `${name} `, quiet(count(agents.length, "machine"))),
    list(sorted.slice(0, UNFOLDED)),
    more.length > 0 && fold(name, `${more.length} more`, page, () => list(more)),
  );
}

function machine(agent, { worst, instances, conditions }) {
  const { host, id, room, maintenance, without_it } = agent;
  const volume = (one) =>
    el(
      "div.volume",
      { key: one.id },
      quiet(one.path ?? one.id, one.state !== "in-use" && ` (${one.state}${one.instance ? `, of ${one.instance}` : ""})`),
      volumeUse(one, one.state === "in-use" && one.instance, conditions),
    );
  const isOf = (name) => (one) => one.instance === name && one.state === "in-use";
  const instance = (name) => {
    const one = instances.get(name);
    return el(
      "li",
      { key: name },
      el("div.line", instanceLink(name), one && [role(one), state(one.state, worst.get(name) ?? (one.ready && "good"))]),
      agent.volumes.filter(isOf(name)).map(volume),
    );
  };
  const others = agent.volumes.filter((one) => !agent.instances.some((name) => isOf(name)(one)));
  const severity = [...worst].find(([name]) => agent.instances.includes(name))?.[1] ?? severityOf(`agent ${host}`, conditions);
  return el(
    "article.machine",
    { key: id ?? host, "data-severity": severity },
    el("div.line", el("h4", host), el(agent.state === "active" ? "span.quiet" : "b", agent.state), maintenance && el("span.tag", `maintenance: ${maintenance}`)),
    el("ul", agent.instances.map(instance), others.map((one) => el("li", { key: one.id }, volume(one)))),
    (agent.instances.length > 0 || agent.volumes.some((one) => one.state === "move-target")) && el(without_it.service_down ? "p" : "p.quiet", "Without it: ", prose(sentence(without_it.text))),
    room && el("p.quiet", `Free: ${+room.cpus.toFixed(2)} CPUs, ${megabytes(room.mem_mb)} memory, ${megabytes(room.disk_mb)} disk`),
  );
}
