/** A call of an AI platform: it reserves a request, tokens per minute and a quota, and then settles or fails. */

import type * as Client from "../../src/client/index.ts";
import { AMPLE, HOLD_SECONDS } from "../application/job.ts";
import { LOADS, type PairJob } from "./loads.ts";

const ESTIMATED_TOKENS = 32_000;
const USED_TOKENS = 500;
/** Release 4.0.0 has this cluster version. Its client reserves tokens with `cost`, and frees them by settling 0. */
const VERSION_WITHOUT_ESTIMATES = 13;

/** The quota has the load's name, and counts 1 for each call that is settled. */
export async function openMeteredCall(job: PairJob): Promise<(subject: string) => Promise<unknown>> {
  const { name, clientModule, url } = job;
  const { metered } = LOADS[name];
  if (metered === undefined) throw new Error(`${name}: the load is not metered`);
  const { algorithm, fails } = metered;
  const { RaftallyClient }: typeof Client = await import(clientModule);
  const client = new RaftallyClient({ urls: [url] });
  for (const policy of ["rpm", "tpm"])
    await client.policies.put(policy, { max: 1_000n * BigInt(AMPLE), window: "1m", algorithm });
  const { clusterVersion = 0 } = await client.status();
  const hasEstimates = clusterVersion > VERSION_WITHOUT_ESTIMATES;
  const tokens = hasEstimates ? { estimate: ESTIMATED_TOKENS } : { cost: ESTIMATED_TOKENS };
  return async (subject) => {
    const limits = [
      { policy: "rpm", subject },
      { policy: "tpm", subject, ...tokens },
      { policy: name, subject, cost: 2 },
    ];
    const call = await client.reserve(limits, { hold: `${HOLD_SECONDS}s` });
    if (!call.allowed) throw new Error(`${name}: a reservation was refused`);
    if (!fails) return await call.settle({ tpm: USED_TOKENS, [name]: 1 });
    return await (hasEstimates ? call.cancel() : call.settle({ tpm: 0, [name]: 0 }));
  };
}
