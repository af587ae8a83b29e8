/** Random histories under the invariants of change-invariants.ts. The other model tests and the simulator check them too. */

import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import {
  applyPayload,
  decodePayload,
  encodePayload,
  type Payload,
  payloadFormat,
} from "../../../src/state-machine/index.ts";
import { slowCases } from "../../support/cases.ts";
import { command, WIDE } from "../generators/commands.ts";
import { erasureHistory } from "../generators/erasure-history.ts";
import {
  check,
  HOUR_MS,
  limiterHistory,
  putPolicy,
  resetSubject,
  START_MS,
} from "../generators/limiter-commands.ts";
import { planHistory } from "../generators/plan-commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { checkingChanges, collectChangeCases, withAuthors } from "./change-invariants.ts";
import { withWorkLimits } from "./expiry-trace.ts";

const FORMAT_11 = payloadFormat(11);
const FORMAT_12 = payloadFormat(12);

/** Applies the history, and then lets 400 days pass in steps. */
function run(history: readonly Payload[]): void {
  const table = new MemoryTable();
  const end = Math.max(...history.map(({ time = 0 }) => time));
  const later = [399, 400].map((days) => ({
    format: FORMAT_12,
    elapsed: 0,
    time: end + days * DAY_MS,
    workLimit: 1_000_000,
    items: [],
  }));
  for (const drawn of [...history, ...later]) {
    const payload = decodePayload(encodePayload(withAuthors(drawn)));
    checkingChanges(table, payload, () => applyPayload(table, payload, WIDE));
  }
  expect(table.search(":changes")).toEqual([]);
  expect(table.digestOfRows()).toBe(table.totals().digest);
}

it("each change has one record in logs of cluster versions 11 and 12, and no row is left after 400 days", () => {
  const cases = collectChangeCases(() => {
    for (let seed = 1; seed <= Math.max(12, slowCases(120)); seed++) {
      const history = withWorkLimits(planHistory(seed, 60, 0, 7), seed);
      run(history.map((payload, at) => (at < seed % 20 ? { ...payload, format: FORMAT_11 } : payload)));
    }
    for (let seed = 1; seed <= Math.max(6, slowCases(24)); seed++)
      run(erasureHistory(seed, 50, () => undefined));
  });
  const kinds = ["policy", "plan", "override", "assignment", "grant", "void", "reset", "erasure"];
  const others = [
    "an outdated assignment",
    "a request that changes nothing",
    "an erased record",
    "an expired record",
  ];
  const required = [...kinds, ...others, "an author", "no author", `a change in payload format ${FORMAT_11}`];
  expect(
    required.filter((name) => !cases.has(name)),
    "never happened",
  ).toEqual([]);
});

/** Logins and resets of two subjects, under a policy with `blockFor` that is not always enforced. */
function loginHistory(seed: number): Payload[] {
  const prng = new Prng(seed);
  const settings = { max: 2n, algorithm: "sliding", windowMs: HOUR_MS, blockMs: HOUR_MS } as const;
  const draw = () => {
    const subject = prng.pick(["ada", "eve"]);
    if (prng.chance(0.05)) return putPolicy("login", { ...settings, enforce: prng.chance(0.5) });
    return prng.chance(0.2) ? resetSubject("login", subject) : check({ policy: "login", subject, cost: 1n });
  };
  return Array.from({ length: 30 }, (_, at) => ({
    elapsed: 0,
    time: START_MS + (at * HOUR_MS) / 4,
    items: (at === 0 ? [putPolicy("login", settings)] : Array.from({ length: 4 }, draw)).map((one) => ({
      kind: "command",
      command: command(one),
    })),
  }));
}

it("a short limit's reset has a record from cluster version 13 if it has a reason or lifts a block", () => {
  const formats = [FORMAT_12, payloadFormat(13)];
  const cases = collectChangeCases(() => {
    for (let seed = 1; seed <= Math.max(10, slowCases(100)); seed++)
      for (const history of [loginHistory(seed), limiterHistory(seed, 60, 0, 6)])
        for (const format of formats) run(history.map((payload) => ({ ...payload, format })));
  });
  const required = ["a reset with a reason", "a lifted block", "a routine reset"].flatMap((kind) =>
    formats.map((format) => `${kind} in payload format ${format}`),
  );
  expect(
    required.filter((name) => !cases.has(name)),
    "never happened",
  ).toEqual([]);
});
