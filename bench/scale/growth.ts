/**
 * Measures the size of `state.db` over twelve months of a policy with `keepEvents`. bench/README.md describes the options.
 *
 *     node bench/scale/growth.ts --events 100000
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import Database from "better-sqlite3";
import { DAY_MS } from "../../src/base/index.ts";
import type { Operation, PeriodProposal } from "../../src/state-machine/index.ts";
import { StateDatabase } from "../../src/store/state/state-database.ts";
import { createEntry } from "../apply/entries.ts";
import { offlineStateOptions } from "../apply/state-options.ts";
import { numberText } from "../report/format.ts";

const { values } = parseArgs({
  options: {
    events: { type: "string", default: "100000" },
    subjects: { type: "string", default: "1000" },
    "kept-percent": { type: "string", default: "0" },
  },
});
const events = Number(values.events);
const subjects = Number(values.subjects);
const keptPercent = Number(values["kept-percent"]);
if (!(events >= 1 && subjects >= 1 && keptPercent >= 0))
  throw new Error("--events and --subjects must be positive, and --kept-percent a percentage");

const MONTHS = 12;
const LIST_EVENTS = 1_000;
const WORK_LIMIT = 100_000;
/** The first events are dropped in the third month, so the size has settled by this one. */
const SETTLED_MONTH = 6;
/** The index of IDs is freed in segments of 262,144 events, so its size varies. */
const VARIATION_BYTES = 4_000_000;
const MONTHLY = {
  max: 10n ** 12n,
  algorithm: "fixed",
  enforce: true,
  unit: "month",
  lateMs: 3 * DAY_MS,
} as const;
/** A policy's proposals have the serial of its creation. */
const POLICIES = [
  { name: "dropping", serial: 1, settings: { ...MONTHLY, keepEventsMs: 51 * DAY_MS } },
  { name: "keeping", serial: 2, settings: MONTHLY },
] as const;

const directory = mkdtempSync(join(tmpdir(), "raftally-growth-"));
process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
const path = join(directory, "state.db");
const state = new StateDatabase(offlineStateOptions(path));

/** Returns whether background work is left. */
function apply(time: number, operations: readonly Operation[]): boolean {
  const items = operations.map((operation) => ({ kind: "command", command: { operation } }) as const);
  const entry = createEntry(state.position, { format: 12, elapsed: 1, time, workLimit: WORK_LIMIT, items });
  return state.apply([entry], false).background.backlog !== undefined;
}

function propose(month: number, serial: number): PeriodProposal {
  const from = Date.UTC(2030, month);
  const until = Date.UTC(2030, month + 1);
  const name = new Date(from).toISOString().slice(0, 7);
  return {
    serial,
    name,
    from,
    until,
    nominalUntil: until,
    mayCollide: false,
    nearby: [],
    legacyEnds: [],
    inferred: [],
  };
}

function recordMonth(month: number): void {
  const time = Date.UTC(2030, month, 10);
  while (apply(time, []));
  state.flush();
  const proposals = POLICIES.map(({ serial }) => propose(month, serial));
  const serialBefore = state.totals().eventSerial ?? 0;
  for (let first = 0; first < events; first += LIST_EVENTS) {
    const limits = Array.from({ length: Math.min(LIST_EVENTS, events - first) }, (_, at) => {
      const which = ((first + at) * 37) % 100 < keptPercent ? 1 : 0;
      const subject = `customer-${(first + at) % subjects}`;
      return {
        policy: POLICIES[which].name,
        subject,
        cost: 1n,
        event: crypto.randomUUID(),
        proposal: proposals[which],
      };
    });
    apply(time, [{ kind: "limit", limits, isUsage: true }]);
  }
  state.flush();
  if (state.totals().eventSerial !== serialBefore + events) throw new Error("some events were not counted");
}

/** The pages of every table except the events and their index of IDs. */
function measurePeriodBytes(): number {
  const database = new Database(path, { readonly: true });
  const sql = "SELECT sum(pgsize) FROM dbstat WHERE name NOT IN ('event_log', 'event_runs')";
  const bytes = Number(database.prepare(sql).pluck().get());
  database.close();
  return bytes;
}

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

apply(
  Date.UTC(2030, 0),
  POLICIES.map(({ name, settings }) => ({ kind: "policy", name, settings, mayCreate: true })),
);
print("month", "stored events", "state.db, MB", "periods and other rows, MB", "events and free pages, MB");
print("---:", "---:", "---:", "---:", "---:");
const eventBytes: number[] = [];
for (let month = 0; month < MONTHS; month++) {
  recordMonth(month);
  const { databaseBytes, freePageBytes } = state.space();
  const fileBytes = databaseBytes + freePageBytes;
  const periodBytes = measurePeriodBytes();
  eventBytes.push(fileBytes - periodBytes);
  const sizes = [fileBytes, periodBytes, fileBytes - periodBytes].map((bytes) => (bytes / 1e6).toFixed(1));
  print(`${month + 1}`, numberText(state.totals().eventRows ?? 0), ...sizes);
}
state.close();
const grownBytes = Math.max(...eventBytes) - Math.max(...eventBytes.slice(0, SETTLED_MONTH));
const isMet = grownBytes <= VARIATION_BYTES;
process.stdout.write(
  `\n${isMet ? "ok" : "FAILED"}: events and free pages grew by ${(grownBytes / 1e6).toFixed(1)} MB after month ${SETTLED_MONTH}\n`,
);
if (!isMet) process.exitCode = 1;
