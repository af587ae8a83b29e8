/** The promises of the limiter, checked without its model. */

import { describe, expect, it } from "vitest";
import { Limiter } from "../../../../src/node/service/index.ts";
import { LIMITS } from "../../../../src/state-machine/index.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import { RULES } from "../../../../src/state-machine/storage/rules/rule-rows.ts";
import { add, keyed, OPEN, place } from "../../generators/commands.ts";
import {
  check,
  DAY_MS,
  HOUR_MS,
  putOverride,
  putPolicy,
  resetSubject,
  type Settings,
  type Shape,
  START_MS,
} from "../../generators/limiter-commands.ts";
import { firstVerdict, LimiterNode, nodeWith } from "../../kits/limiter-node.ts";

const ONE = check({ policy: "p", subject: "x", cost: 1n });
const WINDOWS = (["fixed", "sliding", "bucket"] as const).map((algorithm) => ({
  algorithm,
  windowMs: HOUR_MS,
}));
const EACH_KIND: readonly Shape[] = [...WINDOWS, { algorithm: "fixed", unit: "day" }];
const NAMED_KINDS = EACH_KIND.map(
  (shape) => ["unit" in shape ? "daily quota" : `${shape.algorithm} rate limit`, shape] as const,
);

describe("a limit check", () => {
  it("as a dry run uses a linearizable read", () => {
    const operation = check({ key: "k", rule: { max: 1n, algorithm: "fixed" }, cost: 1n });
    const steps = new Limiter(() => START_MS).check({ operation }, true);
    expect(steps.next().value).toMatchObject({ kind: "read", consistency: "linearizable" });
  });

  it("allows exactly 7 calls an hour from a token bucket, each at the first ms in which its token is complete", () => {
    const node = nodeWith({ max: 7n, algorithm: "bucket", windowMs: HOUR_MS });
    node.count(7n);
    for (let call = 1; call <= 7 * 24; call++) {
      node.time += node.count().retryAfterMs ?? 0;
      expect(node.time - START_MS).toBe(Math.ceil((call * HOUR_MS) / 7));
      expect(node.count().isExceeded).toBe(false);
    }
  });

  it("allows exactly 100,000 calls a second from a token bucket, 100 in each ms", () => {
    const node = nodeWith({ max: 100_000n, algorithm: "bucket", windowMs: 1_000 });
    node.count(100_000n);
    for (let ms = 1; ms <= 100; ms++) {
      node.time++;
      expect([99n, 2n, 1n, 1n].map((cost) => node.count(cost).retryAfterMs)).toEqual([0, 1, 0, 1]);
    }
  });

  it.each([
    [7n, HOUR_MS, 514_286],
    [100_000n, 1_000, 1],
  ])(
    "frees exactly half of a used-up sliding limit of %i per %i ms halfway through the next window, in the log format of release 0.4.0",
    (max, windowMs, firstMs) => {
      const node = nodeWith({ max, algorithm: "sliding", windowMs }, 4);
      node.count(max);
      node.time += windowMs;
      expect(node.count()).toMatchObject({ used: max, retryAfterMs: firstMs });
      node.time += windowMs / 2;
      expect([max / 2n + 1n, max / 2n].map((cost) => node.count(cost).isExceeded)).toEqual([true, false]);
    },
  );

  it("reports resetAt and retryAfterMs from the new rate after a token bucket's rate was lowered", () => {
    const node = nodeWith({ max: 1_000n, algorithm: "bucket", windowMs: HOUR_MS });
    node.count(500n);
    node.apply(putOverride("p", "x", { max: 1n }));
    expect(node.count()).toMatchObject({
      used: 500n,
      retryAfterMs: HOUR_MS / 2,
      resetAt: START_MS + HOUR_MS / 2,
    });
  });

  it("still counts a token bucket's consumed tokens as used after its rate is raised from 10 to 100 an hour", () => {
    const node = nodeWith({ max: 10n, algorithm: "bucket", windowMs: HOUR_MS });
    node.count(10n);
    node.time += HOUR_MS / 10;
    node.apply(putOverride("p", "x", { max: 100n }));
    expect(node.count()).toMatchObject({ used: 10n, resetAt: node.time + HOUR_MS / 10 });
  });

  it("writes no log entry for a repeated refusal of a key with two limits, even after a check at cost 0", () => {
    const node = new LimiterNode();
    const limit = (max: bigint, windowMs: number, cost = 1n) =>
      ({ key: "k", rule: { max, algorithm: "sliding", windowMs }, cost }) as const;
    const both = check(limit(1n, HOUR_MS), limit(100n, DAY_MS));
    for (const operation of [both, both, check(limit(1n, HOUR_MS, 0n))]) node.run(operation);
    const { entries } = node;
    expect(firstVerdict(node.run(both)).isExceeded).toBe(true);
    expect(node.entries).toBe(entries);
  });
});

