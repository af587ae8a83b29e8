import { beforeEach, expect, it } from "vitest";
import { INT64_MIN } from "../../../src/base/index.ts";
import { expectRefusal, post } from "../kits/kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const PATH = "/v1/counters/plums";
const SHELF = { value: 10, withoutHolds: true };
const SET = { op: "set", key: "plums", ...SHELF };

let api: UsageBench;
beforeEach(async () => {
  api = new UsageBench();
  await api.increment("plums", { by: 7 });
  await api.increment("plums", { by: -1, min: 0, event: "cart-1", hold: "1m" });
  await api.increment("plums", { by: -3, min: 0, event: "cart-3", hold: "1m" });
});

async function sellOut(): Promise<number> {
  let sold = 0;
  while ((await api.send("POST", `${PATH}/increment`, { by: -1, min: 0 })).ok) sold++;
  return sold;
}

const ENDINGS = ["confirm", "release", "expire"];

it.each(ENDINGS.flatMap((one) => ENDINGS.map((three) => ({ 1: one, 3: three }))))(
  "stock set to a shelf count of 10 (withoutHolds) sells exactly 10, however its open holds of 1 and 3 items end: %j",
  async (endings) => {
    expect(await api.ok("PUT", PATH, SHELF)).toMatchObject({ value: 6, held: -4 });
    let sold = await sellOut();
    for (const [amount, ending] of Object.entries(endings)) {
      if (ending !== "expire") await api.ok("POST", `${PATH}/${ending}`, { event: `cart-${amount}` });
      if (ending === "confirm") sold += Number(amount);
    }
    api.service.time += 60_000;
    expect(sold + (await sellOut())).toBe(10);
  },
);

it("setting stock to a shelf count (withoutHolds) in a batch subtracts the open holds, but not one that the batch has just confirmed", async () => {
  const operations = [{ op: "confirm", key: "plums", event: "cart-1" }, SET, SET, { ...SET, key: "new" }];
  expect(await api.ok("POST", "/v1/batch", { operations })).toMatchObject({
    results: [{}, { value: 7, changed: true }, { value: 7, changed: false }, { value: 10 }],
  });
});

it("a batch that sets a shelf count (withoutHolds) and then oversells gets Retry-After only if expiring holds will free enough", async () => {
  const waits = [];
  for (const by of [-10, -11]) {
    const response = await api.send("POST", "/v1/batch", { operations: [SET, { key: "plums", by, min: 0 }] });
    waits.push([response.status, response.headers.has("retry-after")]);
  }
  expect(waits).toEqual([
    [409, true],
    [409, false],
  ]);
});

it("setting a shelf count (withoutHolds) gets COUNTER_OVERFLOW if subtracting the open holds leaves the 64-bit range", async () => {
  const body = `{"operations":[{"op":"set","key":"plums","value":${INT64_MIN + 3n},"withoutHolds":true}]}`;
  const headers = { "Idempotency-Key": "k" };
  for (let attempt = 0; attempt < 2; attempt++)
    await expectRefusal(await post(api.bench, "/v1/batch", { body, headers }), "COUNTER_OVERFLOW");
  expect(await api.counters()).toEqual({ plums: 3 });
});

it("a set over holds is refused unless it says whether it includes them, or names a revision", async () => {
  const { revision } = await api.get(PATH);
  for (const headers of [{}, { "If-Match": "*" }])
    await expectRefusal(await api.send("PUT", PATH, { value: 10 }, headers), "COUNTER_HAS_HOLDS");
  expect(
    await api.refusal("POST", "/v1/batch", { operations: [{ op: "set", key: "plums", value: 10 }] }),
  ).toBe("COUNTER_HAS_HOLDS");
  expect(await api.ok("PUT", PATH, { value: 10 }, { "If-Match": `"${revision}"` })).toMatchObject({
    value: 10,
  });
  expect(await api.ok("PUT", PATH, { value: 9, withoutHolds: false })).toMatchObject({ value: 9 });
  api.service.time += 86_400_000;
  expect(await api.ok("PUT", PATH, { value: 8 })).toMatchObject({ value: 8 });
});

it("X-Idempotency-Key is another name of Idempotency-Key, and must not differ from it", async () => {
  const send = (headers: Record<string, string>) =>
    api.send("POST", "/v1/counters/hits/increment", {}, headers);
  for (const headers of [{}, {}, { "Idempotency-Key": '"k"' }])
    await send({ "X-Idempotency-Key": "k", ...headers });
  await send({ "Idempotency-Key": "k" });
  await expectRefusal(await send({ "X-Idempotency-Key": "k", "Idempotency-Key": "l" }), "INVALID_HEADER");
  expect(await api.counters()).toMatchObject({ hits: 1 });
});

it("retrying a plain set under its idempotency key is replayed with withoutHolds: false, and refused with withoutHolds: true", async () => {
  const send = (withoutHolds?: boolean) =>
    api.send("PUT", PATH, { value: 10, expires: "keep", withoutHolds }, { "Idempotency-Key": "k" });
  api.service.logVersion = 10;
  expect(await (await send()).json()).toMatchObject({ value: 10, held: -4 });
  api.service.logVersion = 11;
  expect((await send()).headers.get("idempotency-replayed")).toBe("true");
  expect((await send(false)).headers.get("idempotency-replayed")).toBe("true");
  await expectRefusal(await send(true), "IDEMPOTENCY_KEY_REUSED");
});
