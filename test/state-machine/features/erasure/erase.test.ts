import { describe, expect, it } from "vitest";
import {
  calendarSerial,
  commandProblem,
  type Operation,
  runQuery,
} from "../../../../src/state-machine/index.ts";
import { readPast } from "../../../../src/state-machine/storage/rules/past.ts";
import { add } from "../../generators/commands.ts";
import { eraseStep } from "../../generators/erasure-commands.ts";
import { check, DAY_MS, HOUR_MS, putOverride, putPolicy } from "../../generators/limiter-commands.ts";
import { assign, putGrant, putPlan } from "../../generators/plan-commands.ts";
import { searchAfterBacklog } from "../../kits/running-steps.ts";
import { readRow } from "../../model/plan-audit.ts";
import { ErasingNode } from "./node.ts";

const [ADA, BOB] = ["ada.lovelace", "bob"];
const MONTHLY = { max: 10n, unit: "month" } as const;
const DAILY = { max: 10n, unit: "day" } as const;
const [THE_5TH, THE_7TH] = ["2025-12-05", "2025-12-07"];

const endOf = (node: ErasingNode, subject: string): string =>
  new Date(node.preview(0n, subject).resetAt ?? 0).toISOString().slice(0, 10);

describe("an erasure leaves the other subjects alone", () => {
  it("keeps their notices readable, with their serials, until those expire", () => {
    const node = new ErasingNode({ ...MONTHLY, notifyAt: [50] });
    for (const subject of [ADA, BOB]) node.count(5n, subject);
    node.erase(ADA);
    const read = () => runQuery(node.table, { kind: "notices", after: 0, limit: 9 });
    const blank = { serial: 1, time: node.time, policy: "", subject: "" };
    expect(read()).toMatchObject({ notices: [blank, { serial: 2, subject: BOB }] });
    node.pass(31 * DAY_MS);
    expect(read()).toMatchObject({ notices: [] });
  });

  it("does not blank a listed notice of another subject", () => {
    const node = new ErasingNode({ ...MONTHLY, notifyAt: [50] });
    node.count(5n, BOB);
    const { digest } = node.table.totals();
    expect(node.step(eraseStep(ADA, "p", { notices: [0, 1, 2] }))).toBe("complete");
    expect(node.table.totals().digest).toBe(digest);
  });

  it("neither refuses their late events nor warns the invoice job", () => {
    const node = new ErasingNode({ ...DAILY, keepMs: 30 * DAY_MS });
    const at = node.time - 3 * DAY_MS;
    node.record(ADA, "a", { at });
    const past = readPast(node.policy);
    node.erase(ADA);
    expect(readPast(node.policy)).toEqual(past);
    expect(node.record(BOB, "b", { at })).toMatchObject({ counter: "p:bob:2026-01-07", used: 1n });
  });

  it("keeps the subjects whose names begin with the erased name, or with which it begins", () => {
    const node = new ErasingNode({ ...MONTHLY, notifyAt: [50] });
    node.apply(putPolicy("rate", { max: 5n, algorithm: "bucket", windowMs: DAY_MS }));
    node.apply(putPlan("pro", { p: { max: 12n } }));
    const others = ["ada.lovelac", `${ADA}2`, `${ADA} `, `${ADA}%3A`, `${ADA};`];
    const use = (subject: string): void => {
      node.apply(assign(subject, { plan: "pro" }));
      node.apply(putOverride("p", subject, { max: 3n }));
      node.apply(putGrant("p", subject, "g", 9n));
      node.run(check({ policy: "p", subject, cost: 5n }, { policy: "rate", subject, cost: 1n }));
    };
    const listRows = (): string[] => searchAfterBacklog(node.table, "ada.lovelac");
    for (const subject of others) use(subject);
    const before = listRows();
    use(ADA);
    node.erase(ADA);
    expect(listRows()).toEqual(before);
  });

  it.each<[string, Operation]>([
    ["an empty subject", eraseStep("", "p")],
    ["another subject's counter", eraseStep(ADA, "p", { counters: [`p:${ADA}2:2026-01`] })],
    ["another subject's block", eraseStep(ADA, "p", { states: [`p:${ADA}2\u0001block`] })],
    ["another subject's timer", eraseStep(ADA, "p", { states: ["\u0002p:1:bob:2026-01"] })],
    ["the policy's own set", eraseStep(ADA, "p", { sets: ["p:1"] })],
  ])("does not enter the log with %s", (_, operation) => {
    expect(commandProblem({ operation })).toBeDefined();
  });
});

