// Orders to the scheduler. Each shows the command that does the same, and is given in a dialog.
import { html, nothing } from "./lit/lit-html.js";
import { HERE, ask, part } from "./api.js";
import { megabytes } from "./words.js";

// `verb` is on the button, `target` what it is for; `command` are the words after `holdfast`.
// `confirm` is a name to type first; `look` asks the scheduler for what there is to say before.

export const restart = (pod) => ({
  ...{ verb: "Restart", target: pod, command: ["pod", "restart", pod], canForce: true },
  path: `pod/${part(pod)}/restart`,
  text: "Its tasks stop, and start again on the same agent and volumes.",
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
export const restartPlan = forPlan("Restart", "restart", "restart", "Its tasks are launched again, in turn.");
export const forcePlan = forPlan("Force", "forceComplete", "force", "It counts as complete, whatever its tasks do.");

export const restore = (volume) => ({
  ...{ verb: "Restore", target: volume.id, command: ["volumes", "restore", volume.id], canForce: true },
  path: `volumes/${part(volume.id)}/restore`,
  text: `${volume.pod} stops, if it runs, and starts on this volume. Its present volume is kept.`,
});

export const destroy = (volume) => ({
  ...{ verb: "Destroy", target: volume.id, confirm: volume.id, why: "to destroy it with all data" },
  command: ["volumes", "destroy", volume.id, ...(volume.owner ? ["--owner", volume.owner] : [])],
  ...{ path: `volumes/${part(volume.id)}`, method: "DELETE", query: volume.owner ? { owner: volume.owner } : {} },
  text:
    `${megabytes(volume.size)} on agent ${volume.agent}${volume.pod ? `, once of ${volume.pod}` : ""}: ${volume.state},` +
    ` ${volume.reason}. All data on it is lost. This cannot be undone.`,
});

const quoted = (word) => (/^[\w./:@=-]+$/.test(word) ? word : `'${word}'`);

function commandLine({ command, forced }) {
  // Of one service of many, the address says which.
  const where = HERE.includes("/v1/service/") ? ["--url", HERE] : [];
  return ["holdfast", ...where, ...command, ...(forced ? ["--force"] : [])].map(quoted).join(" ");
}

// A button for the order; nothing for who may only read.
export function button(order, page) {
  if (page.caller?.role !== "operator") return nothing;
  const name = `${order.verb} ${order.target}`;
  return html`<button type="button" aria-label=${name} title=${commandLine(order)} @click=${() => open(order, page)}>
    ${order.verb}
  </button>`;
}

async function open(order, page) {
  const change = (changes) => page.choose({ order: { ...page.choices.order, ...changes } });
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
  return html`<dialog aria-labelledby="order" @close=${() => page.choose({ order: null })}>
    ${order ? (order.answer ? done(order) : form(order, page)) : nothing}
  </dialog>`;
}

const done = (order) => html`
  <h2 id="order">${order.verb} ${order.target}</h2>
  <p role="status">${order.answer}</p>
  <menu><button type="button" autofocus @click=${close}>Close</button></menu>
`;

const form = (order, page) => html`<form @submit=${(event) => give(event, order, page)}>
  <h2 id="order">${order.verb} ${order.target}</h2>
  <p>${order.text}</p>
  ${order.confirm
    ? html`<label>
        Type <b>${order.confirm}</b> ${order.why}
        <input autocomplete="off" spellcheck="false" .value=${order.typed} @input=${(event) => order.change({ typed: event.target.value })} />
      </label>`
    : nothing}
  ${order.problem ? html`<p class="problem" role="alert">${order.problem.message}</p>` : nothing}
  ${order.canForce && order.problem?.status === 409
    ? html`<label>
        <input type="checkbox" .checked=${Boolean(order.forced)} @change=${(event) => order.change({ forced: event.target.checked })} />
        Ignore max-unavailable and the disruption check
      </label>`
    : nothing}
  <p class="quiet">On the command line: <code>${commandLine(order)}</code></p>
  <menu>
    <button type="button" @click=${close}>Cancel</button>
    <button class="do" ?disabled=${!order.isReady || (order.confirm && order.typed.trim() !== order.confirm)}>
      ${order.verb}
    </button>
  </menu>
</form>`;

async function give(event, order, page) {
  event.preventDefault();
  order.change({ isReady: false, problem: null });
  const query = new URLSearchParams({ ...order.query, ...(order.forced && { force: "true" }) });
  if (order.path.startsWith("pod/")) query.set("message", "true");
  try {
    const { message } = await ask(`${order.path}?${query}`, { method: order.method ?? "POST" });
    order.change({ answer: message });
    page.refresh();
  } catch (problem) {
    order.change({ problem, isReady: true });
  }
}
