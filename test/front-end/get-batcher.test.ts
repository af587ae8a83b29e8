import { expect, it } from "vitest";
import { GetBatcher } from "../../src/front-end/get-batcher.ts";
import type { ReadResult } from "../../src/service/index.ts";

it("asks once for all counters that are read within a turn, and tells each reader of its own", async () => {
  const asked: (readonly string[])[] = [];
  const gets = new GetBatcher(async ({ keys }) => {
    asked.push(keys);
    const values = keys.map((key) => (key === "none" ? undefined : BigInt(key.length)));
    const answer = {
      kind: "getMany",
      values,
      revisions: keys.map((_, at) => at + 1),
      revision: keys.length,
      held: keys.map((key) => (key === "abc" ? 2n : undefined)),
    } as const;
    return { kind: "answer", answer, index: 7, term: 2, ageMs: 0 };
  }, setImmediate);
  const results = await Promise.all([gets.read("a"), gets.read("none"), gets.read("abc")]);
  expect(asked).toEqual([["a", "none", "abc"]]);
  const rest = { kind: "answer", index: 7, term: 2, ageMs: 0 };
  expect(results).toEqual([
    { ...rest, answer: { kind: "get", row: { key: "a", value: 1n, revision: 1 } } },
    { ...rest, answer: { kind: "get", row: undefined } },
    { ...rest, answer: { kind: "get", row: { key: "abc", value: 3n, revision: 3, held: 2n } } },
  ]);
  await Promise.all(Array.from({ length: 600 }, () => gets.read("a")));
  expect(asked.slice(1).map((keys) => keys.length)).toEqual([256, 256, 88]);
});

it("tells all readers of a refusal, and of an error", async () => {
  const refusal: ReadResult = { kind: "failed", code: "READ_TIMEOUT", detail: "late", retryAfterMs: 500 };
  const refused = new GetBatcher(async () => refusal, setImmediate);
  expect(await Promise.all([refused.read("a"), refused.read("b")])).toEqual([refusal, refusal]);
  const broken = new GetBatcher(() => Promise.reject(new Error("it is gone")), setImmediate);
  await expect(Promise.all([broken.read("a"), broken.read("b")])).rejects.toThrow("it is gone");
});
