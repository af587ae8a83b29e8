/**
 * Gets a client's scripts run, at the node that received them. A follower forwards each attempt like a write, so the
 * attempt takes effect at most once even if the leader dies (decide/forwarded-writes.ts).
 */

import { type Bundle, countOutcomes } from "../../counter/index.ts";
import type { BundleResult, NodeRefusal, ScriptJob, ScriptResult } from "../../service/index.ts";
import { overloaded, unknown } from "../decide/refusals.ts";
import type { ScriptAttempt } from "./scheduler.ts";

/** The leader locks the keys from the fourth attempt on. Later attempts fail only if a counter or a hold expires meanwhile. */
const ATTEMPTS_MAX = 20;

const UPGRADE_PENDING: NodeRefusal = {
  kind: "failed",
  code: "UPGRADE_PENDING",
  detail: "scripts can be used once every member runs this version",
  retryAfterMs: 250,
};

/** Submits a job again after each failed guard, and never after an unknown outcome. */
export async function runToCompletion(
  job: ScriptJob,
  submit: (attempt: ScriptAttempt) => Promise<BundleResult>,
): Promise<ScriptResult> {
  for (let conflicts = 0; conflicts < ATTEMPTS_MAX; conflicts++) {
    const result = await submit({ keys: job.keys, request: job.request, conflicts });
    if (result.kind === "redirect") return UPGRADE_PENDING;
    if (result.kind === "failed") return result;
    if (countOutcomes(result.outcomes).done === 0) continue;
    if (result.note === undefined) return unknown("the leader's response was lost");
    return { kind: "ran", response: result.note };
  }
  return overloaded("writes");
}

/** Wraps an attempt in a bundle that a follower forwards. The leader turns it into one item of a log entry. */
export function toScriptBundle({ keys, conflicts, request }: ScriptAttempt): Bundle {
  // JSON has no line break, so the first one ends the head.
  const data = Buffer.from(`${JSON.stringify([conflicts, ...keys])}\n${request}`);
  return { data, items: 1, commands: 1, bytes: data.length, isScript: true, forward: true, failFast: true };
}

export function fromScriptBundle({ data }: Bundle): ScriptAttempt {
  const text = Buffer.from(data.buffer, data.byteOffset, data.length).toString();
  const end = text.indexOf("\n");
  const [conflicts, ...keys] = JSON.parse(text.slice(0, end)) as [number, ...string[]];
  return { keys, conflicts, request: text.slice(end + 1) };
}
