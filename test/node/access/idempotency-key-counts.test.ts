import { afterEach, expect, it, vi } from "vitest";
import { IdempotencyKeyCounts } from "../../../src/node/access/idempotency-key-counts.ts";
import { add, command, keyed } from "../../state-machine/generators/commands.ts";

afterEach(() => vi.useRealTimers());

it("a token's count of recently used idempotency keys includes a write for ten minutes, and drops it a minute later", () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  const counts = new IdempotencyKeyCounts();
  const count = (token: string): void =>
    counts.count(token, command(add("a"), keyed("k")), { kind: "done", results: [], replayed: false });
  count("old");
  count("shop");
  vi.advanceTimersByTime(600_000);
  count("shop");
  expect([...counts.recent()]).toEqual([
    ["shop", 2],
    ["old", 1],
  ]);
  vi.advanceTimersByTime(60_000);
  expect([...counts.recent()]).toEqual([["shop", 1]]);
});
