// Replicated volumes: how their storage is, who holds them, and their snapshots.
import { el } from "./dom.js";
import { card, instanceLink, row, table } from "./layout.js";
import { buttons, destroySnapshot, restoreSnapshot } from "./orders.js";
import { ago, count, prose, quiet, state, volumeId } from "./words.js";

const zones = (storage) =>
  Object.entries(storage.zones)
    .map(([name, share]) => (share < 1 ? `${name} (${Math.round(100 * share)} %)` : name))
    .join(", ");

export const copies = (storage) =>
  storage.copies_wanted === null ? "copies not known" : `${storage.copies ?? "?"} of ${storage.copies_wanted} copies${zones(storage) && ` in zones ${zones(storage)}`}`;

// It has the colour of the worst condition of the storage.
export const health = ({ name, health }, conditions) =>
  state(health, conditions.find(({ subject }) => subject === `storage ${name}`)?.severity ?? (health === "healthy" && "good"));

// `use` shows how full a volume is.
export function replicatedCard(volumes, use, conditions) {
  const volumeRow = (one) => {
    const { storage, holder, nearest_copy } = one.replicated;
    return row(
      one.id,
      volumeId(one.id),
      [instanceLink(one.pod), " ", quiet(one.path)],
      holder,
      use(one),
      [storage.name, " ", health(storage, conditions)],
      [copies(storage), nearest_copy && el("p.remark", nearest_copy)],
      prose(one.reason),
    );
  };
  return card(["Replicated", quiet(count(volumes.length, "volume"))], table(["Volume", "Instance", "Holder", "Used", "Storage", "Copies", "Remark"], volumes.map(volumeRow)));
}

export function snapshotsCard({ snapshots, doubts }, page) {
  const snapshotRow = (one) =>
    row(one.id, volumeId(one.id), state(one.state), [instanceLink(one.pod), " ", quiet(one.path)], one.at && ago(one.at), [
      one.state === "taken" && buttons([restoreSnapshot(one), destroySnapshot(one)], page),
      prose(one.reason),
    ]);
  return card(
    ["Snapshots", quiet(count(snapshots.length, "snapshot"))],
    doubts.map((why) => el("p.quiet", prose(`The list may be incomplete or outdated: ${why}`))),
    snapshots.length > 0 && table(["Snapshot", "State", "Instance", "Taken", "Remark"], snapshots.map(snapshotRow)),
  );
}
