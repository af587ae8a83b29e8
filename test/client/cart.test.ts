import { expect, it } from "vitest";
import { memoryCluster } from "./memory-cluster.ts";

async function openShop() {
  const { client, service } = memoryCluster();
  for (const key of ["pears", "plums"]) await client.set(key, 5);
  const hold = (items: Record<string, number>) =>
    client.holdCart({ event: "order-1", items, hold: "15m" }).then(
      () => "held",
      (error) => error.code,
    );
  const stock = () =>
    Promise.all(["pears", "plums"].map(async (key) => Number((await client.get(key))?.value)));
  return { client, service, hold, stock };
}

it("holdCart adds, changes and removes items, and keeps the old cart if stock is short for the new cart", async () => {
  const { hold, stock } = await openShop();
  expect([await hold({ pears: 2 }), await stock()]).toEqual(["held", [3, 5]]);
  expect([await hold({ pears: 5, plums: 1 }), await stock()]).toEqual(["held", [0, 4]]);
  expect([await hold({ pears: 1, plums: 6 }), await stock()]).toEqual(["LIMIT_REACHED", [0, 4]]);
  expect([await hold({ pears: -1 }), await stock()]).toEqual(["INVALID_BODY", [0, 4]]);
  expect([await hold({ pears: 0, plums: 1 }), await stock()]).toEqual(["held", [5, 4]]);
  expect([await hold({ plums: 0 }), await stock()]).toEqual(["held", [5, 5]]);
});

it("a refused cart's error names the product that failed, and its position in the items", async () => {
  const { client, hold } = await openShop();
  const refusal = (items: Record<string, number>) =>
    client.holdCart({ event: "order-1", items, hold: "15m" }).catch((error: unknown) => error);
  expect(await refusal({ figs: 0, pears: 1, plums: 6 })).toMatchObject({
    code: "LIMIT_REACHED",
    position: 2,
    message: expect.stringMatching(/^plums: /),
    limit: { value: 5n },
  });
  await hold({ pears: 2 });
  await client.increment("pears", { by: -2, event: "order-1" });
  expect(await refusal({ plums: 1, pears: 1 })).toMatchObject({
    code: "HOLD_NOT_FOUND",
    position: 1,
    message: expect.stringMatching(/^pears: /),
  });
});

it("holdCart reserves an expired cart again, and refuses to change a cart that was paid", async () => {
  const { client, service, hold, stock } = await openShop();
  await hold({ pears: 2 });
  service.time += 3_600_000;
  expect([await hold({ pears: 3 }), await stock()]).toEqual(["held", [2, 5]]);
  await client.increment("pears", { by: -3, event: "order-1" });
  expect([await hold({ pears: 1, plums: 1 }), await stock()]).toEqual(["HOLD_NOT_FOUND", [2, 5]]);
});

it("refuses a cart with `ttl` in place of `hold`, and leaves the stock unchanged", async () => {
  const { client, stock } = await openShop();
  const cart = { event: "order-1", items: { pears: 2 }, ttl: "15m" };
  await expect(client.holdCart(cart as never)).rejects.toMatchObject({ code: "INVALID_BODY" });
  expect(await stock()).toEqual([5, 5]);
});

it.each([
  ["the unsupported option `per`", { per: "day" }, 'unknown field "per"'],
  [
    "an idempotencyKey field, which belongs in the call's options",
    { idempotencyKey: "edit-1" },
    "second argument",
  ],
  ["no items", { items: undefined }, "a cart needs"],
  ["no `hold` duration", { hold: undefined }, "a cart needs"],
  [
    "items given as a Map instead of an object",
    { items: new Map([["pears", 2]]) },
    "items in the cart must be an object",
  ],
])(
  "holdCart throws INVALID_BODY, and leaves the stock unchanged, for a cart with %s",
  async (_, fields, message) => {
    const { client, stock } = await openShop();
    const cart = { event: "order-1", items: { pears: 2 }, hold: "15m", ...fields };
    await expect(client.holdCart(cart as never)).rejects.toMatchObject({
      code: "INVALID_BODY",
      message: expect.stringContaining(message),
    });
    expect(await stock()).toEqual([5, 5]);
  },
);
