/**
 * Erases a subject: it alternates a scan of the subject's keys with log entries that remove what the scan has found. It is a
 * generator of reads and writes, so that the simulator can run it. Repeating an interrupted erasure completes it.
 */

import {
  decodeStepResult,
  ERASED_ITEMS_MAX,
  type Inventory,
  type InventoryQuery,
  type SubjectPart,
  withNetwork,
} from "../../../state-machine/index.ts";
import { readAnswer, type Steps, writeStep } from "../read-steps.ts";
import { findObstacles, type Obstacle } from "./obstacles.ts";

export interface ErasureRequest {
  /** Escaped, and not empty. */
  readonly subject: string;
  readonly isDryRun: boolean;
  readonly isForced: boolean;
  /** The invoice job's checkpoint, ms since 1970. */
  readonly invoicedTo: number | undefined;
  /** Pauses the erasure between two steps. */
  isLate(): boolean;
}

export interface Erasure {
  /**
   * `refused`: the obstacles have prevented the erasure, and nothing has changed. `active`: the subject was used during the
   * erasure. `paused`: the erasure is late. After `active` and `paused`, a part of the data may be gone.
   */
  readonly state: "refused" | "previewed" | "active" | "paused" | "done";
  /** The data before the erasure. */
  readonly found: Inventory;
  readonly obstacles: readonly Obstacle[];
  /** The subject, and its network if a policy counts that instead. */
  readonly subjects: readonly string[];
}

/** @throws {Interrupted} */
export function* eraseSubject(request: ErasureRequest): Steps<Erasure> {
  const { subject, isDryRun, isForced, invoicedTo } = request;
  // The steps stop at any counter that changes after this read, which the search for obstacles may have missed.
  const { revision } = yield* readAnswer({ kind: "getMany", keys: [] }, "linearizable");
  const { policies } = yield* readAnswer({ kind: "policies", withDeleted: true });
  const scan: InventoryQuery = { kind: "inventory", subject, policies, limit: ERASED_ITEMS_MAX };
  const found = yield* readAnswer(scan, "linearizable");
  const obstacles = yield* findObstacles(found, policies, invoicedTo);
  const networks = policies.map(({ settings }) => withNetwork(settings, { subject }).subject);
  const result = { found, obstacles, subjects: [...new Set([subject, ...networks])] };
  if (obstacles.length > 0 && !isForced) return { state: "refused", ...result };
  if (isDryRun) return { state: "previewed", ...result };
  return { state: yield* removeAll(scan, found, isForced ? undefined : revision, request), ...result };
}

/**
 * Calls that race with an erasure can store the name again at any time, so a scan may never come back empty. The erasure therefore
 * ends one pass after the first pass whose lists were complete. That last pass removes what was stored during the earlier ones.
 */
function* removeAll(
  scan: InventoryQuery,
  found: Inventory,
  revision: number | undefined,
  { isLate }: ErasureRequest,
): Steps<Erasure["state"]> {
  let { parts } = found;
  let isLastPass = false;
  let hasBegun = false;
  while (parts.length > 0) {
    const wasComplete = !parts.some(hasFullList);
    for (const { grants: _grants, budgets: _budgets, ...part } of parts) {
      // The step without a policy records the erasure as finished.
      if (part.policy === undefined && !wasComplete) continue;
      for (let isRepeat = false; ; isRepeat = true) {
        if (hasBegun && (isRepeat || !isLastPass) && isLate()) return "paused";
        hasBegun = true;
        const result = decodeStepResult(yield* writeStep({ kind: "erase", ...part, revision }));
        if (result === "active") return result;
        if (result === "complete") break;
      }
    }
    if (isLastPass && wasComplete) break;
    isLastPass = wasComplete;
    ({ parts } = yield* readAnswer(scan, "linearizable"));
  }
  return "done";
}

function hasFullList({ counters, states, sets, notices }: SubjectPart): boolean {
  return [counters, states, sets, notices].some(({ length }) => length === ERASED_ITEMS_MAX);
}
