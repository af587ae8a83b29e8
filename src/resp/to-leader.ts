/**
 * Forwards the writes of a follower's Redis clients to the leader. Concurrent writes are sent as one `list` operation.
 * The follower has its own client session, which lets the leader deduplicate retries. A request whose response was lost
 * can thus be resent and still counts only once.
 */

import { distrust, OutcomeUnknown, type RaftallyClient, Refused, Unavailable } from "../client/index.ts";
import {
  type Command,
  decodeOutcome,
  LIST_BYTES_MAX,
  LIST_MAX,
  type ListedOperation,
  listBytes,
  listLength,
  type Operation,
  type Outcome,
  packOperation,
} from "../counter/index.ts";
import { CommandError } from "./plan.ts";

interface PendingWrite {
  readonly operations: readonly ListedOperation[];
  readonly resolve: (outcomes: readonly Outcome[], time: number) => void;
  readonly reject: (error: unknown) => void;
}

export class ToLeader {
  readonly #self: string;
  readonly #client: () => RaftallyClient;
  #waiting: PendingWrite[] = [];

  /**
   * @param self - the ID of this node.
   * @param client - returns a client that uses sessions and knows all members.
   */
  constructor(self: string, client: () => RaftallyClient) {
    this.#self = self;
    this.#client = client;
  }

  /** @throws {CommandError} */
  async write({ operation, idempotency }: Command): Promise<Outcome> {
    if (operation.kind === "openSession" || operation.kind === "setting")
      throw new CommandError("ERR not here");
    if (idempotency !== undefined || (operation.kind === "list" && operation.watched !== undefined))
      return await this.#send(operation, idempotency?.kind === "key" ? idempotency.key : undefined);
    const operations = operation.kind === "list" ? operation.operations : [operation];
    return new Promise((resolve, reject) => {
      if (this.#waiting.length === 0) setImmediate(() => this.#flush());
      const done = (outcomes: readonly Outcome[], time: number): void => {
        const [first] = outcomes;
        if (operation.kind === "list")
          resolve({ kind: "done", results: [], parts: outcomes, time, replayed: false });
        else if (first !== undefined) resolve(first);
      };
      this.#waiting.push({ operations, resolve: done, reject });
    });
  }

  #flush(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    let group: PendingWrite[] = [];
    let [size, bytes] = [0, 0];
    for (const one of waiting) {
      const [length, own] = [listLength(one.operations), listBytes(one.operations)];
      if (size > 0 && (size + length > LIST_MAX || bytes + own > LIST_BYTES_MAX)) {
        void this.#sendGroup(group);
        [group, size, bytes] = [[], 0, 0];
      }
      group.push(one);
      size += length;
      bytes += own;
    }
    if (group.length > 0) void this.#sendGroup(group);
  }

  async #sendGroup(group: readonly PendingWrite[]): Promise<void> {
    try {
      const operations = group.flatMap((one) => one.operations);
      const outcome = await this.#send({ kind: "list", operations }, undefined);
      if (outcome.kind === "refused") throw new CommandError(`${outcome.code} ${outcome.detail}`);
      let at = 0;
      for (const { operations: own, resolve } of group) {
        resolve((outcome.parts ?? []).slice(at, at + own.length), outcome.time ?? 0);
        at += own.length;
      }
    } catch (error) {
      for (const { reject } of group) reject(error);
    }
  }

  async #send(operation: Operation, idempotencyKey: string | undefined): Promise<Outcome> {
    const bytes = packOperation(operation);
    const client = this.#client();
    try {
      const text = await client.passOn(
        Buffer.from(bytes).toString("base64"),
        this.#self,
        idempotencyKey === undefined ? {} : { idempotencyKey },
      );
      return decodeOutcome(Buffer.from(text, "base64"), operation);
    } catch (error) {
      if (error instanceof Refused && error.code === "REVISION_MISMATCH")
        return { kind: "refused", code: error.code, detail: error.message, position: 0, replayed: false };
      throw translateError(error);
    }
  }
}

function translateError(error: unknown): unknown {
  if (error instanceof OutcomeUnknown)
    return new CommandError("UNKNOWNOUTCOME It may or may not have been carried out.");
  if (error instanceof Refused && error.code === "ROUTE_NOT_FOUND")
    return new CommandError("UPGRADEPENDING The leader runs an older version. Nothing was changed.");
  if (error instanceof Refused) return new CommandError(`${error.code.replaceAll("_", "")} ${error.message}`);
  const problem = error instanceof Unavailable ? distrust(error.cause) : undefined;
  if (problem !== undefined) {
    const why = `this node does not trust the leader: ${problem.reason}. To do: ${problem.todo}`;
    return new CommandError(`CLUSTERDOWN Nothing was changed, because ${why}`);
  }
  if (error instanceof Unavailable) return new CommandError("CLUSTERDOWN No leader, nothing was changed");
  return error;
}
