// One instance: its conditions, its tasks, what they wrote last, and its volumes.
import { ask, part } from "./api.js";
import { conditionList, severities } from "./conditions.js";
import { command, commandLine } from "./copy.js";
import { el } from "./dom.js";
import { card, heading, picker, row, table } from "./layout.js";
import { buttons, failOver, pause, replace, restart, resume } from "./orders.js";
import { remarks, role, workInProgress } from "./overview.js";
import { about, ROWS } from "./paging.js";
import { cpus, measure, memory, plot, usageOf, volumeBar } from "./usage.js";
import { quiet, state } from "./words.js";

const LINES = 200;
const MOST_CHARACTERS = 500_000;
const TOO_FAST = "output is skipped: it is too much for this page. Use `holdfast logs -f`";

// Before the first answer, the service may be large.
export const statusQuery = (name, { status }) => (status && status.instances.length + status.left_out <= ROWS ? null : about([name]));

export async function load(name, page, status) {
  measure(page.draw, status.left_out ? about([name]) : "");
  const [instance, explained] = await Promise.all([ask(`instances/${part(name)}`), ask(`explain/${part(name)}?agents=${ROWS}`)]);
  return { instance, agents: Object.entries(explained.agents), byRule: explained.agents_by_rule, copies: explained.copies ?? [], output: await outputOf(instance, page) };
}

// What tasks wrote may have secrets: only operators read it.
async function outputOf(instance, { caller, choices, loaded }) {
  const tasks = instance.tasks.filter((task) => task.id).map((task) => task.name);
  if (caller.role !== "operator" || !tasks.length) return null;
  const task = tasks.includes(choices.task) ? choices.task : tasks[0];
  const stream = choices.stream ?? "stderr";
  const former = loaded.instance?.output;
  const read = (where) => ask(`instances/${part(instance.name)}/logs?${new URLSearchParams({ task, stream, ...where })}`);
  const same = former?.task === task && former.stream === stream && former.launch ? former : null;
  const added = (before, { launch, next, cursor, text }, notes) => {
    const noted = notes.map((note) => `${before ? "\n" : ""}[${note}]\n`).join("");
    return { tasks, task, stream, launch, next, cursor, text: (before + noted + text).slice(-MOST_CHARACTERS) };
  };
  try {
    if (same) {
      const more = await read({ offset: same.next, cursor: same.cursor, limit: MOST_CHARACTERS });
      // Text is added below what is there, which so stays where the reader looks at it.
      const restarted = more.launch === same.launch ? [] : ["the task was launched again"];
      if (!more.left) return added(same.text, more, [...restarted, ...more.gaps]);
    }
    const last = await read({ lines: LINES });
    return added(same?.text ?? "", last, same ? [TOO_FAST] : last.gaps);
  } catch (problem) {
    return { ...same, tasks, task, stream, problem };
  }
}

export function show({ instance, agents, byRule, copies, output }, page) {
  const { name, agent, zone } = instance;
  const listed = page.status.instances.find((one) => one.name === name);
  const conditions = page.status.conditions.filter((one) => one.instance === name);
  const told = [...remarks(instance, conditions), ...copies];
  const place = [agent && `on ${agent}`, zone && `in zone ${zone}`].filter(Boolean).join(" ");
  return [
    heading(
      name,
      state(instance.state, severities(conditions).get(name) ?? (listed?.ready && "good")),
      listed && role(listed),
      quiet(place),
      buttons(orders(instance), page),
    ),
    conditionList(conditions, page),
    workInProgress(page.status.work.filter((one) => one.kind === "move" && one.instance === name)),
    told.length > 0 && card("Details", told.map((content) => el("p", content))),
    agents.length > 0 && card("Placement", table(["Agent", "Why it does not fit"], agents.map(([host, rule]) => row(host, host, rule))), byRule && allAgents(byRule, name)),
    resources(name, listed?.volumes ?? [], conditions),
    card("Tasks", table(["Task", "State", "Last message"], instance.tasks.map((task) => taskRow(task, instance)))),
    output && outputOfTask(output, name, page),
  ];
}

const allAgents = (byRule, name) => [
  el("p.quiet", `All agents by the first rule that they fail: ${Object.entries(byRule).map(([rule, number]) => `${rule} (${number})`).join(", ")}.`),
  command(commandLine("explain", name, "--all")),
];

function resources(name, volumes, conditions) {
  const usage = usageOf(name);
  const tile = (title, ...content) => el("section.tile", { key: title }, el("h3", title), content);
  return [
    usage?.reason && el("p.quiet", `Use of resources is unknown: ${usage.reason}.`),
    el(
      "div.tiles",
      usage && !usage.reason && [tile("CPUs", cpus(usage)), tile("Memory", memory(usage))],
      volumes.map((one) => tile(`Volume ${one.path}`, volumeBar(one, name, conditions), plot(one, true), el("code.quiet", one.id))),
    ),
  ];
}

function orders({ name, tasks, volumes, agent }) {
  if (!tasks.some((task) => task.id)) return []; // it was never launched
  const isPaused = tasks.some((task) => task.status?.startsWith("PAUS"));
  return [isPaused ? resume(name) : pause(name), restart(name), ...(agent && volumes.some((one) => one.storage) ? [failOver(name)] : []), replace(name)];
}

function taskRow({ name, status, ready, message }, instance) {
  const word = !status ? "not launched" : status === "RUNNING" && !ready ? "not ready" : status;
  return row(name, name.slice(instance.name.length + 1), state(word, word === "RUNNING" && "good"), message);
}

function outputOfTask({ tasks, task, stream, text, problem }, name, page) {
  const options = (names) => names.map((one) => [one, one]);
  return card(
    [
      "Output",
      tasks.length > 1 && picker("Task", options(tasks), task, (task) => page.chooseAndLoad({ task })),
      picker("Stream", options(["stderr", "stdout"]), stream, (stream) => page.chooseAndLoad({ stream })),
    ],
    problem && el("p.quiet", problem.message),
    text !== undefined &&
      el("pre.output", { tabindex: 0, role: "group", "aria-label": `What ${task} wrote to ${stream}` }, text || "Nothing was written."),
    command(commandLine("logs", name)),
  );
}
