/**
 * Subjects with more items than one step removes, whose erasure is mixed with random calls. A twin that never had the subject gives
 * the expected results: for another subject at all times, and for the erased one afterwards.
 */

import { expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import {
  decodeStepResult,
  ERASED_ITEMS_MAX,
  type Limit,
  type Operation,
  runQuery,
} from "../../../../src/state-machine/index.ts";
import { ownSeed, sized } from "../../../support/cases.ts";
import { batch, set } from "../../generators/commands.ts";
import { manyPeriods } from "../../generators/erasure-commands.ts";
import { check, DAY_MS, HOUR_MS, putOverride, resetSubject } from "../../generators/limiter-commands.ts";
import { assign, putGrant, putPlan } from "../../generators/plan-commands.ts";
import { searchAfterBacklog } from "../../kits/running-steps.ts";
import { ErasingNode } from "./node.ts";

const [ADA, BOB] = ["ada.lovelace", "bob"];
const MANY = Array.from({ length: ERASED_ITEMS_MAX + 30 }, (_, at) => at);
const NOTIFY_AT = [20, 40, 60, 80, 100];
const OPEN = { max: 5n, unit: "day", keepMs: 400 * DAY_MS, notifyAt: NOTIFY_AT, maxOverage: 9n } as const;

type Fill = (node: ErasingNode) => void;

function recordAll(node: ErasingNode, fields: (at: number) => Partial<Limit>): void {
  const limits = MANY.map((at) => ({ policy: "p", subject: ADA, cost: 1n, event: `m${at}`, ...fields(at) }));
  node.run({ ...check(...(limits as Limit[])), isUsage: true });
}

const FILLS: Readonly<Record<string, Fill>> = {
  periods: (node) => node.run(manyPeriods("p", ADA, node.time)),
  "periods with ledgers and notices": (node) => {
    node.apply(putGrant("p", ADA, "large", 1_000n));
    recordAll(node, (day) => ({ cost: day % 4 === 0 ? 7n : 1n, at: node.time - day * DAY_MS }));
  },
  "grants and draws": (node) => {
    // The grants that are left sort last, and have rows that are out of date.
    for (const id of ["y", "z"]) node.apply(putGrant("p", ADA, id, 50n));
    for (const at of MANY) {
      node.apply({ ...putGrant("p", ADA, `g${at}`, 1n), expiry: { afterMs: DAY_MS } });
      node.record(ADA, `m${at}`, { cost: at === 0 ? 9n : 1n });
    }
  },
  limits: (node) => {
    for (const at of MANY) node.apply(putOverride("p", ADA, { max: BigInt(at + 1) }));
  },
  plans: (node) => {
    for (const at of MANY) {
      node.time++;
      node.apply(assign(ADA, { plan: at % 2 === 0 ? "pro" : null }));
    }
  },
  referrals: (node) => recordAll(node, () => ({ at: node.time - 5 * DAY_MS, ifClosed: "current" })),
  counters: (node) => node.apply(batch(...MANY.map((at) => set(`p:${ADA}:own-${at}`, 1n)))),
};

function drawCall(prng: Prng, subject: string, time: number): Operation {
  const [event, at] = [`m${prng.between(0, 9)}`, time + prng.pick([0, 0, 0, -1, -5, 4, -100]) * DAY_MS];
  const limit = { policy: "p", subject, event, at, cost: prng.pick([1n, 4n, 7n]) };
  const grant = putGrant("p", subject, prng.pick(["g1", "g99", "y", "z", "large"]), prng.pick([1n, 50n]));
  return prng.pick<Operation>([
    { ...check({ ...limit, ifClosed: "current" }), isUsage: true },
    { ...check({ ...limit, cost: prng.pick([-3n, 7n]) }), isUsage: true },
    { ...check(limit), hold: { afterMs: HOUR_MS } },
    check({ policy: "p", subject, cost: limit.cost }),
    resetSubject("p", subject),
    grant,
    { ...grant, amount: undefined, ...(prng.chance(0.5) && { clawsBack: true }) },
    putOverride("p", subject, prng.pick([undefined, { max: 8n }, { max: 2n, zone: "Asia/Tokyo" }])),
    { ...assign(subject, { plan: prng.pick(["pro", null]) }), asOf: time - prng.pick([0, DAY_MS]) },
  ]);
}

/** Returns what a caller sees of the call and of the subject's grants, without serials, revisions and the suffixes of keys. */
function send(node: ErasingNode, operation: Operation, subject: string): string {
  const outcome = operation.kind === "limit" ? node.run(operation) : node.apply(operation);
  const page = { after: "", limit: 9 };
  const grants = runQuery(node.table, { kind: "grants", policy: "p", subject, page });
  return JSON.stringify([outcome, grants], (name, value) => {
    if (["revision", "serial", "encoded"].includes(name)) return undefined;
    return typeof value === "string"
      ? value.replace(/~\d+/, "")
      : typeof value === "bigint"
        ? `${value}`
        : value;
  });
}

function run(name: string, fill: Fill, seed: number): void {
  const prng = new Prng(seed);
  const settings = name === "referrals" ? { ...OPEN, lateMs: HOUR_MS } : OPEN;
  const [node, twin] = [new ErasingNode(settings), new ErasingNode(settings)];
  for (const one of [node, twin]) {
    one.apply(putPlan("pro", { p: { max: 12n } }));
    // Reservations make claims only once the policy has had a grant.
    one.apply(putGrant("p", "eve", "first", 1n));
  }
  const compare = (subject: string): void => {
    twin.time = node.time;
    for (const one of [node, twin]) one.pass(1);
    const operation = drawCall(prng, subject, node.time);
    expect(send(node, operation, subject), `seed ${seed}`).toBe(send(twin, operation, subject));
  };
  fill(node);
  const erasure = node.begin(ADA);
  let partialSteps = 0;
  for (let command = erasure.read(); command !== undefined; command = erasure.read()) {
    node.workLimit = prng.pick([0, 1, 1_000]);
    // The first seed leaves the subject alone, so one erasure must remove everything.
    for (let left = seed === 0 ? 0 : prng.between(0, 8); left > 0; left--) {
      send(node, drawCall(prng, ADA, ++node.time), ADA);
      compare(BOB);
    }
    const outcome = node.apply(command.operation);
    erasure.applied(outcome);
    if (outcome.kind === "done" && decodeStepResult(outcome.encoded ?? new Uint8Array()) === "partial")
      partialSteps++;
  }
  expect([erasure.result?.state, partialSteps > 0]).toEqual(["done", true]);
  if (seed > 0) node.erase(ADA);
  expect(searchAfterBacklog(node.table, ADA)).toEqual([]);
  for (let left = 30; left > 0; left--) compare(prng.pick([ADA, ADA, BOB]));
}

it.each(Object.entries(FILLS))(
  "an erasure that takes several steps leaves a valid state after each: %s",
  (name, fill) => {
    for (let seed = 0; seed <= sized(2, 12); seed++) run(name, fill, seed && ownSeed(seed));
  },
);
