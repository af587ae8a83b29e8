/** A new table fails these tests until it is classified here. If it can hold a name, extend the erasure and `fillTables`. */

import { expect, it } from "vitest";
import { TABLES } from "../../../../src/state-machine/index.ts";
import { add, keyed, OPEN, place } from "../../generators/commands.ts";
import { check, DAY_MS, putOverride, putPolicy } from "../../generators/limiter-commands.ts";
import { assign, putGrant, putPlan } from "../../generators/plan-commands.ts";
import { searchAfterBacklog } from "../../kits/running-steps.ts";
import { ErasingNode } from "./node.ts";

const ADA = "ada.lovelace";

/** How the subject's name, event IDs and labels leave each table. */
const REACHED: Readonly<Record<string, string>> = {
  counters: "A step removes the counters of the subject's periods, and those that the scan has listed.",
  ends: "The expiry and the holds go with their counter, or in the background.",
  members: "The IDs go with their counter, or in the background.",
  events: "A reservation's timestamp and label go with its ID.",
  sums: "The sums go with their counter.",
  label_sums: "The sums of labels go with their counter, or in the background.",
  small_values: "A string or hash under the subject's prefix goes like a counter.",
  event_chains: "A chain goes with its counter.",
  event_log: "Background work removes the events of a removed counter.",
  event_subtotals: "The labels go with the events.",
  rules: "A step removes the override and its calendars.",
  limit_states: "Timers go with their period or assignment, and the scan lists the other rows.",
  periods:
    "Steps remove periods, accounts, grants, budgets, series and listed sets, and blank the listed notices.",
  plans: "The last step removes the assignment.",
  outcomes: "A remembered outcome expires after 10 minutes.",
  sessions: "A session expires 10 minutes after its last use.",
};

/** Why each other table keeps no name. */
const NOT_REACHED: Readonly<Record<string, string>> = {
  settings: "Only a webhook's position and parked messages have keys, until they are delivered.",
  dead_chains: "It has only the serials of events.",
  event_segments: "It has only counts.",
  event_runs: "It has only hashes of IDs, and serials.",
};

/** Every event ID and label contains the name too. */
function fillTables(node: ErasingNode): void {
  node.apply(putPolicy("rate", { max: 5n, algorithm: "bucket", windowMs: DAY_MS }));
  node.apply(putPlan("pro", { p: { max: 12n } }));
  node.apply(assign(ADA, { plan: "pro", next: { plan: undefined, from: node.time + DAY_MS } }));
  node.apply(putOverride("p", ADA, { max: 3n, zone: "Asia/Tokyo" }));
  node.apply(putPolicy("p", { ...node.policy.settings, labels: ["user"] }));
  const labels = [`user=${ADA}`];
  node.apply({
    kind: "budget",
    policy: "p",
    subject: ADA,
    name: `user=${ADA}`,
    settings: { max: 50n, notifyAt: [1] },
  });
  node.apply(putGrant("p", ADA, "g", 99n));
  for (let at = 0; at < 12; at++) node.record(ADA, `${ADA}-${at}`, { label: `${ADA}-${at}`, labels });
  const call = { subject: ADA, cost: 1n, event: `${ADA}-held`, label: ADA, labels };
  const reservation = check({ ...call, policy: "p" }, { ...call, policy: "rate" });
  node.run({ ...reservation, hold: { afterMs: DAY_MS } }, { idempotency: keyed("k") });
  node.apply(OPEN);
  node.run(check({ policy: "p", subject: ADA, cost: 1n, labels }), { idempotency: place(1, 0) });
  node.apply(add(`p:${ADA}:own`, 1n, { once: ADA }));
  node.apply({ kind: "setSmall", key: `p:${ADA}:text`, small: `s${ADA}`, accepts: "all" });
}

it("every table is classified by how an erasure reaches it, or why it need not", () => {
  const classified = [...Object.keys(REACHED), ...Object.keys(NOT_REACHED)];
  expect(classified.sort()).toEqual(TABLES.map(({ name }) => name).sort());
});

it("exactly the tables that an erasure reaches have the name before it, and none has it afterwards", () => {
  const node = new ErasingNode({ max: 10n, unit: "month", keepMs: DAY_MS, notifyAt: [50] });
  fillTables(node);
  const tables = new Set(node.table.search(ADA).map((row) => row.split(" ")[0]));
  expect([...tables].sort()).toEqual(Object.keys(REACHED).sort());
  node.erase(ADA);
  expect(searchAfterBacklog(node.table, ADA)).toEqual([]);
});
