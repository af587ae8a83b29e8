/**
 * Refuses the policies that have a `measure`. The middleware sends no IDs, and a peak would take each request's cost as a reading,
 * and so allow any number of requests. Only a result shows the measure.
 */

import type { RaftallyClient } from "../client.ts";
import { Refused } from "../errors.ts";
import type { LimitResult } from "../limiter/limit.ts";
import type { CheckOutcome } from "./check-queue.ts";

export class MeasureGuard {
  readonly #client: RaftallyClient;
  readonly #timeoutMs: number;
  readonly #measured = new Set<string>();

  constructor(client: RaftallyClient, timeoutMs: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
  }

  /** Whether an earlier result has shown a measure. The caller must then {@link recheck} before it counts anything. */
  hasRefused(policies: readonly string[]): boolean {
    return this.#measured.size > 0 && policies.some((policy) => this.#measured.has(policy));
  }

  /** Sends a dry run, because the policy may have been replaced. Returns undefined if it has. */
  async recheck(policies: readonly string[], subject: string): Promise<CheckOutcome | undefined> {
    const limits = policies.map((policy) => ({ policy, subject, cost: 0n }));
    const error = await this.#client.limit(limits, { dryRun: true, timeoutMs: this.#timeoutMs }).then(
      (result) => this.#findRefusal(policies, result),
      (failure: unknown) => failure,
    );
    if (error !== undefined) return { kind: "misconfigured", error };
    for (const policy of policies) this.#measured.delete(policy);
    return undefined;
  }

  /** A refused outcome keeps its lease, so that the caller frees the slot. */
  inspect(policies: readonly string[], outcome: CheckOutcome): CheckOutcome {
    const error = "result" in outcome ? this.#findRefusal(policies, outcome.result) : undefined;
    return error === undefined ? outcome : { ...outcome, kind: "misconfigured", error };
  }

  #findRefusal(policies: readonly string[], result: LimitResult): Refused | undefined {
    for (const [at, policy] of policies.entries()) {
      const { measure } = result.limits?.[at] ?? result;
      if (measure === undefined) continue;
      this.#measured.add(policy);
      const detail = `The policy ${policy} has the measure ${measure}, but middleware sends neither IDs nor readings. Call limit() instead.`;
      return new Refused("POLICY_CONFLICT", detail, []);
    }
    return undefined;
  }
}
