/** `GET /v1/counters/:key/holds`. */

import { beforeEach, expect, it } from "vitest";
import type { ResponseBody } from "../../../src/node/schemas/index.ts";
import type { Change } from "../../../src/state-machine/index.ts";
import { type Bench, expectRefusal, get, makeBench } from "../kits/kit.ts";

let bench: Bench;

beforeEach(() => {
  bench = makeBench();
});

const DAY_MS = 86_400_000;

async function hold(ids: readonly string[], more: { readonly per?: string } = {}): Promise<void> {
  const expiry = { afterMs: 2 * DAY_MS, holds: true } as const;
  const changes = ids.map((once): Change => ({ kind: "add", key: "seats", by: -2n, once, expiry, ...more }));
  await bench.service.write({ operation: { kind: "batch", changes } });
}

async function read(query = ""): Promise<ResponseBody<"Holds">> {
  const response = await get(bench, `/v1/counters/seats/holds?${query}`);
  expect(response.status).toBe(200);
  return (await response.json()) as ResponseBody<"Holds">;
}

it("lists no holds and the value 0 for a counter that does not exist", async () => {
  expect(await read()).toEqual({
    key: "seats",
    value: 0,
    revision: 0,
    held: 0,
    count: 0,
    holds: [],
    index: 0,
    term: 3,
  });
});

it("lists holds in pages, each with the totals, and leaves out confirmed ones", async () => {
  await hold(["c", 'a"', "paid", "b"]);
  await bench.service.write({ operation: { kind: "resolveHold", key: "seats", id: "paid", confirms: true } });
  const totals = { value: -8, revision: 2, held: -6, count: 3 };
  const first = await read("limit=2");
  const expiresAt = "1970-01-03T00:00:00.000Z";
  expect(first).toMatchObject({ ...totals, holds: [{ once: 'a"', by: -2, expiresAt }, { once: "b" }] });
  const second = await read(`limit=1&cursor=${first.next}`);
  expect(second).toMatchObject({ ...totals, holds: [{ once: "c" }] });
  expect(second.next).toBeUndefined();
  expect(await read("limit=0")).toMatchObject({ ...totals, holds: [] });
});

it.each([
  [4, "scanHolds"],
  [5, "holds"],
])(
  "at cluster version %i, a list of over 1,000 holds uses the query type %s, and flags expired holds that await cleanup",
  async (version, kind) => {
    bench.service.logVersion = version;
    for (const batch of ["a", "b", "c"]) await hold(Array.from({ length: 700 }, (_, at) => batch + at));
    bench.service.time = 2 * DAY_MS;
    await bench.service.write({ operation: { kind: "add", key: "other", by: 1n } });
    expect(await read("limit=1")).toMatchObject({
      value: -2_200,
      held: -2_200,
      count: 1_100,
      holds: [{ expired: true }],
    });
    expect(bench.service.reads.at(-1)?.query.kind).toBe(kind);
  },
);

it("listing a counter's holds gets QUERY_TOO_LARGE if reading them takes too long", async () => {
  bench.service.logVersion = 4;
  for (const batch of ["a", "b"]) await hold(Array.from({ length: 700 }, (_, at) => batch + at));
  bench.service.insteadOfAnswers = { kind: "tooMuch", detail: "too many" };
  await expectRefusal(await get(bench, "/v1/counters/seats/holds"), "QUERY_TOO_LARGE");
});

it("a cursor into the holds of a daily counter continues with that day's holds after midnight", async () => {
  await hold(["a", "b"], { per: "day utc" });
  const { key, next } = await read("per=day&limit=1");
  expect(key).toBe("seats:1970-01-01");
  bench.service.time = DAY_MS;
  expect(await read(`per=day&cursor=${next}`)).toMatchObject({ key, holds: [{ once: "b" }] });
  expect(await read("per=day")).toMatchObject({ key: "seats:1970-01-02", count: 0 });
  expect(await read("per=day&at=1970-01-01T12:00:00Z")).toMatchObject({ key, count: 2 });
});

it("listing holds gets INVALID_QUERY for a malformed cursor, and for the cursor of another counter", async () => {
  await hold(["a", "b"]);
  const { next } = await read("limit=1");
  for (const path of ["seats/holds?cursor=x", `seats/holds?cursor=${next}=`, `other/holds?cursor=${next}`])
    await expectRefusal(await get(bench, `/v1/counters/${path}`), "INVALID_QUERY", /^cursor must be/);
});
