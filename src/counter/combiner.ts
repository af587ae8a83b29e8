/**
 * Collects commands that arrive together, and combines equal plain adds (adds without options) to one key into a single
 * item, called a run. This happens twice: requests are combined into bundles, and bundles into one log entry.
 *
 * An add joins the run of its key even if commands on other keys came in between. No caller can notice: the commands of
 * one entry are concurrent, so they may be applied in any order. Any other command on a key closes that key's run, so
 * that the commands on one key keep their order and get increasing revisions.
 */

import { assert, defined } from "../base/index.ts";
import { isPlain, optionBytes } from "./add.ts";
import { commandProblem, InvalidCommand } from "./admission.ts";
import { distinctChanges } from "./codec.ts";
import { resultsOf } from "./series.ts";
import type { Batch, Bundle, Change, Command, ItemOutcome, Operation, Outcome } from "./types.ts";
import { utf8Bytes } from "./validate.ts";

/** Locates the outcome of a command: the index of its item, and its offset if the item is a run of combined adds. */
export interface Ticket {
  readonly item: number;
  readonly offset: number;
  /**
   * Set if the command is a batch. The results of a batch of plain adds are computed from its changes (see series.ts).
   */
  readonly batch?: Batch;
}

interface OpenRun {
  readonly kind: "run";
  readonly key: string;
  readonly by: bigint;
  readonly item: number;
  count: number;
}

/** An upper bound for the encoded size of an item or a change, not counting its strings. */
const ITEM_BYTES = 48;

export class Combiner {
  #items: (OpenRun | Exclude<Bundle["items"][number], { readonly kind: "run" }>)[] = [];
  /** For each key, the run (a group of equal adds) that further adds can still join. */
  readonly #open: Map<string, OpenRun> = new Map();
  readonly #periods: Set<string> = new Set();
  #bytes = 0;
  #commands = 0;

