/** The reference state machine. It applies the committed log once, in order, and keeps all outcomes. */

import { isDeepStrictEqual } from "node:util";
import { assertNever } from "../../../src/base/index.ts";
import type { Entry } from "../../../src/raft/index.ts";
import {
  type Add,
  type Command,
  type CounterRow,
  changesOf,
  type ExpiryRow,
  type ItemOutcome,
  type Limits,
  type Outcome,
  outcomeOf,
  type Payload,
} from "../../../src/state-machine/index.ts";
import { decodeValid } from "../../state-machine/generators/commands.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { checkingChanges } from "../../state-machine/model/change-invariants.ts";
import { checkingCredits } from "../../state-machine/model/credit-invariants.ts";
import { applyTraced, type ExpiryTrace, type TracedPayload } from "../../state-machine/model/expiry-trace.ts";
import { isLimiterOperation } from "../../state-machine/model/naive-limiter.ts";
import { isSmallChange } from "../../state-machine/model/naive-small.ts";
import { Violation } from "../engine/violation.ts";
import { SEATS } from "../workloads/billing.ts";
import type { CommittedLog } from "./committed-log.ts";

/** One command of the committed log and its outcome. */
export interface Execution {
  readonly index: number;
  readonly term: number;
  /** The command as text. Equal commands have equal texts. */
  readonly text: string;
  readonly command: Command;
  readonly outcome: Outcome;
  /** The log time when it was applied: the sum of the times in all entries, ms. */
  readonly logTime: number;
  /** Whether an answer to a client has been matched with this execution. */
  claimed: boolean;
}

/** Called for each payload when it is first applied. */
export type Watcher = (payload: TracedPayload, executions: readonly Execution[], entry: Entry) => void;

export class Reference {
  readonly table: MemoryTable = new MemoryTable();
  /** The number of counters that have expired. */
  expired = 0;
  readonly #log: CommittedLog;
  readonly #limits: Limits;
  readonly #watchers: readonly Watcher[];
  readonly #digests: number[] = [0];
  /** The values of each key, with the index of each change. */
  readonly #rows: Map<string, { readonly index: number; readonly row: CounterRow | undefined }[]> = new Map();
  /** All of them, with the index of each change. */
  readonly #settings: { readonly index: number; readonly settings: ReadonlyMap<string, string> }[] = [];
  /** The holds of `SEATS` after each entry that has commands. */
  readonly #holds: { readonly index: number; readonly holds: readonly ExpiryRow[] }[] = [];
  readonly #executions: Map<number, readonly Execution[]> = new Map();
  readonly #traces: Map<number, ExpiryTrace | undefined> = new Map();
  #logTime = 0;

  constructor(log: CommittedLog, limits: Limits, watchers: readonly Watcher[] = []) {
    this.#log = log;
    this.#limits = limits;
    this.#watchers = watchers;
  }

