/** The steps of one change: read the counter, send the change, and handle a conflict or a lost response. */

import { useLayoutEffect, useState } from "preact/hooks";
import {
  type Changed,
  type FailureCode,
  type RaftallyClient,
  RaftallyError,
  Refused,
} from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { randomKey } from "../live/writer.ts";
import type { ClusterView } from "../model/view.ts";
import { type Before, changeOperations, type Edit, type Guard } from "./change.ts";
import { describeError, REQUEST_TIMEOUT_MS } from "./use-read.ts";

/** A request that is repeated unchanged until its outcome is known. */
interface Attempt {
  readonly operations: ReturnType<typeof changeOperations>;
  readonly idempotencyKey: string;
  readonly firstSentMs: number;
}

interface Progress {
  /** Undefined until the counter has been read. */
  readonly before?: Before | undefined;
  readonly isBusy?: boolean;
  /** Whether a change was refused because the counter had changed. */
  readonly hasConflicted?: boolean;
  /** Set while the change may or may not have been applied. */
  readonly unresolved?: Attempt | undefined;
  /** Whether the cluster may have forgotten the idempotency key, so that a retry could count twice. */
  readonly isTooLate?: boolean;
  readonly message?: string | undefined;
}

export interface ChangeFlow extends Progress {
  load(): void;
  /** @param check - rejects with a message for the user if the change must not be sent. */
  send(change: Edit, guard: Guard, check: () => Promise<void>): void;
  retry(): void;
}

/** Every cluster remembers an idempotency key for at least this long. */
const WINDOW_MS_MIN = 60_000;
/** The codes with which a guard refuses. */
const CONFLICTS: readonly (FailureCode | undefined)[] = ["REVISION_MISMATCH", "LIMIT_REACHED"];
/** Only the state machine refuses with these codes, after it has found no earlier outcome for the idempotency key. */
const FINAL: typeof CONFLICTS = [...CONFLICTS, "COUNTER_NOT_FOUND", "COUNTER_OVERFLOW"];
const CONFLICT =
  "The counter has changed, so your change was not applied. The preview now shows the new state.";
const UNKNOWN = "No response arrived, so the change may or may not have been applied.";

export function useChange(key: string, onDone: (result: Changed | undefined) => void): ChangeFlow {
  const { writer, store } = useServices();
  const [progress, setProgress] = useState<Progress>({ isBusy: true });
  const update = (fields: Progress): void => setProgress((old) => ({ ...old, isBusy: false, ...fields }));
  const load = async (message?: string): Promise<void> => {
    update({ isBusy: true });
    try {
      update({ before: await readBefore(writer.client(), key), message });
    } catch (error) {
      update({ before: undefined, message: `Nothing was changed. ${describeError(error)}` });
    }
  };
  const run = async (attempt: Attempt): Promise<void> => {
    const { operations, idempotencyKey } = attempt;
    update({ isBusy: true, message: undefined });
    try {
      const done = await writer.client().batch(operations, { idempotencyKey, timeoutMs: REQUEST_TIMEOUT_MS });
      onDone(done.results.at(-1));
    } catch (error) {
      const code = error instanceof Refused ? error.code : undefined;
      const isNotApplied = error instanceof RaftallyError && error.outcome === "not-applied";
      // A retry that reaches no node says nothing about the first attempt.
      if (!(attempt === progress.unresolved ? FINAL.includes(code) : isNotApplied))
        return update({ unresolved: attempt, message: `${UNKNOWN} A retry applies it at most once.` });
      if (!CONFLICTS.includes(code))
        return update({ unresolved: undefined, message: `Nothing was changed. ${describeError(error)}` });
      update({ unresolved: undefined, hasConflicted: true });
      await load(CONFLICT);
    }
  };
  const runChecked = (attempt: Attempt, check: () => Promise<void>): Promise<void> => {
    update({ isBusy: true, message: undefined });
    return check().then(
      () => run(attempt),
      (error: unknown) => load(describeError(error)),
    );
  };
  useLayoutEffect(() => void load(), []);
  const { before, unresolved } = progress;
  return {
    ...progress,
    load: () => void load(),
    send: (change, guard, check) => {
      if (before === undefined) return;
      const operations = changeOperations(change, before, guard);
      const attempt = { operations, idempotencyKey: randomKey(), firstSentMs: Date.now() };
      void runChecked(attempt, check);
    },
    retry: () => {
      if (unresolved === undefined) return;
      if (isRemembered(unresolved, store.get())) void run(unresolved);
      else
        update({
          isTooLate: true,
          message: `${UNKNOWN} It is too late for a safe retry. Check the counter.`,
        });
    },
  };
}

/** Whether the cluster will still know the attempt's idempotency key when a retry arrives. */
function isRemembered({ firstSentMs }: Attempt, { leader }: ClusterView): boolean {
  const windowMs = leader?.report?.idempotencyWindowMs ?? WINDOW_MS_MIN;
  return Date.now() - firstSentMs + 2 * REQUEST_TIMEOUT_MS < windowMs;
}

/** The holds are read second, so that the revision also guards against a change between the two reads. */
async function readBefore(client: RaftallyClient, key: string): Promise<Before> {
  const options = { timeoutMs: REQUEST_TIMEOUT_MS };
  const counter = await client.get(key, options);
  if (counter === undefined) return { key, value: 0n, revision: 0, holds: { count: 0, held: 0n } };
  return { ...counter, holds: await client.holds(key, { ...options, limit: 0 }).catch(() => undefined) };
}
