/**
 * Collects commands that arrive together, and combines equal plain adds to one key into a single
 * item, called a run. The items are then encoded as a bundle (bundle.ts).
 *
 * An add joins the run of its key even if commands on other keys came in between. No caller can notice: the commands of
 * one bundle are concurrent, so they may be applied in any order. Any other command on a key closes that key's run, so
 * that the commands on one key keep their order and get increasing revisions.
 *
 * Single usage events can likewise join one list, which shares their encoding and their period.
 */

import { assert, defined, USAGE_MAX } from "../../../base/index.ts";
import { isPlain } from "../../features/counters/operations/add-options.ts";
import { periodsNeeded } from "../../features/counters/operations/changes.ts";
import { hasPer } from "../../features/counters/period-choice.ts";
import { isExtendedCheck } from "../../features/limiter/operations/limit.ts";
import type { Limit } from "../../features/limiter/types.ts";
import { ITEM_BYTES } from "../../storage/encoding/fields.ts";
import type { ItemOutcome, Outcome } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";
import { definitionOf, distinctChanges } from "../operations/all.ts";
import type { Command, Item } from "../operations/commands.ts";
import { commandProblem, InvalidCommand } from "./admission.ts";

/** Locates the outcome of a command: the index of its item, and its offset if the item is a run of combined adds. */
export interface Ticket {
  readonly item: number;
  readonly offset: number;
  /** Set if the item is a list of usage events, in which `offset` is the command's position. */
  readonly isListed?: true;
}

export interface Combined {
  readonly items: readonly Item[];
  /** The number of commands, counting each of the adds that were combined. */
  readonly commands: number;
  /** An upper bound for the encoded size of the items. It also limits the work of applying them. */
  readonly bytes: number;
  /** The periods that the leader must add to the log entry (see `periodsNeeded`). Absent unless a command needs the cluster time. */
  readonly periods?: readonly string[];
  /** Set if a command resets the clock. The leader must then add `PayloadHead.resetTo` to the log entry. */
  readonly resetsClock?: true;
}

/** A run to which further adds can be joined. */
type OpenRun = Extract<Item, { readonly kind: "run" }> & { count: number };

export class Combiner {
  #items: Item[] = [];
  /** For each key, the index of the run that further adds can still join. */
  readonly #open: Map<string, number> = new Map();
  readonly #periods: Set<string> = new Set();
  /** For each tenant, the list that further usage events can still join. */
  readonly #lists: Map<string | undefined, { readonly item: number; readonly limits: Limit[] }> = new Map();
  #bytes = 0;
  #commands = 0;
  #resetsClock = false;
  #needsTime = false;

  /**
   * Adds a command. Every command enters the log through this method or {@link addAll}.
   * @param mayJoin - lets a usage event join a list. The caller must then handle {@link isRefusedWithOthers}.
   * @throws {InvalidCommand} if the command must not enter the log. The combiner is then unchanged.
   */
  add(command: Command, mayJoin: boolean = false): Ticket {
    admit(command);
    const { operation, idempotency, tenant } = command;
    if (!mayJoin || operation.kind !== "limit" || !operation.isUsage || idempotency !== undefined)
      return this.#add(command);
    const [event] = operation.limits;
    // Whether a late settlement counts depends on the other events of its list.
    if (event === undefined || operation.limits.length > 1 || event.intent === "settle")
      return this.#add(command);
    const list = this.#lists.get(tenant);
    if (list === undefined || list.limits.length === USAGE_MAX) {
      const limits = [event];
      const { item } = this.#add({ ...command, operation: { ...operation, limits } });
      this.#lists.set(tenant, { item, limits });
      return { item, offset: 0, isListed: true };
    }
    this.#commands += 1;
    this.#bytes += commandBytes(command);
    return { item: list.item, offset: list.limits.push(event) - 1, isListed: true };
  }

