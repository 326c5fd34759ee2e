// All volumes, those that no instance uses first.
import { ask, totalOf } from "./api.js";
import { el } from "./dom.js";
import { card, heading, instanceLink, row, table } from "./layout.js";
import { buttons, destroy, restore } from "./orders.js";
import { about, filter, pageQuery, pager, ROWS } from "./paging.js";
import { replicatedCard, snapshotsCard } from "./storage.js";
import { recall, volumeUse } from "./usage.js";
import { count, duration, megabytes, prose, quiet, state, volumeId } from "./words.js";

export async function load(_argument, page) {
  const volumes = await ask(`volumes?${pageQuery("volumes", page)}`);
  const isLong = page.long.has("volumes") || totalOf(volumes) > ROWS;
  recall(page.draw, isLong ? about(volumes.map((one) => one.pod).filter(Boolean)) : "");
  return { volumes, snapshots: volumes.some((one) => one.replicated) && (await ask("volumes/snapshots")) };
}

export function show({ volumes, snapshots }, page) {
  const left = volumes.filter((one) => one.state !== "in-use");
  const used = volumes.filter((one) => one.state === "in-use" && !one.replicated);
  const replicated = volumes.filter((one) => one.state === "in-use" && one.replicated);
  const id = (one) => volumeId(one.id);
  const owner = (one) => one.pod && [instanceLink(one.pod), " ", quiet(one.path)];
  const use = (one) =>
    volumeUse({ id: one.id, path: one.path, size_mb: one.size, used_mb: one.used, used_as_of: one.used_as_of }, one.state === "in-use" && one.pod, page.status.conditions);
  const leftRow = (one) =>
    row(one.id, id(one), state(one.state), owner(one), one.replicated ? `storage ${one.replicated.storage.name}` : one.agent, megabytes(one.size), [
      buttons(orders(one), page),
      prose(one.reason),
      one.age !== null && quiet(` for ${duration(one.age)}`),
      one.last_copy && el("div", prose(one.last_copy)),
    ]);
  const usedRow = (one) => row(one.id, id(one), owner(one), one.agent, use(one), one.disk && megabytes(one.disk.free), prose(one.reason));
  const pages = pager("volumes", volumes, page);
  const [field] = filter("volumes", "Filter volumes", "Id, state, instance, agent", page);
  return [
    page.long.has("volumes") && heading(count(totalOf(volumes), "volume"), field),
    pages,
    left.length > 0 && card(["Not in use", quiet(count(left.length, "volume"))], table(["Volume", "State", "Instance", "Agent", "Size", "Reason"], left.map(leftRow))),
    (used.length > 0 || !snapshots) &&
      card(
        ["In use", quiet(count(used.length, "volume"))],
        used.length > 0 && table(["Volume", "Instance", "Agent", "Used", "Disk free", "Remark"], used.map(usedRow)),
      ),
    replicated.length > 0 && replicatedCard(replicated, use, page.status.conditions),
    snapshots && snapshotsCard(snapshots, page),
  ];
}

const orders = (one) => ({ retired: [...(one.half_copy ? [] : [restore(one)]), destroy(one)], quarantined: [destroy(one)], foreign: [...(one.replicated ? [restore(one)] : []), destroy(one)] })[one.state] ?? [];
