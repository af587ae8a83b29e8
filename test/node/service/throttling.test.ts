import { expect, it } from "vitest";
import { Clients } from "../../../src/node/service/throttling.ts";

it("once the maximum number of clients have their own rate-limit bucket, further clients are hashed into shared buckets", () => {
  let now = 0;
  const clients = new Clients(1_000, 10, () => now);
  const names = Array.from({ length: 10_000 }, (_, n) => `c${n}`);
  const accounts = new Set(names.map((name) => clients.accountOf(name)));
  expect(accounts.size).toBeLessThanOrEqual(10 + 1_024);
  expect(clients.accountOf("c9")).toBe("c9");
  expect(clients.accountOf("c10")).toMatch(/^shared \d+$/);
  expect(clients.accountOf("c10")).toBe(clients.accountOf("c10"));
  // Still known in the window after the one in which they were seen, and gone when two have passed.
  now = 1_500;
  expect(clients.accountOf("c10")).toMatch(/^shared/);
  now = 4_000;
  expect(clients.accountOf("c10")).toBe("c10");
});
