/** `/v1/limit` with policies, beside plain increments on the same cluster. */

import type { PolicySettings, RaftallyClient } from "../../src/client/index.ts";
import { CONNECTIONS, probeRaftally } from "../contenders/raftally.ts";
import {
  leaderUrl,
  patientClient,
  startRaftally,
  sumBelow,
  whileOneLeads,
} from "../contenders/raftally-cluster.ts";
import { httpLoad } from "../load/http.ts";
import { KEY_MARK, markDigits } from "../load/http-work.ts";
import { type Contender, contender, type Sample, type Timing, type WorkloadOf } from "../types.ts";
import { memory, scrapeAll } from "./costs.ts";
import { FLUSH_SECONDS } from "./main.ts";
import { RandomKeys } from "./random-keys.ts";

const NODES = 3;
const AMPLE = 1_000_000_000;
/** A front end remembers at least 25,000 blocked subjects. */
const FEW_SUBJECTS = 1_000;
/** Begins the subjects with a plan, so that the subjects of the other workloads have none. */
const SUBSCRIBER = "s";

const POLICIES = {
  fixed: { max: AMPLE, window: "1h" },
  sliding: { max: AMPLE, window: "1h", algorithm: "sliding" },
  // The bucket refills so slowly that each subject keeps its row.
  bucket: { max: 1, burst: AMPLE, window: "1m", algorithm: "bucket" },
  period: { max: AMPLE, per: "month" },
  "fixed-known": { max: AMPLE, window: "1h" },
  "period-known": { max: AMPLE, per: "month" },
  // The plan's allowance is 0, so every check draws on a grant.
  credit: { max: 1, per: "month" },
  few: { max: AMPLE, window: "1d" },
  blocked: { max: 1, window: "1d" },
} as const satisfies Record<string, PolicySettings>;

type Policy = keyof typeof POLICIES;

async function forEachSubject(
  keys: number,
  { signal }: Timing,
  call: (digits: string) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < keys) {
      signal.throwIfAborted();
      await call(markDigits(next++));
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, caller));
}

/** Gives each subject a plan and a grant. Repeating this changes nothing. */
async function subscribe(client: RaftallyClient, keys: number, timing: Timing): Promise<void> {
  await client.plans.put("prepaid", { limits: { credit: { max: 0 } } });
  await forEachSubject(keys, timing, async (digits) => {
    const subject = SUBSCRIBER + digits;
    await client.subjects.update(subject, { plan: "prepaid" });
    await client.grants.put("credit", subject, "order", { amount: AMPLE });
  });
}

/** Checks random subjects, and compares the responses with the leader's metrics. */
async function checkLimits(
  system: RandomKeys,
  policy: Policy,
  keys: number,
  timing: Timing,
): Promise<Sample> {
  const { raftally } = system;
  await system.warmUp(timing);
  const client = patientClient(raftally);
  await client.policies.put(policy, POLICIES[policy]);
  if (policy === "credit") await subscribe(client, keys, timing);
  const known = policy.endsWith("-known") ? keys : 0;
  await forEachSubject(known, timing, (subject) => client.limit({ policy, subject }));
  // A sum makes the leader flush, so that the workload does not pay for the new rows.
  if (known > 0) await sumBelow(raftally, `${policy}:${markDigits(0)}`);
  const work = {
    urls: [await leaderUrl(raftally)],
    connections: CONNECTIONS,
    method: "POST",
    paths: ["/v1/limit"],
    body: JSON.stringify({ policy, subject: policy === "credit" ? SUBSCRIBER + KEY_MARK : KEY_MARK }),
    keys,
    weight: 1,
  } as const;
  const done = await whileOneLeads(raftally, () => httpLoad(work, timing, raftally.directory));
  const metrics = await scrapeAll(raftally, timing.signal);
  const checks = (outcome: string): number =>
    [...metrics.values()].reduce(
      (sum, own) =>
        sum + (own.get(`raftally_limit_checks_total{policy="${policy}",outcome="${outcome}"}`) ?? 0),
      0,
    );
  const found =
    policy === "blocked" ? checks("refused") + Math.min(keys, checks("allowed")) : checks("allowed");
  return {
    figures: { rate: done.rate, ...done.figures, memoryLoaded: memory(metrics) },
    check: {
      about: "the checks that had the expected outcome",
      acknowledged: BigInt(done.acknowledged),
      found: BigInt(found - known),
      underway: done.underway,
    },
  };
}

/** @param keys a multiple of 1,000 */
export function limiterRows(keys: number): Contender {
  const http = { connections: CONNECTIONS, keys, seconds: FLUSH_SECONDS };
  const checks = (id: Policy, about: string, subjects: number = keys): WorkloadOf<RandomKeys> => ({
    ...http,
    id,
    about,
    keys: subjects,
    run: (system, timing) => checkLimits(system, id, subjects, timing),
  });
  return contender<RandomKeys>({
    id: "limiter",
    name: "Raftally, limits and events",
    about: `three nodes with their defaults, ${keys.toLocaleString("en")} random subjects`,
    packages: ["gcc"],
    since: "0.4.0",
    probe: probeRaftally,
    start: async (context) => new RandomKeys(await startRaftally(context, NODES), keys),
    stop: ({ raftally }) => raftally.cluster.stop(),
    workloads: [
      {
        ...http,
        id: "plain",
        about: "HTTP increments of random keys",
        run: (system, timing) => system.http({ set: "plain" }, timing),
      },
      checks("fixed", "allowed checks of a fixed window"),
      checks("sliding", "allowed checks of a sliding window"),
      checks("bucket", "allowed checks of a bucket"),
      checks("period", "allowed checks of a monthly quota"),
      checks("fixed-known", "the checks of `fixed`, for subjects that have been checked before"),
      checks("period-known", "the checks of `period`, for subjects that have been checked before"),
      {
        ...checks("credit", "the checks of `period`, for subjects that have a plan and draw on a grant"),
        since: "0.5.0",
      },
      checks("few", "allowed checks of a fixed window, for as many subjects as are blocked", FEW_SUBJECTS),
      checks("blocked", "checks of subjects that are over their limit", FEW_SUBJECTS),
      {
        ...http,
        id: "event",
        about: "HTTP increments with a new `event` each",
        run: (system, timing) => system.http({ set: "plain", unique: "event" }, timing),
      },
    ],
  });
}
