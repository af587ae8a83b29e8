import { expect, it } from "vitest";
import { memoryCluster } from "./memory-cluster.ts";

const EVENT_FIELDS = ["by", "at", "state", "duplicate"];
const eventFields = (result: object = {}) => EVENT_FIELDS.filter((name) => name in result);

it("only the call that makes a hold returns the fields of its event", async () => {
  const { client } = memoryCluster();
  for (const event of ["a", "b"])
    expect(eventFields(await client.increment("booked", { by: 5, event, hold: "1m" }))).toEqual(EVENT_FIELDS);
  await client.policies.put("tokens", { max: 100, per: "month" });
  const call = await client.reserve([{ policy: "tokens", subject: "acme" }], { hold: "1m" });
  expect(eventFields(call.limits?.[0])).toEqual(EVENT_FIELDS);
  const renewal = await call.renew();
  const results = [
    await client.resize("booked", { event: "a" }, { by: 4 }),
    await client.confirm("booked", { event: "a" }),
    await client.release("booked", { event: "b" }),
    renewal,
    renewal.limits?.[0],
  ];
  expect(results.flatMap(eventFields)).toEqual([]);
});

it("a combined increment returns the counter's expiry if it has one, and an allocation never does", async () => {
  const { client } = memoryCluster();
  await client.set("a", 1, { expires: "1h" });
  expect((await client.combining().increment("a")).expiresAt).toBe("2030-03-10T13:15:00.000Z");
  expect(await client.combining().increment("b")).not.toHaveProperty("expiresAt");
  expect(await client.allocate("a", 1)).not.toHaveProperty("expiresAt");
});
