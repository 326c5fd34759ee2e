// All services of a framework, the worst verdict first; each has a page of its own.
import { HERE, ask } from "./api.js";
import { VERDICTS, conditionList, total, verdict } from "./conditions.js";
import { command } from "./copy.js";
import { el } from "./dom.js";
import { start } from "./frame.js";
import { card, row, table } from "./layout.js";
import { age, count, lacking, quiet } from "./words.js";

async function load(page) {
  page.loaded = new Map((await ask("multi")).map((one) => [one.service, one]));
}

const rank = (one) => Object.keys(VERDICTS).indexOf(one.verdict);

function show(page) {
  // A service that was added between the two answers is shown after the next ones.
  const services = page.status.services
    .filter((one) => page.loaded.has(one.service))
    .map((one) => ({ ...one, path: page.loaded.get(one.service).path.slice(1), held: page.loaded.get(one.service).held }))
    .sort((a, b) => rank(a) - rank(b));
  const list = services.length
    ? table(["Service", "Verdict", "Ready", "Last backup", "Conditions"], services.map(serviceRow))
    : [el("p", "This scheduler has no services. To list the ready-made ones:"), command("holdfast run")];
  return {
    name: count(services.length, "service"),
    main: el(
      "div.view",
      conditionList(page.status.conditions, page, HERE),
      card("Services", list),
      services.map((one) => conditionsOf(one, page)),
    ),
  };
}

// Those of the scheduler are shown once, at the top.
function conditionsOf(one, page) {
  const own = one.conditions.filter((condition) => condition.service);
  const more = total(one) - one.conditions.length;
  return (
    own.length > 0 &&
    el(
      "section",
      { key: one.service },
      el("h2", `Conditions of ${one.service}`),
      conditionList(own, page, HERE + one.path),
      more > 0 && el("p", el("a", { href: one.path }, `${more} more on its page`)),
    )
  );
}

const serviceRow = (one) =>
  row(
    one.service,
    el("a.name", { href: one.path }, one.service),
    verdict(one.verdict),
    one.pods.map((pod) => el("div.whole", `${pod.ready} of ${pod.count} `, quiet(pod.type))),
    one.backups.map((backup) => el("div.whole", backup.last_backup ? `${age(backup.last_backup)} ago ` : `${lacking(backup)} `, quiet(backup.name))),
    [total(one) || "none", one.held && "; it waits for its turn"],
  );

start(show, load);
