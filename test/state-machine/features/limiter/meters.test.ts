/** Examples for buckets, fixed windows and refunds. Payload format 4 keeps the results of release 0.4.0. */

import { describe, expect, it } from "vitest";
import { remainingAmount } from "../../../../src/api/steps/limit.ts";
import { defined } from "../../../../src/base/index.ts";
import type { Verdict } from "../../../../src/state-machine/index.ts";
import { add, set } from "../../generators/commands.ts";
import { check, HOUR_MS, putOverride, putPolicy, START_MS } from "../../generators/limiter-commands.ts";
import { firstVerdict, LimiterNode, nodeWith } from "../../kits/limiter-node.ts";

const MINUTE_MS = 60_000;

function reserve(node: LimiterNode, policies: readonly string[], event: string, cost: bigint): Verdict {
  const limits = policies.map((policy) => ({ policy, subject: "x", cost, event }));
  return firstVerdict(node.run({ ...check(...limits), hold: { afterMs: MINUTE_MS } }));
}

function recordUsage(node: LimiterNode, policy: string, event: string, cost: bigint): Verdict {
  const outcome = node.run({ ...check({ policy, subject: "x", cost, event }), isUsage: true });
  return firstVerdict(
    outcome.kind === "done" ? defined(outcome.parts?.[0], "test: usage has parts") : outcome,
  );
}

/** Appends an entry, which undoes the holds that have expired. */
function wait(node: LimiterNode, ms: number): void {
  node.time += ms;
  node.apply(add("other"));
}

describe("a fixed-window rate limit on which a call reserves (holds) units together with a monthly quota", () => {
  function withQuota(format?: 4 | 5): LimiterNode {
    const node = nodeWith({ max: 100n, windowMs: HOUR_MS }, format);
    node.apply(putPolicy("quota", { max: 10_000n, unit: "month" }));
    return node;
  }

  it.each([
    [800, 4],
    [100, 5],
  ] as const)(
    "admits %i units per window of 100 in log format %i if final usage is reported only to the quota (format 4 frees the holds early)",
    (expected, format) => {
      const node = withQuota(format);
      for (let call = 0; call < 8; call++) {
        if (!reserve(node, ["p", "quota"], `${call}`, 100n).isExceeded)
          recordUsage(node, "quota", `${call}`, 100n);
        wait(node, 2 * MINUTE_MS);
      }
      expect(node.table.read("quota:x:2026-01")?.value).toBe(BigInt(expected));
    },
  );

  it("keeps the units of a one-minute hold until its one-hour window ends, although the quota has released them", () => {
    const node = withQuota();
    node.count(1n);
    wait(node, MINUTE_MS);
    reserve(node, ["p", "quota"], "e", 60n);
    wait(node, HOUR_MS - MINUTE_MS - 1);
    expect([node.preview().used, node.table.read("quota:x:2026-01")?.value]).toEqual([61n, 0n]);
    wait(node, 1);
    expect(node.count(100n)).toMatchObject({ isExceeded: false, used: 100n });
    wait(node, MINUTE_MS);
    expect(node.preview().used).toBe(100n);
  });

  it("releases the units after the hold's TTL instead if the reservation names only the rate limit", () => {
    const node = withQuota();
    reserve(node, ["p"], "e", 60n);
    wait(node, MINUTE_MS);
    expect(node.preview().used).toBe(0n);
  });

  it("checks the full new cost against the limit if the same event ID is reserved again after the quota's hold has expired", () => {
    const node = withQuota();
    reserve(node, ["p", "quota"], "e", 10n);
    wait(node, MINUTE_MS);
    expect(reserve(node, ["p", "quota"], "e", 101n).isExceeded).toBe(true);
    expect(reserve(node, ["p", "quota"], "e", 95n)).toMatchObject({ isExceeded: false, used: 95n });
  });

  it("returns the window's end as the retry time if a repeated, larger reservation does not fit", () => {
    const node = withQuota();
    node.count(50n);
    reserve(node, ["p", "quota"], "e", 10n);
    wait(node, MINUTE_MS);
    expect(reserve(node, ["p", "quota"], "e", 60n).retryAfterMs).toBe(HOUR_MS - MINUTE_MS);
    wait(node, HOUR_MS - MINUTE_MS);
    expect(reserve(node, ["p", "quota"], "e", 60n).isExceeded).toBe(false);
  });

  it.each([30n, 130n])(
    "replaces its hold with the reported usage of %i, and ignores a duplicate report",
    (cost) => {
      const node = withQuota();
      reserve(node, ["p", "quota"], "e", 60n);
      for (const isDuplicate of [false, true])
        expect(recordUsage(node, "p", "e", cost)).toMatchObject({ used: cost, event: { isDuplicate } });
      expect(node.table.holds("p:x:window")).toEqual([]);
    },
  );

  it("leaves its usage unchanged if usage is reported for an event ID that has no open hold", () => {
    const node = withQuota();
    reserve(node, ["p", "quota"], "e", 60n);
    expect(recordUsage(node, "p", "other", 5n).used).toBe(60n);
    wait(node, HOUR_MS);
    expect(recordUsage(node, "p", "e", 60n).event).toBeUndefined();
    expect(node.table.read("p:x:window")).toBeUndefined();
  });
});

