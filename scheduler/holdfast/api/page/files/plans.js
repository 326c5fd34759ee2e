// Plans as trees. What is complete is folded away.
import { ask, part } from "./api.js";
import { severityOf } from "./conditions.js";
import { el } from "./dom.js";
import { card, fold } from "./layout.js";
import { buttons, forcePlan, pausePlan, restartPlan, resumePlan, resumeTriggers, startPlan, stopPlan, suspendTriggers } from "./orders.js";
import { ROWS } from "./paging.js";
import { count, prose, quiet, state } from "./words.js";

const BUILT_IN = ["deploy", "recovery", "decommission"];

export async function load() {
  const names = await ask("plans");
  const plans = await Promise.all(names.map((name) => ask(`plans/${part(name)}?limit=${ROWS}`)));
  return { plans: plans.map((plan, index) => ({ name: names[index], ...plan })) };
}

export const show = ({ plans }, page) => plans.map((plan) => planTree(plan, page));

const isComplete = ({ status }) => status === "COMPLETE";

const status = (one, severity) => state(one.status, severity ?? (isComplete(one) && "good"));

// A phase lists only some of its steps, and counts all.
const stepsIn = (phases, wanted) =>
  phases.flatMap((phase) => Object.entries(phase.counts)).reduce((sum, [word, number]) => sum + (!wanted || word === wanted ? number : 0), 0);

function unlisted(plan, phase) {
  const listed = Map.groupBy(phase.steps, (step) => step.status);
  const more = Object.entries(phase.counts).map(([word, number]) => [word, number - (listed.get(word)?.length ?? 0)]);
  const words = more.filter(([, number]) => number > 0).map(([word, number]) => `${number} ${word}`);
  return stepsIn([phase]) > phase.steps.length && el("p.quiet", prose(`Not listed here: ${words.join(", ")}. \`holdfast plan show ${plan}\` lists all.`));
}

function planTree(plan, page) {
  const { name, phases } = plan;
  const all = stepsIn(phases);
  const isOwn = !BUILT_IN.includes(name);
  const { triggers } = plan;
  const isBetweenRuns = triggers && triggers.latest_run?.state !== "open" && !isComplete(plan);
  const isNew = isOwn && plan.interrupted && (isBetweenRuns || stepsIn(phases, "PENDING") === all);
  const order = isOwn ? (plan.interrupted || isComplete(plan) ? startPlan : stopPlan) : plan.interrupted ? resumePlan : pausePlan;
  const tree = () => el("ul.tree", phases.map((phase) => phaseTree(name, phase, page)));
  return card(
    [
      name,
      isNew ? state("not started") : status(plan, severityOf(`plan ${name}`, page.status.conditions)),
      all > 0 && quiet(`${stepsIn(phases, "COMPLETE")} of ${count(all, "step")}`),
      buttons([order(name), ...(triggers ? [(triggers.suspended ? resumeTriggers : suspendTriggers)(name)] : [])], page),
    ],
    [...plan.errors, plan.stopped].filter(Boolean).map((text) => el("p.problem", prose(text))),
    plan.notes.map((text) => el("p.quiet", prose(text))),
    phases.length > 0 && (isNew || isComplete(plan) ? fold(`plan ${name}`, count(phases.length, "phase"), page, tree) : tree()),
  );
}

function phaseTree(plan, phase, page) {
  const left = phase.steps.filter((step) => !isComplete(step));
  const done = phase.steps.filter(isComplete);
  const orders = [
    phase.interrupted || left.some((step) => step.status === "WAITING") ? resumePlan : pausePlan,
    ...(left.length ? [forcePlan] : []),
    restartPlan,
  ];
  const list = (steps) => el("ul", steps.map((step) => stepLine(plan, phase, step, page)));
  return el(
    "li",
    { key: phase.name },
    el("div.line", el("h3", phase.name), status(phase), quiet(phase.strategy), buttons(orders.map((make) => make(plan, phase.name)), page)),
    list(left),
    done.length > 0 && fold(`phase ${plan} ${phase.name}`, `${count(done.length, "step")} complete`, page, () => list(done)),
    unlisted(plan, phase),
  );
}

function stepLine(plan, phase, step, page) {
  const orders = [...(isComplete(step) ? [] : [forcePlan]), restartPlan].map((make) => make(plan, phase.name, step.name));
  return el("li.line", { key: step.name }, el("span", step.name), status(step), el("span.cause", prose(step.message)), buttons(orders, page));
}
