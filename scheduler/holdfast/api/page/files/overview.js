// The conditions, the work in progress, and the instances: those with conditions first.
import { ask } from "./api.js";
import { conditionList, severities, unlisted } from "./conditions.js";
import { command, commandLine } from "./copy.js";
import { el } from "./dom.js";
import { card, instanceLink, row, table } from "./layout.js";
import { buttons, failOver, replace } from "./orders.js";
import { about, filter, pager } from "./paging.js";
import { copies, health } from "./storage.js";
import { bar, cpus, measure, memory, unmeasured, usageOf, volumeUse } from "./usage.js";
import { age, count, duration, lacking, moment, prose, quiet, state } from "./words.js";

export async function load(_argument, page, status) {
  const shown = status.left_out ? about(status.instances.map((one) => one.name)) : "";
  measure(page.draw, shown);
  const { pods } = await ask(`explain?agents=0&${shown}`);
  const { actions = [], remedies = {} } = pods.length && page.caller.role === "operator" ? await ask(`recover?${shown}`) : {};
  // A button must not stand out for a way that keeps less data than another one.
  const isBest = ({ action, loss }) => {
    const best = remedies[loss?.pod]?.find((one) => one.command);
    return !remedies[loss?.pod] || best?.command === `holdfast ${action}`;
  };
  return {
    explained: new Map(pods.map((one) => [one.name, one])),
    replaceable: new Set(actions.filter(isBest).map((one) => one.loss?.pod)),
    proposed: new Set(actions.map((one) => one.action)),
  };
}

export function show({ explained, replaceable, proposed }, page) {
  const { status } = page;
  const [field, matches] = filter("filter", "Filter instances", "Name, role, state, agent, zone", page);
  const all = status.instances.length + status.left_out;
  const worst = severities(status.conditions);
  const conditionsOf = Map.groupBy(status.conditions, (one) => one.instance);
  const ranks = new Map([...worst.keys()].map((name, index) => [name, index]));
  const rank = (one) => ranks.get(one.name) ?? ranks.size + Number(one.ready);
  const shown = status.instances.filter((one) => matches(one.name, one.role, one.state, one.agent, one.zone)).sort((a, b) => rank(a) - rank(b));
  const instanceRow = (one) => {
    const used = usageOf(one.name);
    const its = conditionsOf.get(one.name) ?? [];
    const isToldAbove = its.some(({ subject, severity }) => subject === one.name && severity !== "info");
    const told = explained.has(one.name) && !isToldAbove ? remarks(explained.get(one.name), its) : [];
    return row(
      one.name,
      [instanceLink(one.name), " ", role(one)],
      [
        state(one.state, worst.get(one.name) ?? (one.ready && "good")),
        replaceable.has(one.name) && buttons([replace(one.name)], page),
        proposed.has(`pod failover ${one.name}`) && buttons([failOver(one.name)], page),
        told.map((content) => el("p.remark", content)),
      ],
      one.agent && [one.agent, " ", one.zone && el("span.quiet.whole", `zone ${one.zone}`)],
      used && cpus(used),
      used && memory(used),
      one.volumes.map((volume) => el("div", one.volumes.length > 1 && quiet(volume.path), volumeUse(volume, one.name, status.conditions))),
    );
  };
  return [
    conditionList(status.conditions, page),
    unlisted(status),
    tiles(status),
    workInProgress(status.work),
    card(
      [count(all, "instance"), field],
      unmeasured(),
      shown.length
        ? table(["Instance", "State", "Agent", "CPUs", "Memory", "Volumes"], shown.map(instanceRow))
        : all > 0 && el("p.quiet", "No instance matches the filter."),
      pager("filter", status, page),
    ),
    status.clients.length > 0 && card("Connect", connectCommands(status)),
  ];
}

// What the conditions do not say already.
export function remarks({ reason, cause, decision, advice = [] }, conditions) {
  const isNew = (text) => !conditions.some((one) => one.text.includes(text));
  return [
    reason && isNew(reason) && prose(reason),
    cause && isNew(cause.text) && !reason?.includes(cause.text) && failure(cause),
    decision?.deadline && [decision.keeps_data ? "It fails over with its data at " : "It is replaced at ", moment(decision.deadline), ", if it is not back by then."],
    ...advice.map((text) => prose(text)),
  ].filter(Boolean);
}

function failure({ task, kind, text, at, times, first }) {
  if (kind === "not_ready") return `${task} has not been ready for ${age(at)}: ${text}`;
  return `${task} failed${times > 1 ? ` ${times} times in ${duration(at - first)}, last` : ""} ${age(at)} ago: ${text}`;
}

export const connectCommands = ({ clients }) => clients.map((name) => command(commandLine("connect", ...(clients.length > 1 ? [name] : []))));

export const role = (one) => one.role && el(one.role === "follower" ? "span.quiet" : "span.tag", { title: one.leads.join(", ") || null }, one.role);

function tiles({ pods, leaders, instances, backups, storages = [], drills, conditions }) {
  const tile = (title, value, note) => el("div.tile", { key: title }, el("dt", title), el("dd.value", value), note && el("dd.quiet", note));
  const led = [...Map.groupBy(Object.keys(leaders), (endpoint) => leaders[endpoint])];
  return el(
    "dl.tiles",
    pods.map((pod) => tile(`Pod ${pod.type}`, `${pod.ready} of ${pod.count}`, "ready")),
    led.map(([name, endpoints]) => {
      const agent = instances.find((one) => one.name === name)?.agent;
      return tile(led.length > 1 ? `Leader (${endpoints.join(", ")})` : "Leader", name ? instanceLink(name) : "none", agent && `on ${agent}`);
    }),
    storages.map((one) => tile(`Storage ${one.name}`, el("a", { href: "#/volumes" }, health(one, conditions)), copies(one))),
    backups.map((one) => tile(`Backup ${one.name}`, el("a", { href: "#/backups" }, one.last_backup ? `${age(one.last_backup)} ago` : lacking(one)), testRestore(one))),
    drills?.running && tile("Drill under way", drills.running.drill, `for ${age(drills.running.began)}: ${drills.running.description}`),
    drills?.last && tile(`Last drill: ${drills.last.drill}`, drills.last.result.replace("failed", "FAILED"), drilled(drills.last)),
    drills && !drills.running && !drills.last && tile("Drills", "none yet", "enabled"),
  );
}

const drilled = ({ ended, figures: { acknowledged, lost } }) =>
  `${age(ended)} ago; ${count(acknowledged, "write")}, ${lost === null ? "not read back" : `${lost} lost`}`;

export const testRestore = ({ last_test_restore: at, test_restore_passed: passed, coverage }) =>
  coverage === "lost" ? "nothing to restore" : passed === null ? "no test restore yet" : `test restore ${passed ? "passed" : "FAILED"}${at ? ` ${age(at)} ago` : ""}`;

export const workInProgress = (work) => work.length > 0 && card("In progress", el("ul.work", work.map(progress)));

const progress = ({ kind, name, instance, since, done, total, text }) =>
  el(
    "li",
    { key: `${kind} ${name} ${instance}` },
    el("div.line", el("span.cause", prose(text)), since > 0 && el("span.since", `for ${age(since)}`)),
    total > 0 && done > 0 && bar(done / total, `${Math.min(100, Math.floor((100 * done) / total))} %`),
  );
