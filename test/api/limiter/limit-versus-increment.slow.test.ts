/** Increments and limit checks each implement events, holds and periods. Their refunds differ by design. */

import { expect, it } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import type { Fields } from "../kits/limit-kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const CALLS = 300;
const MAX = 12;

/** The parts of a response that both routes have. */
function summarize({ code, allowed, duplicate, retryAfterMs, held = 0, value, used }: Fields): Fields {
  if (code !== undefined && code !== "LIMIT_REACHED") return { result: code };
  const amounts = { held, value: value ?? Number(used) + Number(held) };
  if (code === undefined && allowed !== false)
    return { result: duplicate ? "duplicate" : "counted", ...amounts };
  return { result: held ? "refused with holds" : "refused", retryAfterMs: retryAfterMs ?? null, ...amounts };
}

it.each([
  [1, { window: "1m" }, { expires: "1m" }],
  [2, { per: "minute" }, { per: "minute" }],
  [3, { per: "minute", expires: "2m" }, { per: "minute", expires: "2m" }],
])(
  "random calls get the same results from /v1/limit as from a counter increment with the same max (seed %i, limit %j)",
  async (seed, rule, options) => {
    const random = new Prng(seed);
    const [checks, increments] = [new UsageBench(), new UsageBench()];
    const send = async (bench: UsageBench, path: string, body: object): Promise<Fields> =>
      summarize((await (await bench.send("POST", path, { max: MAX, ...body })).json()) as Fields);
    const reserved = new Set<string>();
    const seen = new Set<unknown>();
    for (let call = 0; call < CALLS; call++) {
      const time = new Date(checks.service.time + random.between(0, 10_000)).toISOString();
      for (const bench of [checks, increments]) await bench.passTo(time);
      const cost = random.pick([1, 2, 2, 5, MAX + 1]);
      const event = `e${random.between(0, 5)}`;
      const extras = random.pick([{}, { event }, { event, hold: `${random.between(5, 50)}s` }]);
      const checked = await send(checks, "/v1/limit", { key: "k", cost, ...rule, ...extras });
      const added = await send(increments, "/v1/counters/k/increment", { by: cost, ...options, ...extras });
      // The waits of a refused settlement differ, because only an increment knows which hold is its own.
      if ("event" in extras && !("hold" in extras) && reserved.has(event))
        added["retryAfterMs"] = checked["retryAfterMs"];
      if ("event" in extras && checked["result"] === "counted")
        reserved["hold" in extras ? "add" : "delete"](event);
      expect(checked, JSON.stringify({ call, time, cost, extras })).toEqual(added);
      seen.add(checked["result"]);
    }
    expect(await checks.counters()).toEqual(await increments.counters());
    expect(seen).toEqual(
      new Set(["counted", "duplicate", "refused", "refused with holds", "EVENT_CONFLICT"]),
    );
  },
);