  /**
   * Adds a command. Every command enters the log through this method.
   * @param times - how many times to apply the command, if it is a plain add. {@link partOf} returns the outcomes of all
   * these adds.
   * @throws {InvalidCommand} if the command must not enter the log. The combiner is then unchanged.
   */
  add(command: Command, times: number = 1): Ticket {
    const problem = commandProblem(command);
    if (problem !== undefined) throw new InvalidCommand(problem);
    this.#commands += times;
    const { operation, idempotency } = command;
    if (idempotency === undefined && operation.kind === "add" && isPlain(operation)) {
      const ticket = this.#addToRun(operation.key, operation.by, times);
      if (ticket.offset === 0) this.#bytes += ITEM_BYTES + utf8Bytes(operation.key);
      return ticket;
    }
    for (const key of keysRead(operation)) this.#open.delete(key);
    for (const change of distinctChanges(operation)) {
      const per = change.kind === "add" ? change.per : undefined;
      if (per === undefined) this.#open.delete(change.key);
      else {
        // With the `per` option, the counter's key ends in the current hour, day or month, which is not known yet. The
        // add could thus affect any key, so stop combining later adds with earlier ones on all keys.
        this.#open.clear();
        this.#periods.add(per);
      }
    }
    this.#bytes += commandBytes(command);
    this.#items.push({ kind: "command", command });
    const ticket = { item: this.#items.length - 1, offset: 0 };
    return operation.kind === "batch" ? { ...ticket, batch: operation } : ticket;
  }

  /**
   * Adds the items that another combiner has collected. Returns a ticket for each item. For a run of combined adds, the
   * ticket points to the first add.
   */
  join({ items, commands, bytes, periods }: Bundle): readonly Ticket[] {
    this.#commands += commands;
    this.#bytes += bytes;
    for (const per of periods ?? []) this.#periods.add(per);
    return items.map((item) => {
      if (item.kind === "run") return this.#addToRun(item.key, item.by, item.count);
      // The command is still encoded, so it could affect any key. To keep the order of commands on each key, stop
      // combining later adds with earlier ones.
      this.#open.clear();
      this.#items.push(item);
      return { item: this.#items.length - 1, offset: 0 };
    });
  }

  /** An upper bound for the bytes of the items. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The number of commands, counting each of the adds that were combined. */
  get commands(): number {
    return this.#commands;
  }

  get items(): number {
    return this.#items.length;
  }

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  /** Returns everything that was added, and empties the combiner. */
  take(): Bundle {
    const [commands, bytes] = [this.#commands, this.#bytes];
    const items = this.#items.map((item): Bundle["items"][number] => {
      if (item.kind !== "run") return item;
      return { kind: "run", key: item.key, by: item.by, count: item.count };
    });
    this.#items = [];
    this.#open.clear();
    this.#bytes = 0;
    this.#commands = 0;
    if (this.#periods.size === 0) return { items, commands, bytes };
    const periods = [...this.#periods];
    this.#periods.clear();
    return { items, commands, bytes, periods };
  }

  #addToRun(key: string, by: bigint, count: number): Ticket {
    const open = this.#open.get(key);
    if (open !== undefined && open.by === by) {
      open.count += count;
      return { item: open.item, offset: open.count - count };
    }
    const run: OpenRun = { kind: "run", key, by, item: this.#items.length, count };
    this.#items.push(run);
    this.#open.set(key, run);
    return { item: run.item, offset: 0 };
  }
}

/**
 * Extracts the outcome of one item that was passed to {@link Combiner.join} from the outcomes of the whole log entry.
 * @param ticket - the item's ticket from `join`.
 * @param count - the number of adds, if the item is a run of combined adds.
 */
export function partOf(
  outcomes: readonly ItemOutcome[],
  { item, offset }: Ticket,
  count: number,
): ItemOutcome {
  const whole = defined(outcomes[item], "combiner: every item has an outcome");
  if (whole.kind !== "run") return whole;
  const { first, by, refusal } = whole;
  if (offset === 0 && count === whole.applied && refusal === undefined) return whole;
  const applied = Math.min(Math.max(whole.applied - offset, 0), count);
  const value = first.value + by * BigInt(offset);
  const own = { ...first, value, revision: first.revision + offset };
  return { kind: "run", first: own, by, applied, refusal: applied < count ? refusal : undefined };
}

/** Finds the outcome of one command among those of the payload's items. */
export function outcomeOf(itemOutcomes: readonly ItemOutcome[], ticket: Ticket): Outcome {
  const found = defined(itemOutcomes[ticket.item], "combiner: every item has an outcome");
  if (found.kind === "command") return found.outcome;
  if (found.kind === "series") {
    const batch = defined(ticket.batch, "combiner: a series is the outcome of a batch");
    const series = { outcome: found, batch };
    // `results` is a getter, because storing the results of every batch in a log entry would take a lot of memory.
    return {
      kind: "done",
      get results() {
        return resultsOf(series);
      },
      series,
      replayed: false,
    };
  }
  const { first, by, applied, refusal } = found;
  if (ticket.offset < applied) {
    const value = first.value + by * BigInt(ticket.offset);
    const result = { ...first, value, revision: first.revision + ticket.offset };
    return { kind: "done", results: [result], replayed: false };
  }
  assert(refusal !== undefined, "combiner: the adds of a run are done or refused");
  return { kind: "refused", ...refusal, position: 0, replayed: false };
}

/** The keys that an operation reads or watches without changing them. */
function keysRead(operation: Operation): readonly string[] {
  if (operation.kind === "read") return [operation.key];
  if (operation.kind !== "list") return [];
  return [...operation.operations.flatMap(keysRead), ...(operation.watched ?? []).map(({ key }) => key)];
}

function commandBytes({ operation, idempotency }: Command): number {
  return (
    ITEM_BYTES + (idempotency?.kind === "key" ? utf8Bytes(idempotency.key) : 0) + operationBytes(operation)
  );
}

function operationBytes(operation: Operation): number {
  switch (operation.kind) {
    case "openSession":
      return 0;
    case "setting":
      return utf8Bytes(operation.name) + utf8Bytes(operation.value ?? "");
    case "read":
      return keyBytes(operation);
    case "list":
      return sum(operation.operations, operationBytes) + sum(operation.watched ?? [], keyBytes);
    case "batch":
      // A repeated change is encoded in a byte or two, but takes as long to apply as any other change. Counting it at
      // full size means that a limit on bytes also limits the work.
      return sum(operation.changes, changeBytes) + ITEM_BYTES * (operation.order?.length ?? 0);
    default:
      return changeBytes(operation);
  }
}

function sum<T>(parts: readonly T[], bytesOf: (part: T) => number): number {
  let bytes = 0;
  for (const part of parts) bytes += bytesOf(part);
  return bytes;
}

function keyBytes({ key }: { readonly key: string }): number {
  return ITEM_BYTES + utf8Bytes(key);
}

function changeBytes(change: Change): number {
  if (change.kind === "resolveHold") return keyBytes(change) + utf8Bytes(change.id);
  return keyBytes(change) + (change.kind === "add" ? optionBytes(change) : 0);
}