describe("a subject that has reached its limit", () => {
  it.each(NAMED_KINDS)(
    "causes no log entry with further refused calls, even while the log is idle, under a %s",
    (_, shape) => {
      const node = nodeWith({ max: 1n, ...shape });
      node.count();
      node.count();
      for (let round = 0; round < 3; round++) {
        const { entries } = node;
        node.time += node.count().retryAfterMs ?? 0;
        expect([node.count().isExceeded, node.count().isExceeded]).toEqual([false, true]);
        expect(node.entries).toBe(entries + 1);
      }
    },
  );

  it.each([
    ["idempotency key", keyed("k")],
    ["session sequence number", place(1, 0)],
  ])("gets the original response when it retries an allowed call with the same %s", (_, idempotency) => {
    const node = nodeWith({ max: 1n, windowMs: HOUR_MS });
    node.apply(OPEN);
    const first = node.run(ONE, { idempotency });
    expect(node.count().isExceeded).toBe(true);
    expect(node.run(ONE, { idempotency })).toEqual({ ...first, replayed: true });
  });

  it("is allowed once a hold on its counter has expired, even while the log is idle", () => {
    const node = nodeWith({ max: 1n, unit: "day" });
    node.apply(add("p:x:2026-01-10", 1n, { once: "h", expiry: { afterMs: 10, holds: true } }));
    expect(node.count().isExceeded).toBe(true);
    node.time += 10;
    expect(node.count().isExceeded).toBe(false);
  });
});

describe.each([4, 5] as const)(
  "a change of a quota's period start date (anchor) or time zone, in log format %i",
  (format) => {
    const date = (text: string): number => Date.parse(`2026-${text}Z`);

    it("takes effect when the current period ends, or immediately for a subject without usage", () => {
      const node = nodeWith({ max: 5n, unit: "month" }, format);
      node.count(3n);
      node.time++;
      node.apply(putPolicy("p", { max: 5n, unit: "month", anchor: "2025-12-05" }));
      expect(node.count()).toMatchObject({ used: 4n, counter: "p:x:2026-01", resetAt: date("02-01T00:00") });
      expect(node.count(1n, "y")).toMatchObject({
        counter: "p:y:2026-01@05T000000",
        resetAt: date("02-05T00:00"),
      });
      node.time = date("02-01T00:00");
      expect(node.count()).toMatchObject({ used: 1n, resetAt: date("02-05T00:00") });
      const event = check({ policy: "p", subject: "x", cost: 1n, at: START_MS });
      expect(firstVerdict(node.run(event))).toMatchObject({ used: 5n, counter: "p:x:2026-01" });
    });

    it("counts the first new period in a separate counter, starting from 0, if it has the same date as the old period", () => {
      const node = nodeWith({ max: 5n, unit: "day" }, format);
      node.count(5n);
      node.apply(putOverride("p", "x", { zone: "America/Los_Angeles" }));
      expect(node.count()).toMatchObject({ isExceeded: true, resetAt: date("01-11T00:00") });
      node.time = date("01-11T00:00");
      expect(node.count()).toMatchObject({
        used: 1n,
        counter: "p:x:2026-01-10~2",
        resetAt: date("01-11T08:00"),
      });
    });

    it("keeps counting calls in the new period after a late event is counted in a period from before the change", () => {
      const node = nodeWith({ max: 5n, unit: "month" }, format);
      node.time++;
      node.apply(putOverride("p", "x", { anchor: "2025-12-05" }));
      node.count(5n);
      node.run(check({ policy: "p", subject: "x", cost: 1n, at: START_MS }));
      expect(node.count()).toMatchObject({ isExceeded: true, counter: "p:x:2026-01@05T000000" });
    });

    it("treats an event as a duplicate if its ID was added directly to the new period's counter before the change", () => {
      const node = nodeWith({ max: 5n, unit: "month" }, format);
      node.apply(add("p:x:2026-01@05T000000", 1n, { once: "e" }));
      node.time++;
      node.apply(putOverride("p", "x", { anchor: "2025-12-05" }));
      const event = check({ policy: "p", subject: "x", cost: 1n, event: "e", at: START_MS });
      expect(firstVerdict(node.run(event)).event?.isDuplicate).toBe(true);
    });

    it("keeps the usage when the policy is deleted, recreated and then changed to another time zone", () => {
      const inZone = (zone: string): Settings => ({ max: 5n, unit: "day", zone });
      const node = nodeWith(inZone("UTC"), format);
      node.apply(putPolicy("p", inZone("Asia/Tokyo")));
      node.count(5n);
      for (const settings of [undefined, inZone("Asia/Tokyo"), inZone("UTC")])
        node.apply(putPolicy("p", settings));
      expect(node.count()).toMatchObject({ isExceeded: true, used: 5n });
    });
  },
);

