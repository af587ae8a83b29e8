/** The histories of the limiter's features, in which an operator erases a subject and applies new expiries with the real front end. */

import assert from "node:assert/strict";
import { defined, Prng } from "../../../src/base/index.ts";
import { applyExpiry, type Erasure, eraseSubject } from "../../../src/node/service/index.ts";
import {
  applyPayload,
  type Item,
  type Operation,
  outcomeOf,
  type Payload,
} from "../../../src/state-machine/index.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { RunningSteps, readTable, searchAfterBacklog } from "../kits/running-steps.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import { clawbackHistory } from "./clawback-commands.ts";
import { item, ticketAt, WIDE } from "./commands.ts";
import { changeExpires, eraseStep, manyPeriods, resolveOperation } from "./erasure-commands.ts";
import { limiterHistory, putPolicy, usageHistory } from "./limiter-commands.ts";
import { planHistory } from "./plan-commands.ts";

/** The subject that is erased. It takes the place of `x`, because a search of all rows needs a longer name. */
export const LEAVER = "ada.lovelace";
/** Takes the place of the empty subject. */
export const STAYER = "ada.lovelac";

type Entry = Payload & { items: Item[] };

/** Each history with the number of its first entries that keep their older format. */
const FEATURES: readonly (readonly [(seed: number, entries: number) => readonly Entry[], number])[] = [
  [(seed, entries) => planHistory(seed, entries, 0, 7), 1],
  [(seed, entries) => usageHistory(seed, entries, 0, 6), 1],
  [clawbackHistory, 1],
  [(seed, entries) => limiterHistory(seed, entries, 12, 6), 12],
  [(seed, entries) => planHistory(seed, entries, 0, 7), 20],
  [(seed, entries) => usageHistory(seed, entries, 12, 6), 12],
];

function rename<Value>(value: Value, field?: string): Value {
  if (field === "subject") return (value === "x" ? LEAVER : value || STAYER) as Value;
  // An inline rule's key belongs to the application, which an erasure does not reach.
  if (field === "key")
    return String(value).replace(":x:", `:${LEAVER}:`).replace("::", `:${STAYER}:`) as Value;
  if (Array.isArray(value)) return value.map((one) => rename(one)) as Value;
  if (typeof value !== "object" || value === null || value instanceof Map) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, rename(one, name)])) as Value;
}

function namesLeaver(one: Item): boolean {
  return JSON.stringify(one, (_, value) => (typeof value === "bigint" ? 0 : value)).includes(LEAVER);
}

class Operator {
  readonly entries: Entry[] = [];
  readonly #table = new MemoryTable();
  readonly #prng: Prng;
  readonly #saw: (name: string) => void;
  #erasure: RunningSteps<Erasure> | undefined;
  #expiry: RunningSteps<unknown> | undefined;
  #hasRaced = false;
  #hasManyPeriods = false;

  constructor(seed: number, saw: (name: string) => void) {
    this.#prng = new Prng(seed + 1_000_000);
    this.#saw = saw;
  }

