// Asks the scheduler's API. Paths are relative to the page, which so works behind any proxy.

// Where the page is, without the password that somebody may have put into the address.
export const HERE = location.origin + location.pathname;

// The address of this service if it is one of many: commands need it.
export const OWN_URL = HERE.includes("/v1/service/") ? HERE : null;

export class Problem extends Error {
  constructor(message, status = 0) {
    super(message);
    this.status = status;
  }
}

// A segment of a path: a name that an operator chose.
export const part = encodeURIComponent;

// Without a limit, a scheduler that hangs would leave its last verdict on the page.
const ANSWER_SECONDS = 20;

const totals = new WeakMap();

// How long the whole list is of which an answer has a page.
export const totalOf = (body) => totals.get(body) ?? 0;

export async function ask(path, { method = "GET", seconds = ANSWER_SECONDS } = {}) {
  let answer, text, body;
  try {
    answer = await fetch(`${HERE}v1/${path}`, { cache: "no-cache", method, signal: AbortSignal.timeout(seconds * 1000) });
    text = await answer.text();
  } catch (error) {
    const what = error.name === "TimeoutError" ? `has not responded within ${seconds} s` : "cannot be reached";
    const order = method === "GET" ? "" : " See under Events whether the command was carried out.";
    throw new Problem(`The scheduler ${what}. Tasks keep running.${order}`);
  }
  // Only an endpoint that the service defines itself is a text.
  if (answer.ok && path.startsWith("endpoints/") && !answer.headers.get("content-type")?.includes("json")) return text;
  try {
    body = JSON.parse(text);
  } catch {
    throw new Problem(`A proxy responded instead of the scheduler (${answer.status}).`, answer.status);
  }
  // The state of a service or plan that has a problem is no success to HTTP, and an answer all the same.
  if (!answer.ok && !("status" in body)) throw new Problem(body.message, answer.status);
  if (answer.headers.has("x-total-count")) totals.set(body, Number(answer.headers.get("x-total-count")));
  return body;
}

const EVERY_MS = 2000;
const HIDDEN_MS = 30_000;

// Calls `load`, then `draw`, again and again. Returns how to do it at once.
export function keep(load, draw) {
  let timer;
  let latest = 0;
  async function now() {
    clearTimeout(timer);
    const mine = ++latest;
    const began = performance.now();
    await load();
    if (mine !== latest) return;
    // A slow line or a busy scheduler is asked less often; of a hidden tab only the title is seen.
    const took = performance.now() - began;
    timer = setTimeout(now, document.hidden ? HIDDEN_MS : Math.max(EVERY_MS, 4 * took));
    draw();
  }
  document.addEventListener("visibilitychange", () => document.hidden || now());
  return now;
}

// An answer that is expensive: it is asked for now and then, and the page does not wait for it.
// After a failure `body` is null, so that an old answer is never taken for a new one.
export function occasional(path, everySeconds, options) {
  let next = 0;
  let asked = "";
  let wanted = "";
  const known = {
    body: null,
    problem: null,
    at: null,
    isAsking: false,
    // Asks if it is time to or the `query` is another one, and calls `draw` once there is an answer.
    async renew(draw, atOnce = false, query = "") {
      const began = performance.now();
      wanted = String(query);
      if (known.isAsking || (began < next && !atOnce && wanted === asked)) return;
      known.isAsking = true;
      asked = wanted;
      try {
        Object.assign(known, { body: await ask(asked ? `${path}${path.includes("?") ? "&" : "?"}${asked}` : path, options), problem: null, at: Date.now() / 1000 });
      } catch (problem) {
        Object.assign(known, { body: null, problem });
      }
      known.isAsking = false;
      const pause = known.problem ? Math.min(everySeconds, 10) : everySeconds;
      next = performance.now() + Math.max(pause * 1000, 10 * (performance.now() - began));
      draw();
      if (wanted !== asked) known.renew(draw, false, wanted);
    },
  };
  return known;
}
