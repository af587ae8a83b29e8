import { beforeEach, expect, it, vi } from "vitest";
import { LimitCounts } from "../../../src/api/metrics/limit-counts.ts";
import { LOGGED_SUBJECTS_MAX, SUBJECT_REFUSALS_MAX } from "../../../src/api/metrics/refusal-log.ts";
import { formatRefusal } from "../../../src/base/index.ts";
import type { NodeService } from "../../../src/node/service/index.ts";
import type { Verdict } from "../../../src/state-machine/index.ts";

let counts: LimitCounts;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date", "performance"], now: 0 });
  counts = new LimitCounts();
  return () => void vi.useRealTimers();
});

function check(policy: string, subject: string, cost = 3, verdict: Partial<Verdict> = {}): void {
  vi.advanceTimersByTime(1);
  const refusal = { isExceeded: true, isEnforced: true, capacity: 5n, used: 4n, ...verdict };
  counts.count([{ policy, subject, cost: BigInt(cost) }], [refusal as Verdict]);
}

const find = (...wanted: string[]) => counts.refusals.find({ prefixes: [""], wanted });

it("the log of refused limit checks omits allowed and unenforced checks, merges equal refusals within a minute, and still has them six minutes later", () => {
  for (const verdict of [{}, {}, { isExceeded: false }, { isEnforced: false }])
    check("api", "acme", 3, verdict);
  vi.advanceTimersByTime(360_000);
  check("api", "acme");
  expect(find("acme").logs[0]?.refusals).toMatchObject([
    { at: 2, calls: 2, cost: "3", remaining: "1" },
    { calls: 1 },
  ]);
});

it("two otherwise equal refused checks get separate log entries if a rate limit caused one and holds caused the other", () => {
  for (const verdict of [{}, { held: 2n }]) check("api", "acme", 3, { windowMs: 1, ...verdict });
  expect(find("acme").logs[0]?.refusals).toMatchObject([{ cause: "rate" }, { cause: "holds" }]);
});

it("if reading a policy to find the cause of a logged refusal fails, the causes of the next four refusals are still found, in one batched read", async () => {
  const rules = Array.from({ length: 4 }, () => ({ policy: { settings: {} } }));
  const read = vi.fn().mockRejectedValueOnce(new Error("stopped"));
  read.mockResolvedValue({ kind: "answer", answer: { kind: "rules", rules } });
  for (let cost = 1; cost <= 5; cost++) {
    check("tokens", "acme", cost, { capacity: 0n, counter: "tokens:acme:2030" });
    counts.refusals.resolveBalances({ read } as unknown as NodeService);
  }
  const causes = () => find("acme").logs[0]?.refusals.map(({ cause }) => cause);
  await expect.poll(causes).toEqual(["balance", "credit", "credit", "credit", "credit"]);
  expect(read).toHaveBeenCalledTimes(2);
});

it.each([{}, { cause: "future" }])(
  "a refusal from another release whose cause is missing or unknown (%j) is described by just its cost and the remaining amount",
  (fields) => {
    const text = formatRefusal({ cost: 20n, limit: 0n, remaining: 10n, ...fields });
    expect(text).toBeMessage("refusal without a cause", "20", "10");
  },
);

it("a flood of refusals for one subject evicts only that subject's entries in that policy", () => {
  check("tokens", "flood");
  check("api", "acme");
  for (let cost = 3; cost <= 5_000; cost++) check("api", "flood", cost);
  expect(find("acme", "flood").logs.map(({ refusals, since }) => [refusals.length, since])).toEqual([
    [1, 0],
    [1, 0],
    [SUBJECT_REFUSALS_MAX, 5_000 - SUBJECT_REFUSALS_MAX],
  ]);
  expect(find().since).toBe(0);
});

it("a full log of refusals evicts the oldest subjects of the policy with the most subjects, and reports the time since which nothing is missing", () => {
  check("tokens", "acme");
  const flood = Array.from({ length: 2 * LOGGED_SUBJECTS_MAX }, (_, at) => `s${at}`);
  for (const subject of flood) check("api", subject);
  const { logs, since } = find("acme", ...flood);
  expect(logs.length).toBeLessThanOrEqual(LOGGED_SUBJECTS_MAX);
  expect([logs[0]?.subject, logs[1]?.refusals[0]?.at]).toEqual(["acme", since + 1]);
});