  /** Resolves the entry's commands again, because the erasures have changed the rules. */
  send(entry: Entry): void {
    const [table, time] = [this.#table, entry.time ?? 0];
    const items = entry.items.map((one) => {
      if (one.kind === "run" || entry.format === 4) return one;
      const operation = resolveOperation(table, one.command.operation, time, () => table.subjectKeys());
      return { ...one, command: { ...one.command, operation } };
    });
    this.#hasRaced ||= items.some(namesLeaver);
    this.#append({ ...entry, items });
  }

  /** Begins or continues the operator's requests. Some are interrupted, and most of the others span several entries of the history. */
  act(head: Entry): void {
    const prng = this.#prng;
    const send = (operation: Operation): void => this.send({ ...head, items: [item(operation)] });
    // On a later day, the same events would leave a referral in each period, and the model counts only periods toward a step's limit.
    if (prng.chance(0.004) && !this.#hasManyPeriods) {
      this.#hasManyPeriods = true;
      send(putPolicy("daily", { max: 1n, unit: "day" }));
      send(manyPeriods("daily", LEAVER, head.time ?? 0));
    }
    const policies = this.#table.rows(RULES).policies();
    const quotas = policies.filter(
      ({ name, settings }) => settings.unit && !["tokens", "prepaid"].includes(name),
    );
    if (this.#expiry === undefined && quotas.length > 0 && prng.chance(0.08)) {
      const { name } = prng.pick(quotas);
      send(changeExpires(prng, name));
      const policy = defined(this.#table.rows(RULES).policy(name), "test: the policy exists");
      const request = { policy, time: head.time ?? 0, isDryRun: false, from: undefined, isLate: () => false };
      this.#expiry = new RunningSteps(applyExpiry(request), (query) => readTable(this.#table, query));
    }
    // The step of a request that has found no obstacle long ago.
    if (prng.chance(0.1)) {
      const revision = Math.max(0, this.#table.totals().revision - prng.between(0, 5));
      send(eraseStep(LEAVER, prng.pick([undefined, "tokens", "tokens", "brief", "a"]), { revision }));
    }
    if (this.#erasure === undefined && prng.chance(0.2)) this.beginErasure(prng.chance(0.3));
    if (this.#expiry && !this.#continue(this.#expiry, head, 2)) this.#expiry = undefined;
    this.continueErasure(head, prng.pick([1, 2, 4, 100]));
    if (prng.chance(0.05)) this.#erasure = undefined;
  }

  beginErasure(isForced: boolean): void {
    const request = { subject: LEAVER, isDryRun: false, isForced, isLate: () => false };
    const steps = eraseSubject({ ...request, invoicedTo: this.#table.totals().time });
    this.#erasure = new RunningSteps(steps, (query) => readTable(this.#table, query));
    this.#hasRaced = false;
  }

  continueErasure(head: Entry, writes: number): void {
    const erasure = this.#erasure;
    if (erasure === undefined || this.#continue(erasure, head, writes)) return;
    this.#erasure = undefined;
    this.#saw(`erasure ${erasure.result?.state}`);
    if (erasure.result?.state !== "done" || this.#hasRaced) return;
    // A deleted policy leaves no record if it had a window, or if cluster version 5 deleted it. Its keys are then the application's.
    const rules = this.#table.rows(RULES);
    const known = [...rules.policies(), ...rules.deletedPolicies()].map(({ name }) => name);
    const isReached = (row: string): boolean =>
      !["a", "b"].some((name) => !known.includes(name) && row.includes(`"${name}:${LEAVER}`));
    assert.deepEqual(
      searchAfterBacklog(this.#table, LEAVER).filter(isReached),
      [],
      "no row has the erased name",
    );
    this.#saw("search for the name");
  }

  /** Returns whether the request has more steps. It reads ahead, so its next write has stale lists. */
  #continue(steps: RunningSteps<unknown>, head: Entry, writes: number): boolean {
    for (let left = writes; left > 0; left--) {
      const command = steps.read(this.#prng.pick([5, 1_000, 1_000]));
      if (command === undefined) continue;
      const outcome = outcomeOf(
        this.#append({ ...head, items: [{ kind: "command", command }] }),
        ticketAt(0),
      );
      if (outcome.kind === "refused") return false;
      steps.applied(outcome);
    }
    steps.read(this.#prng.pick([0, 1_000]));
    return steps.result === undefined;
  }

  #append(entry: Entry): ReturnType<typeof applyPayload> {
    this.entries.push(entry);
    return applyPayload(this.#table, entry, WIDE);
  }
}

/**
 * @param saw - is called with the result of each erasure, and for each search.
 * @throws if a row has the name after an erasure during which no call has named the subject.
 */
export function erasureHistory(seed: number, entries: number, saw: (name: string) => void): Entry[] {
  const [make, oldEntries] = defined(FEATURES[seed % FEATURES.length], "test: a feature");
  const history = withWorkLimits(rename(make(seed, entries)), seed, oldEntries);
  const operator = new Operator(seed, saw);
  for (const [at, entry] of history.entries()) {
    // The model does not know that a clock reset waits for the backlog.
    operator.send(entry.resetTo && entry.workLimit ? { ...entry, workLimit: 1_000_000 } : entry);
    const head = { ...entry, elapsed: 0, time: entry.resetTo ?? entry.time ?? 0, resetTo: undefined };
    if (at >= oldEntries) operator.act(head);
    if (at < history.length - 1) continue;
    operator.beginErasure(true);
    operator.continueErasure(head, 1_000);
  }
  return operator.entries;
}