describe("the limiter's stored state", () => {
  const SUBJECTS = ["a", "b", "c", "d", "e"];

  it.each(NAMED_KINDS)(
    "keeps a subject's usage when the policy of a %s is deleted and recreated",
    (_, shape) => {
      const node = nodeWith({ max: 5n, ...shape });
      node.apply(putOverride("p", "x", { max: 9n }));
      node.count(4n);
      node.apply(putPolicy("p", undefined));
      expect(node.run(ONE)).toMatchObject({ code: "POLICY_NOT_FOUND" });
      node.apply(putPolicy("p", { max: 5n, ...shape }));
      expect(node.count()).toMatchObject({ used: 5n, capacity: 5n });
    },
  );

  it("keeps only the held amount as usage when a subject whose open reservations exceed its limit has its usage reset", () => {
    const node = nodeWith({ max: 4n, unit: "day" });
    node.count(2n);
    node.run({ ...check({ policy: "p", subject: "x", cost: 2n, event: "e" }), hold: { afterMs: 10 } });
    node.apply(putPolicy("p", { max: 1n, unit: "day" }));
    node.run(resetSubject("p", "x"));
    expect(node.preview().used).toBe(2n);
  });

  it("counts from 0 against the limit after a subject's usage is reset, while the period's counter keeps the full total", () => {
    const node = nodeWith({ max: 5n, unit: "day" });
    node.count(5n);
    node.run(resetSubject("p", "x"));
    expect(node.count(2n).used).toBe(2n);
    expect(node.table.shown()).toMatchObject([{ key: "p:x:2026-01-10", value: 7n }]);
  });

  it("of expired sliding windows is removed over several log entries, and never appears in the list of counters", () => {
    const node = nodeWith({ max: 5n, algorithm: "sliding", windowMs: 10 });
    node.limits = { ...LIMITS, expiredRemoved: 2 };
    const { digest } = node.table.totals();
    for (const subject of SUBJECTS) node.count(1n, subject);
    expect(node.table.shown()).toEqual([]);
    node.time += 20;
    const left = [1, 2, 3].map(() => node.apply(add("none", 0n)) && node.table.totals().limitStates);
    expect(left).toEqual([3, 1, 0]);
    expect(node.table.digestOfRows()).toBe(digest);
  });

  it("removes a deleted policy's per-subject overrides over several log entries, and keeps those of a new policy of that name", () => {
    const settings = { max: 5n, unit: "day" } as const;
    const node = nodeWith(settings);
    node.limits = { ...LIMITS, expiredRemoved: 2 };
    for (const subject of SUBJECTS) node.apply(putOverride("p", subject, { max: 9n }));
    const oldRows = (): number => node.table.rows(RULES).page("p:1", "", 10).length;
    node.apply(putPolicy("p", undefined));
    node.apply(putPolicy("p", settings));
    node.apply(add("none", 0n));
    expect(oldRows()).toBe(3);
    node.apply(putOverride("p", "a", { max: 7n }));
    expect([oldRows(), node.preview(0n, "e").capacity]).toEqual([1, 5n]);
    expect([node.count(1n, "a").capacity, oldRows()]).toEqual([7n, 0]);
    // The history of its limits follows, within the same work limit.
    const history = (): number => node.table.rows(PERIODS).page("p:1", "", 20).length;
    expect([1, 2, 3, 4, 5, 6].map(() => node.apply(add("none", 0n)) && history())).toEqual([
      9, 7, 5, 3, 1, 0,
    ]);
    expect(node.table.totals()).toMatchObject({ limitStates: 0, digest: node.table.digestOfRows() });
  });

  it("makes a request to set the clock back fail until all expired token buckets are removed, so that no old usage returns", () => {
    const node = nodeWith({ max: 1n, algorithm: "bucket", windowMs: 10 });
    node.limits = { ...LIMITS, expiredRemoved: 2 };
    for (const subject of SUBJECTS) node.count(1n, subject);
    node.time += 10;
    const kinds = [1, 2, 3].map(() => node.apply({ kind: "resetClock" }, undefined, START_MS).kind);
    expect(kinds).toEqual(["refused", "refused", "done"]);
    node.time = START_MS;
    expect(node.preview(0n, "e").used).toBe(0n);
  });

  it.each(["sliding", "bucket"] as const)(
    "allows a subject of a %s limit one call again after the clock, which was a year ahead, is set back",
    (algorithm) => {
      const node = nodeWith({ max: 1n, algorithm, windowMs: HOUR_MS });
      node.time += 365 * DAY_MS;
      node.count();
      node.apply({ kind: "resetClock" }, undefined, START_MS);
      node.time = START_MS;
      expect([node.count().isExceeded, node.count().isExceeded]).toEqual([false, true]);
    },
  );
});
