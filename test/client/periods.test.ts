import { expect, it } from "vitest";
import { memoryCluster } from "./memory-cluster.ts";

const PERIOD = { per: "day", zone: "Asia/Tokyo", at: new Date("2030-03-10T20:00:00Z") } as const;
const KEY = "k:2030-03-11";

it("set, expire and delete with per, zone and at act on the counter of the day that contains that timestamp in that zone", async () => {
  const { client } = memoryCluster();
  expect(await client.set("k", 5, PERIOD)).toMatchObject({ key: KEY, value: 5n });
  expect(await client.expire("k", "1d", PERIOD)).toMatchObject({
    key: KEY,
    expiresAt: "2030-03-12T15:00:00.000Z",
  });
  expect(await client.delete("k", PERIOD)).toMatchObject({ key: KEY, changed: true });
});

it("set, expire and delete in one batch, with per, zone and at, act on the counter of the day that contains that timestamp in that zone", async () => {
  const { results } = await memoryCluster().client.batch([
    { op: "set", key: "k", value: 5, ...PERIOD },
    { op: "expire", key: "k", expires: "1d", ...PERIOD },
    { op: "delete", key: "k", ...PERIOD },
  ]);
  expect(results).toMatchObject(Array(3).fill({ key: KEY, changed: true }));
});

it("an increment with both `hold` and `expires` gives the hold and the counter separate expiry times", async () => {
  expect(
    await memoryCluster().client.increment("k", { once: "a", hold: "10s", expires: "1m" }),
  ).toMatchObject({
    expiresAt: "2030-03-10T12:16:00.000Z",
    hold: { expiresAt: "2030-03-10T12:15:10.000Z" },
  });
});
