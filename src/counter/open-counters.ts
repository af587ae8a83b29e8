/** The counters as operations see and change them, whether in a log entry or in a script. */

import { assert } from "../base/index.ts";
import type { ExpiryRow } from "./types.ts";

/**
 * The state of a `once` ID. `isPresent` and `hold` include the commands applied so far. `isStored` and `storedHold` are
 * what the working set contains.
 */
export interface IdState {
  readonly isPresent: boolean;
  /** Set if the add with this ID is a hold. */
  readonly hold: ExpiryRow | undefined;
  readonly isStored: boolean;
  readonly storedHold: ExpiryRow | undefined;
}

const ABSENT: IdState = { isPresent: false, hold: undefined, isStored: false, storedHold: undefined };

/** A counter as changed by the commands of the current log entry so far. Only {@link OpenCounters} changes it. */
export interface OpenCounter {
  readonly key: string;
  /** The counter's row in the working set. Until the entry is finished, the row has the state from before the entry. */
  readonly slot: number;
  /** Whether the counter existed before this log entry. */
  readonly existed: boolean;
  exists: boolean;
  /** 0 if the counter does not exist. */
  value: bigint;
  /** The revision of the latest change, deletions included; 0 if there was none. */
  revision: number;
  /** Whether the counter was deleted during this log entry. If so, its stored `once` IDs no longer count. */
  cleared: boolean;
  /** The `once` IDs that this log entry has changed. Reset when the counter is deleted. */
  ids: Map<string, IdState> | undefined;
  /** Whether the counter was removed because it expired. */
  expired: boolean;
  /** When the counter expires, ms since 1970; undefined if it has no expiry. */
  expiry: number | undefined;
  /** The name of the counter's stored ID set, cached after the first lookup. */
  set: string | undefined;
}

type Undo =
  | { readonly kind: "row"; readonly counter: OpenCounter; readonly before: OpenCounter }
  | {
      readonly kind: "id";
      readonly counter: OpenCounter;
      readonly name: string;
      readonly before: IdState | undefined;
    };

export abstract class OpenCounters {
  /** The undo log of the batch that is being applied; undefined outside a batch. */
  #undoLog: Undo[] | undefined;

  /** Loads a counter, which need not exist. Each call with the same key returns the same object. */
  abstract at(key: string): OpenCounter;

  /** The state of an ID before the current log entry. */
  protected abstract storedId(counter: OpenCounter, name: string): IdState;

  protected get isInBatch(): boolean {
    return this.#undoLog !== undefined;
  }

  expire(counter: OpenCounter, revision: number): void {
    this.remove(counter, revision);
    counter.expired = true;
  }

  /** Sets the value and revision of a counter, and creates the counter if it does not exist. */
  write(counter: OpenCounter, value: bigint, revision: number): void {
    assert(revision > 0, "counter: a change has a revision");
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.exists = true;
    counter.value = value;
    counter.revision = revision;
  }

  /** Removes the counter and all its `once` IDs. */
  remove(counter: OpenCounter, revision: number): void {
    assert(counter.exists, "counter: only an existing counter is removed");
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.exists = false;
    counter.value = 0n;
    counter.revision = revision;
    counter.expiry = undefined;
    counter.expired = false;
    counter.cleared = true;
    // Drop the map of IDs instead of emptying it, because undoing a refused batch restores the same map object.
    counter.ids = undefined;
  }

  /** Sets or removes the counter's expiry. The caller must also call `write`, so that the change gets a revision. */
  setExpiry(counter: OpenCounter, expiry: number | undefined): void {
    assert(counter.exists, "counter: only an existing counter gets an expiry");
    this.#undoLog?.push({ kind: "row", counter, before: { ...counter } });
    counter.expiry = expiry;
  }

  id(counter: OpenCounter, name: string): IdState {
    return (
      counter.ids?.get(name) ?? (counter.existed && !counter.cleared ? this.storedId(counter, name) : ABSENT)
    );
  }

  /**
   * Records or removes a `once` ID. The caller must also call `write` for the counter, unless the only
   * change is the expiry of a hold.
   */
  putId(counter: OpenCounter, name: string, { isPresent, hold }: Pick<IdState, "isPresent" | "hold">): void {
    assert(counter.exists, "counter: an ID belongs to a counter that exists");
    const before = counter.ids?.get(name);
    const { isStored, storedHold } = this.id(counter, name);
    this.#undoLog?.push({ kind: "id", counter, name, before });
    if (counter.ids === undefined) counter.ids = new Map();
    counter.ids.set(name, { isPresent, hold, isStored, storedHold });
  }

  /** Runs `act`, and undoes all its changes if it returns false. */
  atomically(act: () => boolean): boolean {
    assert(this.#undoLog === undefined, "counter: batches do not nest");
    const undoLog: Undo[] = [];
    this.#undoLog = undoLog;
    const kept = act();
    this.#undoLog = undefined;
    if (!kept) undoLog.reverse().forEach(undo);
    return kept;
  }
}

function undo(step: Undo): void {
  if (step.kind === "row") Object.assign(step.counter, step.before);
  else if (step.before === undefined) step.counter.ids?.delete(step.name);
  else step.counter.ids?.set(step.name, step.before);
}