describe("a used-up fixed-window limit whose counter lost its TTL through a direct set", () => {
  const rule = { max: 5n, algorithm: "fixed", windowMs: HOUR_MS } as const;

  it.each([
    ["a policy", check({ policy: "p", subject: "x", cost: 1n })],
    ["an inline rule", check({ key: "p:x:window", rule, cost: 1n })],
  ])("allows calls again one window after the first refused call, if the limit comes from %s", (_, call) => {
    const node = nodeWith(rule);
    // The front end then expects a refusal, and tries to answer from a read.
    for (let calls = 0; calls < 6; calls++) node.run(call);
    node.apply(set("p:x:window", 5n));
    node.time += 9 * HOUR_MS;
    const { entries } = node;
    const waits = [0, HOUR_MS - 1, 1].map((ms) => {
      node.time += ms;
      return firstVerdict(node.run(call)).retryAfterMs;
    });
    expect([waits, node.entries - entries]).toEqual([[HOUR_MS, 1, 0], 2]);
  });

  it("gets no new TTL from a check whose rule has no window, because such a quota never resets", () => {
    const node = new LimiterNode();
    node.apply(set("k", 5n));
    const before = node.table.read("k");
    node.run(check({ key: "k", rule: { max: 5n, algorithm: "fixed" }, cost: 1n }));
    expect(node.table.read("k")).toEqual(before);
  });
});

describe("a token bucket whose rate is raised", () => {
  const bucket = (max: bigint) => ({ max, burst: 10n, algorithm: "bucket", windowMs: HOUR_MS }) as const;
  const [slow, fast] = [putPolicy("p", bucket(1n)), putPolicy("p", bucket(60n))];

  it.each([
    ["its policy", [], fast],
    ["a patch", [], { ...putPolicy("p", undefined), patch: { max: 60n } }],
    ["an override", [], putOverride("p", "x", { max: 60n })],
    ["the deletion of an override", [fast, putOverride("p", "x", { max: 1n })], putOverride("p", "x")],
  ])(
    "refills at the new rate from the time of the change, if the rate is raised through %s",
    (_, setup, raise) => {
      for (const format of [4, 5] as const) {
        const node = nodeWith(bucket(1n), format);
        for (const change of setup) node.apply(change);
        node.count(10n);
        node.format = 5;
        node.time += HOUR_MS / 2;
        expect(node.count().retryAfterMs).toBe(HOUR_MS / 2);
        node.apply(raise);
        expect(node.count()).toMatchObject({ used: 10n, retryAfterMs: MINUTE_MS / 2 });
        node.time += 4.5 * MINUTE_MS;
        expect([node.count(5n).retryAfterMs, node.count().retryAfterMs]).toEqual([0, MINUTE_MS]);
      }
    },
  );

  it("refills at the new rate for all the time since the previous call, if the rate is passed in the request instead of a policy", () => {
    const node = new LimiterNode();
    const count = (max: bigint, cost: bigint) =>
      firstVerdict(node.run(check({ key: "k", rule: bucket(max), cost })));
    count(1n, 10n);
    node.time += 3 * MINUTE_MS;
    expect(count(60n, 4n)).toMatchObject({ used: 7n, retryAfterMs: MINUTE_MS });
    node.time += MINUTE_MS;
    expect(count(60n, 4n).isExceeded).toBe(false);
  });

  it("keeps the tokens refilled at the higher rate when the rate is lowered again", () => {
    const node = nodeWith(bucket(1n));
    node.count(10n);
    node.apply(fast);
    node.time += 4 * MINUTE_MS;
    node.apply(slow);
    node.time += HOUR_MS;
    expect(node.preview()).toMatchObject({ used: 5n, resetAt: node.time + 5 * HOUR_MS });
  });

  it("keeps refilling at a subject's own rate if the rate is raised in the policy and the subject has an override", () => {
    const node = nodeWith(bucket(1n));
    node.apply(putOverride("p", "x", { max: 2n }));
    node.count(10n);
    for (const change of [fast, slow]) {
      node.time += HOUR_MS;
      node.apply(change);
    }
    expect(node.preview()).toMatchObject({ used: 6n, resetAt: START_MS + 5 * HOUR_MS });
  });
});

describe("a quota of 1,000", () => {
  it("has exactly 1,500 remaining after a usage event of -500 is recorded", () => {
    const node = nodeWith({ max: 1_000n, unit: "month" });
    expect(remainingAmount(recordUsage(node, "p", "credit", -500n))).toBe(1_500n);
    expect([1_501n, 1_500n].map((cost) => node.preview(cost).isExceeded)).toEqual([true, false]);
    expect(remainingAmount(node.count(1_200n))).toBe(300n);
  });

  it.each([
    ["no event ID", undefined],
    ["an event ID", "refund"],
  ])(
    "ends at a usage of 0 if 500 is refunded after 100 was used, whether or not a reservation is open, if the refund has %s",
    (_, event) => {
      const afterRefund = (held: bigint, format?: 4 | 5): bigint => {
        const node = nodeWith({ max: 1_000n, unit: "month" }, format);
        node.count(100n);
        reserve(node, ["p"], "e", held);
        node.run(check({ policy: "p", subject: "x", cost: -500n, event }));
        wait(node, MINUTE_MS);
        return node.preview().used;
      };
      expect([afterRefund(0n), afterRefund(300n), afterRefund(300n, 4)]).toEqual([0n, 0n, -300n]);
    },
  );
});
