// Orders to the scheduler. Each shows the command that does the same, and is given in a dialog.
import { ask, part } from "./api.js";
import { command, commandLine } from "./copy.js";
import { el } from "./dom.js";
import { megabytes } from "./words.js";

// `verb` is on the button, `target` what it is for; `command` are the words after `holdfast`.
// `confirm` is a name to type first; `look` asks the scheduler for what there is to say before.

export const restart = (pod) => ({
  ...{ verb: "Restart", target: pod, command: ["pod", "restart", pod], canForce: true },
  path: `pod/${part(pod)}/restart`,
  text: "Its tasks stop, and start again on the same agent and volumes.",
});

export const failOver = (pod) => ({
  ...{ verb: "Fail over", target: pod, command: ["pod", "failover", pod], canForce: true },
  path: `pod/${part(pod)}/failover`,
  forces: "Also if Mesos says that it runs, or its storage does not respond",
  text: "It starts on another agent, with its data. What it has written without a sync is lost, as in a power cut.",
});

export const replace = (pod) => ({
  ...{ verb: "Replace", target: pod, command: ["pod", "replace", pod], canForce: true },
  path: `pod/${part(pod)}/replace`,
  text: "",
  async look() {
    const loss = await ask(`pod/${part(pod)}/replace`);
    if (!loss.only_copy && loss.may_still_write.length) {
      return { text: loss.message, confirm: pod, why: "if that task has stopped", query: { stopped: pod } };
    }
    return loss.only_copy
      ? { text: loss.message, confirm: pod, why: "to start it EMPTY", query: { empty: pod } }
      : { text: loss.message };
  },
});

export const pause = (pod) => ({
  ...{ verb: "Pause", target: pod, command: ["pod", "pause", pod], canForce: true },
  path: `pod/${part(pod)}/pause`,
  text: "For debugging: its tasks only sleep, with their volumes, until they are resumed.",
});

export const resume = (pod) => ({
  ...{ verb: "Resume", target: pod, command: ["pod", "resume", pod] },
  path: `pod/${part(pod)}/resume`,
  text: "Its paused tasks run again.",
});

function forPlan(verb, action, word, text) {
  return (plan, phase, step) => {
    const query = { ...(phase && { phase }), ...(step && { step }) };
    return {
      ...{ verb, text, query, target: [plan, phase, step].filter(Boolean).join(" ") },
      command: ["plan", word, plan, phase, step].filter(Boolean),
      path: `plans/${part(plan)}/${action}`,
    };
  };
}

export const startPlan = forPlan("Start", "start", "start", "It begins at its first step.");
export const stopPlan = forPlan("Stop", "stop", "stop", "Its one-off tasks end. The next start begins at the first step.");
export const pausePlan = forPlan("Pause", "interrupt", "pause", "No new steps start; running ones finish.");
export const resumePlan = forPlan("Resume", "continue", "resume", "It goes on. Where canaries wait, the next one starts.");
export const suspendTriggers = forPlan("Pause", "interrupt", "pause", "It does not start automatically until you resume it. Running steps finish.");
export const resumeTriggers = forPlan("Resume", "continue", "resume", "It starts automatically again, and immediately if it is due.");
export const restartPlan = forPlan("Restart", "restart", "restart", "Its tasks are launched again, in turn.");
export const forcePlan = forPlan("Force", "forceComplete", "force", "It counts as complete, whatever its tasks do.");

export const restore = (volume) => ({
  ...{ verb: "Restore", target: volume.id, command: ["volumes", "restore", volume.id], canForce: true },
  path: `volumes/${part(volume.id)}/restore`,
  text:
    `${volume.pod} stops, if it runs, and starts on this volume. Its present volume is kept.` +
    (volume.replicated && volume.state === "foreign" ? " If another installation still uses this volume, it is cut off from it." : "") +
    (volume.gives_up ? ` ${volume.gives_up}. If you want the present data there, and not this volume's, type: ${commandLine("pod", "move", volume.pod, "--to", volume.agent)}` : ""),
});

export const destroy = (volume) => ({
  ...{ verb: "Destroy", target: volume.id, confirm: volume.id, why: "to destroy it with all data" },
  command: ["volumes", "destroy", volume.id, ...(volume.owner ? ["--owner", volume.owner] : [])],
  ...{ path: `volumes/${part(volume.id)}`, method: "DELETE", query: volume.owner ? { owner: volume.owner } : {} },
  text:
    `${megabytes(volume.size)} ${volume.replicated ? `in storage ${volume.replicated.storage.name}` : `on agent ${volume.agent}`}${volume.pod ? `, once of ${volume.pod}` : ""}: ${volume.state},` +
    ` ${volume.reason}. ${volume.last_copy ? `${volume.last_copy}. ` : ""}All data on it is lost${volume.replicated?.snapshots ? ", and so are its snapshots" : ""}. This cannot be undone.`,
});