describe("an erased subject", () => {
  it("leaves no timer, even if the step's lists are older than the period", () => {
    const node = new ErasingNode({ ...DAILY, keepMs: DAY_MS });
    node.count(1n, ADA);
    for (const policy of ["p", undefined]) node.step(eraseStep(ADA, policy));
    expect(searchAfterBacklog(node.table, ADA)).toEqual([]);
  });

  it("no longer counts among the policy's overrides or the plan's subjects", () => {
    const node = new ErasingNode(MONTHLY);
    node.apply(putPlan("pro", { p: { max: 20n } }));
    node.apply(assign(ADA, { plan: "pro" }));
    for (const subject of [ADA, BOB]) node.apply(putOverride("p", subject, { max: 1n }));
    node.erase(ADA);
    expect(node.policy.overrides).toBe(1);
    expect(node.apply(putPlan("pro"))).toMatchObject({ kind: "done" });
  });

  it("loses the ledgers and timers of a policy that was replaced without adoption", () => {
    const node = new ErasingNode({ ...DAILY, max: 1n, keepMs: 90 * DAY_MS });
    for (const days of [1, 2]) node.record(ADA, `e${days}`, { cost: 5n, at: node.time - days * DAY_MS });
    node.apply(putPolicy("p", undefined));
    node.apply(putPolicy("p", DAILY));
    node.erase(ADA);
    expect(searchAfterBacklog(node.table, ADA)).toEqual([]);
  });

  it("gets no calendar from a scheduled change whose timer is late", () => {
    const node = new ErasingNode(MONTHLY);
    node.apply(putPlan("pro", { p: { max: 20n } }));
    node.apply(assign(ADA, { next: { plan: "pro", from: node.time + 1, anchor: THE_5TH } }));
    node.workLimit = 0;
    node.time++;
    node.step(eraseStep(ADA, "p"));
    node.workLimit = 1_000;
    node.pass(0);
    node.step(eraseStep(ADA));
    expect(searchAfterBacklog(node.table, ADA)).toEqual([]);
  });
});

describe("a subject that returns at once", () => {
  it("keeps its new ledger while the backlog is worked off", () => {
    const node = new ErasingNode({ ...DAILY, max: 1n });
    // From payload format 10 on, only an older period gets its key again.
    node.format = 9;
    // Even an entry without a work limit removes a few rows, so the period needs many draws.
    for (let at = 0; at < 50; at++) node.apply(putGrant("p", ADA, `g${at}`, 1n));
    node.record(ADA, "e", { cost: 60n });
    node.workLimit = 0;
    node.erase(ADA);
    // The second event moves the first ledger from the account to its period's set.
    for (const days of [0, 1]) node.record(ADA, `e${days}`, { cost: 3n, at: node.time - days * DAY_MS });
    node.workLimit = 1_000_000;
    node.pass(0);
    expect(readRow(node.table, `p:${ADA}:2026-01-10`)).toMatchObject({ used: 3n, overage: 2n });
  });

  it("has neither its earlier limits nor its earlier plans in ended periods", () => {
    const node = new ErasingNode(DAILY);
    node.apply(putPlan("pro", { p: { max: 20n } }));
    const at = node.time;
    node.apply(assign(ADA, { plan: "pro" }));
    node.pass(DAY_MS);
    node.apply(putOverride("p", ADA, { max: 30n }));
    node.pass(DAY_MS);
    node.apply(putOverride("p", ADA, { max: 40n }));
    const limits = () => [0, 1].map((day) => node.record(ADA, `e${day}`, { at: at + day * DAY_MS }).capacity);
    expect(limits()).toEqual([20n, 30n]);
    node.erase(ADA);
    expect(limits()).toEqual([10n, 10n]);
  });

  it("gets the policy's calendar from a front end that has cached the erased one", () => {
    const node = new ErasingNode(MONTHLY);
    node.apply(putOverride("p", ADA, { anchor: THE_5TH }));
    node.apply(putPolicy("p", { ...MONTHLY, anchor: THE_7TH }));
    node.pass(40 * DAY_MS);
    expect(node.count(1n, ADA).counter).toBe(`p:${ADA}:2026-02@05T000000`);
    node.erase(ADA);
    expect(node.count(1n, ADA).counter).toBe(`p:${ADA}:2026-02@07T000000`);
  });

  it("gets the policy's calendar if only its plan had given it another", () => {
    const node = nodeWithPlans();
    node.apply(assign(ADA, { plan: "free", anchor: THE_5TH }));
    node.apply(putPlan("free", { p: { max: 20n } }));
    expect(endOf(node, ADA)).toBe("2026-02-05");
    node.erase(ADA);
    expect(endOf(node, ADA)).toBe("2026-02-01");
  });

  /** The subject's anchor reaches the policy in 1 ms, under a serial that follows the policy's latest. */
  function scheduleCalendar(node: ErasingNode, anchor: string): void {
    node.apply(assign(ADA, { plan: "free", anchor, next: { plan: "pro", from: node.time + 1 } }));
  }

  function nodeWithPlans(): ErasingNode {
    const node = new ErasingNode(MONTHLY);
    node.apply(putPolicy("jobs", { max: 1n, algorithm: "concurrent" }));
    node.apply(putPlan("free", { jobs: { max: 2n } }));
    node.apply(putPlan("pro", { p: { max: 20n } }));
    return node;
  }

  it("gets the policy's calendar if a read has derived another for a time that the log has not reached", () => {
    const node = nodeWithPlans();
    scheduleCalendar(node, THE_5TH);
    node.apply(putPolicy("p", { ...MONTHLY, zone: "UTC" }));
    node.time++;
    expect(endOf(node, ADA)).toBe("2026-02-05");
    // A new leader continues from the time of the last entry.
    node.time--;
    node.erase(ADA);
    node.pass(1);
    expect(endOf(node, ADA)).toBe("2026-02-01");
  });

  it("gets each new calendar that a scheduled change brings, however often it is erased", () => {
    const node = nodeWithPlans();
    for (const day of ["05", "06", "07"]) {
      scheduleCalendar(node, `2025-12-${day}`);
      node.pass(1);
      expect(endOf(node, ADA)).toBe(`2026-02-${day}`);
      node.erase(ADA);
    }
  });
});

