/** A random history whose first half runs on 0.4.0. That half has no redeliveries, because 0.4.0 can bill them twice. */

import assert from "node:assert/strict";
import type { UsageRow } from "../../../../src/node/service/limiter/usage-report.ts";
import type { Program, Reply, Usage } from "./cluster.ts";
import { Customers } from "./customers.ts";

const HALF_STEPS = 100;
/** 0.4.0 can list an hour under the bounds that its name has in another time zone. */
const AHEAD_PERIODS = 30;

export const UPGRADE_CASES: readonly string[] = [
  "old event: duplicate",
  "old event: expired",
  "new event: duplicate",
  "counted in an old period",
  "old period invoiced",
  "new period invoiced",
  "old numbered key",
];

export class UpgradedHistory {
  readonly #customers: Customers;
  readonly #saw: (name: string) => void;
  readonly #counted = new Map<string | undefined, { readonly key: string; readonly isOld: boolean }>();
  /** The periods that existed at the upgrade, as 0.4.0 listed them. */
  readonly #old = new Map<string, UsageRow>();
  /** The keys that the invoice job has yet to get. */
  readonly #due = new Set<string>();
  readonly #invoices: UsageRow[] = [];
  /** The time of each subject's first `newPeriod`. */
  readonly #cuts = new Map<string, number>();
  #wasWarned = false;

  constructor(seed: number, release: Program, saw: (name: string) => void) {
    this.#customers = new Customers(seed, release);
    this.#customers.onReply = (usage, reply) => this.#replied(usage, reply);
    this.#saw = saw;
  }

  run(): void {
    const customers = this.#customers;
    const { cluster, prng, periodMs } = customers;
    const before = [
      [25, () => customers.record()],
      [4, () => customers.reserve()],
      [4, () => customers.settle()],
      [4, () => customers.changePolicy()],
      [prng.pick([1, 5]), () => customers.changeOverride()],
      [15, () => cluster.advanceTo(customers.drawLaterTime())],
    ] as const;
    const after = [
      ...before,
      [25, () => customers.redeliver()],
      [5, () => this.#invoice()],
      [1, () => customers.recreatePolicy()],
      [
        2,
        () =>
          customers.subscribe(
            (subject) => void this.#cuts.set(subject, this.#cuts.get(subject) ?? cluster.time),
          ),
      ],
    ] as const;
    try {
      for (let step = 0; step < HALF_STEPS; step++) customers.step(before);
      this.#upgrade();
      for (let step = 0; step < HALF_STEPS; step++) customers.step(after);
      customers.changePolicy({ lateMs: 1_000, keepMs: undefined });
      for (const usage of customers.sent) customers.deliver(usage);
      cluster.advanceTo(cluster.time + AHEAD_PERIODS * periodMs);
      this.#invoice();
      for (const key of this.#due)
        assert(this.#wasWarned && !cluster.counter(key), `${key} is never invoiced`);
    } catch (error) {
      throw customers.explain(error);
    }
  }

  #upgrade(): void {
    const { cluster, periodMs, timeline } = this.#customers;
    this.#customers.changePolicy({ lateMs: timeline.current.policy.lateMs ?? 1_000 });
    const listAll = () =>
      cluster.list({ kind: "closed", from: 0, to: cluster.time + AHEAD_PERIODS * periodMs }).rows;
    const describe = (row: UsageRow) => [row.key, row.from, row.until, row.closesAt, row.used, row.held];
    const rows = listAll();
    for (const row of rows) {
      this.#old.set(row.key, row);
      this.#due.add(row.key);
      if (row.key.includes("~")) this.#saw("old numbered key");
    }
    for (const { key } of cluster.runInvoiceJob().rows) this.#due.delete(key);
    this.#customers.note("upgrade");
    cluster.upgrade();
    this.#customers.isReleased = false;
    assert.deepEqual(listAll().map(describe), rows.map(describe));
    cluster.advanceTo(cluster.time + 1);
  }

  #replied({ event, at, ifClosed }: Usage, reply: Reply): void {
    const { isReleased, cluster, timeline } = this.#customers;
    const first = this.#counted.get(event);
    if (first !== undefined) {
      this.#saw(`${first.isOld ? "old" : "new"} event: ${reply.status}`);
      assert(reply.status === "duplicate" || reply.status === "expired", "a redelivery is recognized");
    } else assert.notEqual(reply.status, "duplicate");
    if (reply.status === "counted") this.#counted.set(event, { key: reply.key, isOld: isReleased });
    if (isReleased) return;
    const end = at ?? cluster.time;
    if (reply.status === "expired")
      assert(
        end + timeline.shortestKeepMs < cluster.time || (first && !cluster.counter(first.key)),
        "nothing has expired",
      );
    if (reply.status === "closed")
      assert(!ifClosed && timeline.isClosed({ end }, cluster.time), "nothing is closed");
    if (reply.status !== "counted" && reply.status !== "held") return;
    const isKnown = this.#old.has(reply.key) || this.#invoices.some(({ key }) => key === reply.key);
    assert(!isKnown || this.#due.has(reply.key), "an invoiced key takes no usage");
    if (this.#old.has(reply.key)) this.#saw("counted in an old period");
    this.#due.add(reply.key);
  }

  #invoice(): void {
    const { cluster, timeline } = this.#customers;
    const { rows, mayHaveExpired } = cluster.runInvoiceJob();
    this.#wasWarned ||= mayHaveExpired;
    for (const row of rows) {
      const { key, subject, from, until, closesAt } = row;
      this.#customers.note("invoice", { subject, key, from, until });
      assert(this.#due.delete(key), "a period is invoiced once");
      const lines = cluster.statement(key);
      for (const [id = "", first] of this.#counted)
        if (!first.isOld || first.key !== key) assert.equal(lines.includes(id), first.key === key);
      const old = this.#old.get(key);
      this.#saw(`${old === undefined ? "new" : "old"} period invoiced`);
      if (old !== undefined) {
        assert(
          until === old.until || (until < old.until && until > (this.#cuts.get(subject) ?? until)),
          "an old period keeps its end",
        );
        assert(
          timeline.isClosed({ end: until }, closesAt) && !timeline.isClosed({ end: until }, closesAt - 1),
        );
        // Until the next write stores it, the start depends on the earlier counters, as in 0.4.0.
        const hasLostCounter = [...this.#old.values()].some(
          (one) => one.subject === subject && !cluster.counter(one.key),
        );
        assert(from === old.from || hasLostCounter, "an old period keeps its start");
      }
      // A counter of 0.4.0 that expires before the next write leaves no bounds behind.
      const mayOverlap = (other: string) => this.#old.has(other) && (old || !cluster.counter(other));
      for (const other of this.#invoices)
        if (other.subject === subject && !mayOverlap(other.key))
          assert(other.until <= from || other.from >= until, "a new period overlaps no other");
      this.#invoices.push(row);
    }
  }
}