export const restoreSnapshot = (snapshot) => ({
  ...restore(snapshot),
  text: `${snapshot.pod} stops, if it runs, and starts on a copy of this snapshot, without what was written since. Its present volume is kept.`,
});

export const destroySnapshot = ({ id }) => ({
  ...{ verb: "Destroy", target: id, confirm: id, why: "to destroy the snapshot" },
  ...{ command: ["volumes", "destroy", id], path: `volumes/${part(id)}`, method: "DELETE" },
  text: "The volume itself is not changed. This cannot be undone.",
});

export const backUp = (backup) => ({
  ...startPlan(backup.plan),
  ...{ verb: "Start", target: `backup ${backup.name}`, command: ["backup", "now", backup.name] },
  text: `Makes a backup now, in the repository ${backup.repository}.`,
});

const lineOf = (order) => commandLine(...order.command, ...(order.forced ? ["--force"] : []));

// Buttons for the orders; nothing for who may only read.
export function buttons(orders, page) {
  if (page.caller?.role !== "operator" || !orders.length) return null;
  const button = (order) => {
    const name = `${order.verb} ${order.target}`;
    const onclick = () => open(order, page);
    return el("button", { key: name, type: "button", "aria-label": name, title: lineOf(order), onclick }, order.verb);
  };
  return el("span.orders", orders.map(button));
}

async function open(order, page) {
  // A late answer must not reach the dialog of another order.
  const change = (changes) => page.choices.order?.change === change && page.choose({ order: { ...page.choices.order, ...changes } });
  page.choose({ order: { ...order, typed: "", isReady: !order.look, change } });
  document.querySelector("dialog").showModal();
  try {
    if (order.look) change({ ...(await order.look()), isReady: true });
  } catch (problem) {
    change({ problem });
  }
}

const close = () => document.querySelector("dialog").close();

export function dialog(page) {
  const { order } = page.choices;
  const onclose = ({ target }) => target.open || page.choose({ order: null });
  return el("dialog", { "aria-labelledby": "order", onclose }, order && (order.answer ? done(order) : form(order, page)));
}

const title = (order) => el("h2", { id: "order" }, `${order.verb} ${order.target}`);

const done = (order) => [
  title(order),
  el("p", { role: "status" }, order.answer),
  el("menu", el("button", { type: "button", onclick: close }, "Close")),
];

function form(order, page) {
  const oninput = ({ target }) => order.change({ typed: target.value });
  const onchange = ({ target }) => order.change({ forced: target.checked });
  const isConfirmed = !order.confirm || order.typed.trim() === order.confirm;
  return el(
    "form",
    { onsubmit: (event) => give(event, order, page) },
    title(order),
    el("p.text", order.text),
    order.confirm &&
      el(
        "label.confirm",
        ["Type ", el("b", order.confirm), ` ${order.why}`],
        el("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", oninput }),
      ),
    order.problem && el("p.problem", { role: "alert" }, order.problem.message),
    order.canForce &&
      (order.forced || order.problem?.status === 409) &&
      el("label", el("input", { type: "checkbox", checked: Boolean(order.forced), onchange }), ` ${order.forces ?? "Ignore max-unavailable and the disruption check"}`),
    el("p.quiet", "On the command line:"),
    command(lineOf(order)),
    el(
      "menu",
      el("button", { type: "button", autofocus: !order.confirm, onclick: close }, "Cancel"),
      el("button.do", { disabled: !order.isReady || !isConfirmed }, order.verb),
    ),
  );
}

async function give(event, order, page) {
  event.preventDefault();
  order.change({ isReady: false, problem: null });
  const query = new URLSearchParams({ ...order.query, ...(order.forced && { force: "true" }) });
  if (order.path.startsWith("pod/")) query.set("message", "true");
  try {
    const { message } = await ask(`${order.path}?${query}`, { method: order.method ?? "POST", seconds: 120 });
    order.change({ answer: message });
    document.querySelector("dialog[open] menu button")?.focus();
    page.refresh();
  } catch (problem) {
    order.change({ problem, isReady: true });
  }
}