it("a bulk erasure outdates the cached calendars of other subjects only once", () => {
  const node = new ErasingNode(MONTHLY);
  const subjects = ["a", "b", "c"];
  for (const subject of subjects) node.apply(putOverride("p", subject, { anchor: THE_5TH }));
  const serials = subjects.map((subject) => {
    node.erase(subject);
    return calendarSerial(node.policy, undefined);
  });
  expect(new Set(serials).size).toBe(1);
});

describe("an erasure without force that has found no obstacle", () => {
  function begin(): { node: ErasingNode; finish(): string } {
    const node = new ErasingNode(DAILY);
    node.apply(putPlan("pro", { p: { max: 20n } }));
    node.record(ADA, "e", { at: node.time - DAY_MS });
    // The invoice job's checkpoint must be later than the event's arrival.
    node.pass(1);
    const erasure = node.begin(ADA, false);
    expect(erasure.read()).toBeDefined();
    return { node, finish: () => node.finish(erasure) };
  }

  it.each<[string, (node: ErasingNode) => unknown]>([
    ["a plan", (node) => node.apply(assign(ADA, { plan: "pro" }))],
    ["a scheduled plan", (node) => node.apply(assign(ADA, { next: { plan: "pro", from: node.time + 1 } }))],
    ["a grant", (node) => node.apply(putGrant("p", ADA, "g", 1n))],
    ["a late event", (node) => node.record(ADA, "late", { at: node.time - DAY_MS })],
    ["a direct write", (node) => node.apply(add(`p:${ADA}:2026-01-09`, 7n))],
  ])("stops at %s, and changes nothing", (_, race) => {
    const { node, finish } = begin();
    race(node);
    const { digest } = node.table.totals();
    expect([finish(), node.table.totals().digest]).toEqual(["active", digest]);
  });

  it("keeps a period that begins meanwhile", () => {
    const { node, finish } = begin();
    node.count(4n, ADA);
    expect([finish(), node.preview(0n, ADA).used]).toEqual(["active", 4n]);
  });

  it("does not stop at an expired grant, a plan that has ended, or another subject's usage", () => {
    const { node, finish } = begin();
    node.apply({ ...putGrant("p", ADA, "g", 1n), expiry: { afterMs: HOUR_MS } });
    node.apply(assign(ADA, { plan: "pro", next: { plan: undefined, from: node.time + HOUR_MS } }));
    node.count(1n, BOB);
    node.workLimit = 0;
    node.time += HOUR_MS;
    expect([finish(), searchAfterBacklog(node.table, ADA)]).toEqual(["done", []]);
  });
});
