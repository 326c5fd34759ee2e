// All services of a framework, the worst verdict first; each has a page of its own.
import { HERE } from "./api.js";
import { VERDICTS, conditionList, served, total, verdict } from "./conditions.js";
import { command } from "./copy.js";
import { el } from "./dom.js";
import { start } from "./frame.js";
import { card, row, table } from "./layout.js";
import { filter, pageQuery, pager } from "./paging.js";
import { age, count, lacking, quiet } from "./words.js";

const rank = (one) => Object.keys(VERDICTS).indexOf(one.verdict);

function show(page) {
  const { status } = page;
  const all = status.services.length + status.left_out;
  const services = status.services.map((one) => ({ ...one, path: one.path.slice(1) })).sort((a, b) => rank(a) - rank(b));
  const pages = pager("services", status, page);
  const [field] = filter("services", "Filter services", "Name, health", page);
  const tally = Object.entries(status.verdicts).map(([word, number]) => `${number} ${word}`);
  const list = all
    ? table(["Service", "Clients", "Health", "Ready", "Last backup", "Conditions"], services.map(serviceRow))
    : [el("p", "This scheduler has no services. To list the ready-made ones:"), command("holdfast run")];
  return {
    name: count(all, "service"),
    main: el(
      "div.view",
      conditionList(page.status.conditions, page, HERE),
      card(["Services", page.long.has("services") && [quiet(tally.join(", ")), field]], list, pages),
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
    served(one),
    verdict(one.verdict),
    one.pods.map((pod) => el("div.whole", `${pod.ready} of ${pod.count} `, quiet(pod.type))),
    one.backups.map((backup) => el("div.whole", backup.last_backup ? `${age(backup.last_backup)} ago ` : `${lacking(backup)} `, quiet(backup.name))),
    [total(one) || "none", one.held && "; it waits for its turn"],
  );

start(show, (page) => pageQuery("services", page, "services"));
