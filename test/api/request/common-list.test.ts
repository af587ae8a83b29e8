/** Lists of limits and of usage events, in the fast parsers and in the general one. */

import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { LIMITS_MAX, USAGE_MAX } from "../../../src/base/index.ts";
import { cases } from "../../support/cases.ts";
import { post } from "../kits/kit.ts";
import { type Fields, LimitBench } from "../kits/limit-kit.ts";

const RATE = { policy: "api", subject: "acme" };
const QUOTA = { policy: "tokens", subject: "acme" };
const LABELS = { labels: { key: "}]", project: null } };

const BODIES = [
  ["/v1/limit", { limits: [RATE, { ...QUOTA, cost: 40 }] }],
  ["/v1/limit", { limits: [RATE, { ...QUOTA, cost: 40 }], event: "r", hold: "5m", ...LABELS }],
  [
    "/v1/usage",
    {
      events: [
        { ...QUOTA, event: "a" },
        { ...QUOTA, by: 7, event: "b", label: "m", at: "2030-01-10T11:00:00.000Z", ...LABELS },
      ],
    },
  ],
] as const;

async function start(): Promise<LimitBench> {
  const api = new LimitBench();
  await api.put("api", { max: 10_000, window: "1m" });
  await api.put("tokens", { max: 1_000_000, per: "month" });
  return api;
}

it.for(BODIES)("%s takes the list %j without JSON.parse", async ([path, body]) => {
  const api = await start();
  using parse = vi.spyOn(JSON, "parse");
  expect((await api.send("POST", path, body)).status).toBe(200);
  expect(parse).not.toHaveBeenCalledWith(JSON.stringify(body));
});

it.for(BODIES)("%s responds to random edits of %j as with the general parser", async ([path, body]) => {
  const fast = await start();
  const general = await start();
  const text = JSON.stringify(body);
  const positions = [...text.matchAll(/\W/g)].map(({ index }) => index);
  const edit = fc.tuple(
    fc.constantFrom(...positions, text.length),
    fc.nat(2),
    fc.constantFrom("", ...'{}[],. 1"'),
  );
  const reply = async ({ bench }: LimitBench, body: string): Promise<Fields> => {
    const fields = (await (await post(bench, path, { body })).json()) as Fields;
    // The detail of a syntax error has its position.
    return fields["code"] === "INVALID_JSON" ? { code: fields["code"] } : { ...fields, instance: "" };
  };
  for (const [at, cut, added] of await fc.sample(edit, { seed: 1, numRuns: cases(500) })) {
    const edited = text.slice(0, at) + added + text.slice(at + cut);
    // No fast parser takes a leading space.
    expect(await reply(fast, edited), edited).toEqual(await reply(general, ` ${edited}`));
  }
  expect(fast.service.digest).toBe(general.service.digest);
});

it.for([
  { path: "/v1/limit", field: "limits", max: LIMITS_MAX, more: {} },
  { path: "/v1/usage", field: "events", max: USAGE_MAX, more: { event: "e" } },
])("$path takes 1 to $max usual items, and nothing after the body", async ({ path, field, max, more }) => {
  const { bench } = await start();
  const print = (length: number): string =>
    JSON.stringify({
      [field]: Array.from({ length }, (_, at) => ({ ...QUOTA, subject: `s${at}`, ...more })),
    });
  const send = async (body: string): Promise<Fields> =>
    (await (await post(bench, path, { body })).json()) as Fields;
  expect(await send(print(max))).not.toHaveProperty("code");
  expect(await send(print(0))).toMatchObject({ code: "INVALID_BODY" });
  expect(await send(print(max + 1))).toMatchObject({
    code: "INVALID_BODY",
    detail: expect.stringContaining(`${max + 1}`),
  });
  expect(await send(`${print(2)}}`)).toMatchObject({ code: "INVALID_JSON" });
  expect(await send(print(2).replace("}]", "},]"))).toMatchObject({ code: "INVALID_JSON" });
});