  /**
   * Adds all of the commands or none.
   * @throws {InvalidCommand} if one of the commands must not enter the log.
   */
  addAll(commands: readonly Command[]): Ticket[] {
    for (const command of commands) admit(command);
    return commands.map((command) => this.#add(command));
  }

  #add(command: Command): Ticket {
    this.#commands += 1;
    const { operation, idempotency } = command;
    if (idempotency === undefined && operation.kind === "add" && isPlain(operation))
      return this.#addToRun(operation.key, operation.by);
    if (operation.kind === "resetClock") this.#resetsClock = true;
    const { kind } = operation;
    const removesPeriods = kind === "erase" || kind === "applyExpiry";
    if (kind === "limit" || kind === "grant" || kind === "rebill" || kind === "assignment" || removesPeriods)
      this.#needsTime = true;
    // The key of a stored period is known only to the state machine.
    if (this.#open.size > 0 && (removesPeriods || (kind === "limit" && isExtendedCheck(operation))))
      this.#open.clear();
    if (this.#open.size > 0)
      for (const key of definitionOf(operation).keysRead(operation)) this.#open.delete(key);
    for (const change of distinctChanges(operation)) {
      if (!hasPer(change)) this.#open.delete(change.key);
      else {
        // With the `per` option, the counter's key ends in the name of a period, which may not be known yet. The change
        // could thus affect any key, so stop combining later adds with earlier ones on all keys.
        if (this.#open.size > 0) this.#open.clear();
        for (const name of periodsNeeded(change)) this.#periods.add(name);
      }
    }
    this.#bytes += commandBytes(command);
    this.#items.push({ kind: "command", command });
    return { item: this.#items.length - 1, offset: 0 };
  }

  get bytes(): number {
    return this.#bytes;
  }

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
  take(): Combined {
    let combined: Combined = { items: this.#items, commands: this.#commands, bytes: this.#bytes };
    if (this.#resetsClock) combined = { ...combined, resetsClock: true };
    this.#resetsClock = false;
    this.#items = [];
    this.#open.clear();
    this.#lists.clear();
    this.#bytes = 0;
    this.#commands = 0;
    if (this.#periods.size === 0 && !this.#needsTime) return combined;
    this.#needsTime = false;
    const periods = [...this.#periods];
    this.#periods.clear();
    return { ...combined, periods };
  }

  #addToRun(key: string, by: bigint): Ticket {
    const item = this.#open.get(key);
    if (item !== undefined) {
      const run = this.#items[item] as OpenRun;
      if (run.by === by) {
        run.count += 1;
        return { item, offset: run.count - 1 };
      }
    }
    this.#bytes += ITEM_BYTES + utf8Bytes(key);
    this.#open.set(key, this.#items.length);
    this.#items.push({ kind: "run", key, by, count: 1 });
    return { item: this.#items.length - 1, offset: 0 };
  }
}

function admit(command: Command): void {
  const problem = commandProblem(command);
  if (problem !== undefined) throw new InvalidCommand(problem);
}

/** Finds the outcome of one command among those of the payload's items. */
export function outcomeOf(itemOutcomes: readonly ItemOutcome[], ticket: Ticket): Outcome {
  const found = defined(itemOutcomes[ticket.item], "combiner: every item has an outcome");
  if (found.kind === "command")
    return ticket.isListed ? listedOutcome(found.outcome, ticket.offset) : found.outcome;
  const { first, by, applied, refusal } = found;
  if (ticket.offset < applied) {
    if (ticket.offset === 0) return { kind: "done", results: [first], replayed: false };
    const value = first.value + by * BigInt(ticket.offset);
    const result = { ...first, value, revision: first.revision + ticket.offset };
    return { kind: "done", results: [result], replayed: false };
  }
  assert(refusal !== undefined, "combiner: the adds of a run are done or refused");
  return { kind: "refused", ...refusal, position: 0, replayed: false };
}

function listedOutcome(outcome: Outcome, offset: number): Outcome {
  if (outcome.kind === "done") {
    // A spread would take several times as long, for each event.
    const { results, time, replayed } = outcome;
    const parts = [defined(outcome.parts?.[offset], "combiner: each event has an outcome")];
    return { kind: "done", results, parts, time: defined(time, "combiner: usage has a time"), replayed };
  }
  assert(outcome.position === offset, "combiner: an event gets only its own refusal");
  return { ...outcome, position: 0 };
}

/** Whether the command had no effect because another event of its list was refused. It must then be sent again, alone. */
export function isRefusedWithOthers(
  itemOutcomes: readonly ItemOutcome[],
  { item, offset, isListed }: Ticket,
): boolean {
  const found = isListed && itemOutcomes[item];
  return found?.kind === "command" && found.outcome.kind === "refused" && found.outcome.position !== offset;
}

function commandBytes({ operation, idempotency, tenant = "", author }: Command): number {
  const keyBytes = idempotency?.kind === "key" ? utf8Bytes(idempotency.key) : 0;
  const authorBytes = author ? ITEM_BYTES + utf8Bytes(author.by ?? "") + utf8Bytes(author.reason ?? "") : 0;
  return ITEM_BYTES + keyBytes + authorBytes + tenant.length + definitionOf(operation).bytes(operation);
}