  /** The digest after the committed entry `index`. */
  digestAt(index: number): number {
    while (this.#digests.length <= index) this.#applyNext();
    return this.#digests[index] as number;
  }

  /** The value of a key after `index`. */
  rowAt(key: string, index: number): CounterRow | undefined {
    const row = this.#anyRowAt(key, index);
    return row?.small === undefined ? row : undefined;
  }

  /** The strings and hashes after `index`. */
  smallRowsAt(index: number): readonly CounterRow[] {
    this.digestAt(index);
    return [...this.#rows.keys()]
      .flatMap((key) => this.#anyRowAt(key, index) ?? [])
      .filter(({ small }) => small);
  }

  #anyRowAt(key: string, index: number): CounterRow | undefined {
    this.digestAt(index);
    return this.#rows.get(key)?.findLast((change) => change.index <= index)?.row;
  }

  /** All counters after `index`, sorted by key. Keys are ASCII. */
  rowsAt(index: number): readonly CounterRow[] {
    this.digestAt(index);
    const rows = [...this.#rows.keys()].sort().map((key) => this.rowAt(key, index));
    return rows.filter((row) => row !== undefined);
  }

  /** The settings of the cluster after `index`. */
  settingsAt(index: number): ReadonlyMap<string, string> {
    this.digestAt(index);
    return this.#settings.findLast((change) => change.index <= index)?.settings ?? new Map();
  }

  /** The holds of `SEATS` after `index`, sorted by ID. */
  holdsAt(index: number): readonly ExpiryRow[] {
    this.digestAt(index);
    return this.#holds.findLast((change) => change.index <= index)?.holds ?? [];
  }

  /** The executions of the entry at `index`. */
  executionsAt(index: number): readonly Execution[] {
    this.digestAt(index);
    return this.#executions.get(index) ?? [];
  }

  traceAt(index: number): ExpiryTrace | undefined {
    this.digestAt(index);
    return this.#traces.get(index);
  }

  /** All executions, in order. */
  *executions(): Iterable<Execution> {
    for (let index = 1; index <= this.#log.last; index++) yield* this.executionsAt(index);
  }

  #applyNext(): void {
    const index = this.#digests.length;
    const committed = this.#log.at(index);
    if (committed === undefined)
      throw new Violation("I9 only committed entries are applied", `index ${index}`);
    const { entry } = committed;
    if (entry.kind === "command") this.#applyCommands(entry);
    this.#digests.push(this.table.totals().digest);
  }

  #applyCommands(entry: Entry & { kind: "command" }): void {
    const payload = decodeValid(entry.data);
    this.#logTime += payload.elapsed;
    const { settingsChanged } = this.table.totals();
    const { outcomes, trace } = checkingCredits(this.table, () =>
      checkingChanges(this.table, payload, () => applyTraced(this.table, payload, this.#limits)),
    );
    this.#traces.set(entry.index, trace);
    if (this.table.totals().settingsChanged !== settingsChanged)
      this.#settings.push({ index: entry.index, settings: this.table.settings() });
    const executions = this.#executionsOf(entry, payload, outcomes);
    this.#executions.set(entry.index, executions);
    // Counters also change when they or their members end.
    for (const key of new Set([
      ...executions.flatMap(({ command, outcome }) => keysOf(command, outcome)),
      ...this.#rows.keys(),
    ]))
      this.#look(key, entry.index);
    if (this.#rows.has(SEATS)) this.#holds.push({ index: entry.index, holds: this.table.holds(SEATS) });
    for (const watch of this.#watchers) watch({ ...payload, trace }, executions, entry);
  }

  #look(key: string, index: number): void {
    const changes = this.#rows.get(key) ?? [];
    this.#rows.set(key, changes);
    const row = this.table.readKey(key);
    const last = changes.at(-1)?.row;
    if (last?.expiresAt !== undefined && last.expiresAt <= this.table.totals().time) this.expired++;
    if (last?.revision !== row?.revision || last?.expiresAt !== row?.expiresAt || last?.held !== row?.held)
      changes.push({ index, row });
  }

  #executionsOf({ index, term }: Entry, payload: Payload, outcomes: readonly ItemOutcome[]): Execution[] {
    const at = { index, term, logTime: this.#logTime };
    return payload.items.flatMap((item, place) => {
      const command: Command =
        item.kind === "command" ? item.command : { operation: { kind: "add", key: item.key, by: item.by } };
      const text = textOf(command);
      return Array.from({ length: item.kind === "run" ? item.count : 1 }, (_, offset) => {
        const outcome = outcomeOf(outcomes, { item: place, offset });
        return { ...at, text, command, outcome, claimed: false };
      });
    });
  }
}

/** The new cluster time, if these executions of one entry have set it back. */
export function timeAfterReset(executions: readonly Execution[]): number | undefined {
  for (const { outcome } of executions)
    if (outcome.kind === "done" && outcome.reset?.byMs) return outcome.time;
  return undefined;
}

/** The results name the counters of periods. */
function keysOf({ operation }: Command, outcome: Outcome): string[] {
  const parts = outcome.kind === "done" ? (outcome.parts ?? [outcome]) : [];
  const results = parts.flatMap((part) => (part.kind === "done" ? part.results : []));
  return [...changesOf(operation), ...results].map(({ key }) => key);
}

/** A command as text, independent of the order of its fields. */
export function textOf({ operation, idempotency: once, tenant }: Command): string {
  // An inferred period has a field for usage reports, which is not encoded.
  if (isLimiterOperation(operation))
    return `${canonicalText(operation).replaceAll(/"nextUntil":\d+,/g, "")} | ${onceText(once)}`;
  const isOther =
    operation.kind === "openSession" || operation.kind === "setting" || operation.kind === "resetClock";
  const changes = isOther ? [operation] : changesOf(operation);
  const words = changes.map((change) => {
    if (
      change.kind !== "openSession" &&
      change.kind !== "setting" &&
      change.kind !== "resetClock" &&
      isSmallChange(change)
    )
      return canonicalText(change);
    switch (change.kind) {
      case "add":
        return `add ${change.key} ${change.by} ${change.min} ${change.max} ${change.saturate} ${change.once} ${expiryText(change.expiry)} ${expiryText(change.counterExpiry)} ${periodText(change)} ${canonicalText(change.event)}`;
      case "set":
        return `set ${change.key} ${change.value} ${change.ifRevision} ${expiryText(change.expiry)} ${change.keepExpiry} ${change.refusesPast} ${periodText(change)}${change.withoutHolds ? " without holds" : ""}`;
      case "expire":
        return `end ${change.key} ${expiryText(change.expiry)} ${change.ifRevision} ${periodText(change)}`;
      case "resolveHold":
        return `settle ${change.key} ${change.id} ${change.confirms} ${change.by} ${periodText(change)}`;
      case "resizeHold":
        return `resize ${change.key} ${change.id} ${change.by} ${change.min} ${change.max} ${expiryText(change.expiry)} ${periodText(change)}`;
      case "delete":
        return `delete ${change.key} ${change.ifRevision} ${periodText(change)}`;
      case "openSession":
        return "open";
      case "resetClock":
        return "reset";
      case "setting":
        return `setting ${change.name} ${change.value} ${change.ifAbsent}${change.ifValue === undefined ? "" : ` if ${change.ifValue}`}`;
      default:
        return assertNever(change);
    }
  });
  return `${words.join("; ")} | ${onceText(once)}${tenant === undefined ? "" : ` of ${tenant}`}`;
}

/** The events of a command with usage, each as a command of its own. A bundle can have joined them. */
export function splitUsage({ operation, idempotency, ...others }: Command): Command[] | undefined {
  if (operation.kind !== "limit" || !operation.isUsage || idempotency !== undefined) return undefined;
  return operation.limits.map((limit) => ({ ...others, operation: { ...operation, limits: [limit] } }));
}

/** Puts fields into a fixed order, so that equal values give equal texts. */
export function canonicalText(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "bigint") return `${part}n`;
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
    return Object.fromEntries(
      (part instanceof Map ? [...part] : Object.entries(part)).sort(([a], [b]) => (a < b ? -1 : 1)),
    );
  });
}

function expiryText(expiry: Add["expiry"]): string {
  if (expiry === undefined) return "";
  return `${"at" in expiry ? `at ${expiry.at}` : `after ${expiry.afterMs}`} ${expiry.renews} ${expiry.holds}`;
}

function periodText({ per, at, resolved = [] }: Pick<Add, "per" | "at" | "resolved">): string {
  return `${per} ${at} ${resolved.map(({ name, until }) => `${name} ${until}`)}`;
}

function onceText(once: Command["idempotency"]): string {
  if (once === undefined) return "";
  if (once.kind === "key") return once.key;
  return `${once.session} ${once.seq} ${once.firstUnanswered}`;
}

/** Whether two outcomes are equal. */
export function sameOutcome(one: Outcome, other: Outcome): boolean {
  if (one.replayed !== other.replayed) return false;
  if (one.kind === "refused") {
    if (other.kind !== "refused" || one.limit?.expiry?.at !== other.limit?.expiry?.at) return false;
    return one.code === other.code && one.position === other.position;
  }
  if (other.kind !== "done" || one.session !== other.session) return false;
  if (one.reset?.byMs !== other.reset?.byMs || one.reset?.expiries !== other.reset?.expiries) return false;
  if (one.time !== other.time || !isDeepStrictEqual(one.verdicts, other.verdicts)) return false;
  if (one.encoded?.join() !== other.encoded?.join()) return false;
  const [parts = [], otherParts = []] = [one.parts, other.parts];
  if (parts.length !== otherParts.length) return false;
  if (parts.some((part, at) => !sameOutcome(part, otherParts[at] as Outcome))) return false;
  return (
    one.results.length === other.results.length &&
    one.results.every((result, at) => {
      const {
        key,
        value,
        revision,
        changed,
        applied,
        expiresAt: ends,
        hold,
        held,
        event,
        small,
      } = other.results[at] ?? {};
      return (
        key === result.key &&
        value === result.value &&
        revision === result.revision &&
        changed === result.changed &&
        applied === result.applied &&
        ends === result.expiresAt &&
        held === result.held &&
        small === result.small &&
        isDeepStrictEqual(event, result.event) &&
        hold?.by === result.hold?.by &&
        hold?.expiresAt === result.hold?.expiresAt
      );
    })
  );
}
