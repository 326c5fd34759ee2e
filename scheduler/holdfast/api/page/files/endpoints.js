// Where clients reach the service.
import { ask, part } from "./api.js";
import { command } from "./copy.js";
import { el } from "./dom.js";
import { card } from "./layout.js";
import { connectCommands } from "./overview.js";
import { ROWS } from "./paging.js";

export async function load() {
  const names = await ask("endpoints");
  // The endpoint of the leader has no answer while there is no leader.
  const answer = (name) =>
    ask(`endpoints/${part(name)}`).then(
      (body) => ({ name, body }),
      (problem) => ({ name, problem }),
    );
  return { endpoints: await Promise.all(names.map(answer)) };
}

export const show = ({ endpoints }, { status }) => [
  status.clients.length > 0 && card("Connect", connectCommands(status)),
  endpoints.length ? endpoints.map((one) => card(`Endpoint ${one.name}`, content(one))) : el("p.quiet", "The service advertises no ports."),
];

function content({ body, problem }) {
  if (problem) return el("p.note", problem.message);
  // An endpoint that the service defines itself may be a text.
  if (typeof body === "string") return command(body.trim());
  const names = [body.vip, ...(body.dns ?? [])].filter(Boolean);
  const more = (lines) => lines.length > ROWS && el("p.quiet", `and ${lines.length - ROWS} more, which `, el("code", "holdfast endpoints"), " lists");
  const list = (title, lines) => el("div", el("h3.quiet", title), lines.length ? command(lines.slice(0, ROWS).join("\n")) : "none", more(lines));
  return el("div.addresses", list("Addresses", body.address), names.length > 0 && list("DNS names", names));
}
