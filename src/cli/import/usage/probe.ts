/** Asks the cluster with dry runs whether it has an event, or would take it. */

import { type LimitResult, type RaftallyClient, Refused } from "../../../client/index.ts";
import type { ImportedEvent } from "./events.ts";
import { haveOtherValues, withListedLabels } from "./labels.ts";
import { isEventRefusal } from "./periods.ts";

export interface Target {
  readonly policy: string;
  /** The names that each check and each event of the policy must give. */
  readonly listedLabels: readonly string[];
}

interface Call {
  readonly cost: bigint;
  readonly event?: string;
}

export type Probe = (subject: string, at: number, call: Call) => Promise<LimitResult | Refused>;

export function createProbe(client: RaftallyClient, { policy, listedLabels }: Target): Probe {
  const labels = withListedLabels(listedLabels);
  const check = (subject: string, at: number, call: Call) =>
    client
      .limit({ policy, subject, at: new Date(at), ...call, labels, dryRun: true })
      .catch((error: unknown) => {
        if (isEventRefusal(error)) return error;
        throw error;
      });
  return async (subject, at, call) => {
    const result = await check(subject, at, call);
    if (call.cost >= 0n || !(result instanceof Refused) || result.code !== "EVENT_CONFLICT") return result;
    // A refund also conflicts while its usage is in an earlier row of the file. An amount of 0 shows whether its ID is free.
    const plain = await check(subject, at, { ...call, cost: 0n });
    return plain instanceof Refused || plain.duplicate === true ? result : plain;
  };
}

export async function isRecorded(probe: Probe, { subject, at, by, event }: ImportedEvent): Promise<boolean> {
  const found = await probe(subject, at, { cost: by, event });
  return found instanceof Refused ? found.code === "EVENT_CONFLICT" : found.duplicate === true;
}

/**
 * The cluster compares labels by their bytes, so it reports a conflict if a program has saved the file's accents in another
 * Unicode form. Returns whether the cluster has this event with the same amount, and with the same labels in any form.
 */
export async function hasEqualEvent(
  client: RaftallyClient,
  target: Target,
  { subject, at, by, event, labels }: ImportedEvent,
): Promise<boolean> {
  const found = await createProbe(client, target)(subject, at, { cost: by, event });
  if (found instanceof Refused || found.duplicate !== true || found.key === undefined) return false;
  const [stored] = (await client.events(found.key, { event })).events;
  return stored !== undefined && !haveOtherValues(stored.labels, labels);
}
