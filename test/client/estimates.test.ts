/** One rule settles every reservation: an estimate is replaced by its amount, and a rate limit's cost stays counted. */

import { beforeEach, describe, expect, it } from "vitest";
import type { RaftallyClient, Reservation, Ticket } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const ALGORITHMS = ["fixed", "sliding", "bucket"] as const;
const MINUTE_MS = 60_000;
const subject = "acme";
const LIMITS = {
  rpm: { policy: "rpm", subject },
  jobs: { policy: "jobs", subject },
  tpm: { policy: "tpm", subject, estimate: 300 },
  spend: { policy: "spend", subject, estimate: 50 },
};
const ALL = ["rpm", "jobs", "tpm", "spend"] as const;
type Name = keyof typeof LIMITS;

let cluster: MemoryCluster;
let client: RaftallyClient;

/** The windows are so long that no test sees a bucket refill. */
async function start(algorithm: (typeof ALGORITHMS)[number] = "sliding"): Promise<void> {
  cluster = memoryCluster();
  client = cluster.client;
  await client.policies.put("rpm", { max: 50, window: "30d", algorithm });
  await client.policies.put("tpm", { max: 1_000, window: "30d", algorithm });
  await client.policies.put("jobs", { max: 10, algorithm: "concurrent" });
  await client.policies.put("spend", { max: 1_000, per: "month" });
}

function reserve(names: readonly Name[] = ALL, caller = client, event = "job"): Promise<Reservation> {
  const limits = names.map((name) => LIMITS[name]);
  return caller.reserve(limits, { event, hold: "5m" });
}

/** Returns `used`, followed by `+held` if there is a hold. */
async function usage(...names: readonly Name[]): Promise<string[]> {
  const found = await Promise.all(names.map((name) => client.policies.subject(name, subject)));
  return found.map(({ used, held }) => (held ? `${used}+${held}` : `${used}`));
}

async function pass(ms: number): Promise<void> {
  cluster.service.time += ms;
  await client.increment("tick");
}

async function listRequests(call: () => Promise<unknown>): Promise<string[]> {
  const before = cluster.sent.length;
  await call();
  return cluster.sent.slice(before).map(({ line }) => line);
}

async function connectWith(permissions: { limit: string[]; count?: string[] }): Promise<RaftallyClient> {
  const { token } = await client.createToken("web", permissions);
  await client.setAccess({});
  return cluster.connect({ token });
}

const inWorker = (ticket: Ticket) => cluster.connect().reservation(JSON.parse(JSON.stringify(ticket)));

describe.for(ALGORITHMS)("with the algorithm %s", (algorithm) => {
  beforeEach(() => start(algorithm));

  it.for([0, 5, 1_500])("settle() replaces an estimate with %d, once and in one request", async (tpm) => {
    const call = await reserve();
    expect(await usage(...ALL)).toEqual(["1", "1", "0+300", "0+50"]);
    for (const one of [call, inWorker(call.ticket)]) {
      expect(await listRequests(() => one.settle({ tpm, spend: 9 }))).toEqual(["POST /v1/usage"]);
      expect(await usage(...ALL)).toEqual(["1", "0", `${tpm}`, "9"]);
    }
  });

  it("cancel() frees all but the cost in one request, and the job can be retried", async () => {
    for (const attempt of ["1", "2", "3", "4"]) {
      const { allowed, ticket } = await reserve();
      expect(allowed).toBe(true);
      expect(await listRequests(() => inWorker(ticket).cancel())).toEqual(["POST /v1/usage"]);
      expect(await usage(...ALL)).toEqual([attempt, "0", "0", "0"]);
    }
  });

  it("an estimate alone is renewed, and counts in full if settle() omits it", async () => {
    const call = await reserve(["tpm"]);
    await pass(4 * MINUTE_MS);
    await call.renew();
    await pass(4 * MINUTE_MS);
    expect(await call.settle()).toMatchObject([{ policy: "tpm", status: "counted" }]);
    expect(await usage("tpm")).toEqual(["300"]);
  });

  it("a settlement after the hold has expired counts once beside a quota, and is ignored without one", async () => {
    const [billed, alone] = [await reserve(), await reserve(["tpm"], client, "other")];
    await pass(6 * MINUTE_MS);
    for (let round = 0; round < 2; round++) await billed.settle({ tpm: 7, spend: 9 });
    expect(await alone.settle({ tpm: 100 })).toMatchObject([{ status: "ignored" }]);
    expect(await usage("tpm", "spend")).toEqual(["7", "9"]);
  });

  it("each attempt that costs no money counts its tokens, and the last is billed", async () => {
    for (const spend of [0, 0, 40]) await (await reserve()).settle({ tpm: 150, spend });
    expect(await usage(...ALL)).toEqual(["3", "0", "450", "40"]);
  });

  it.for([0, 2])("settle() records the rest, and then throws, if it changes a cost to %d", async (rpm) => {
    const error = await failure((await reserve()).settle({ rpm, tpm: 5, spend: 9 }));
    expect(error).toBeInstanceOf(TypeError);
    expect(String(error)).toMatch(/cost of rpm.*Write estimate/);
    expect(await usage("jobs", "tpm", "spend")).toEqual(["0", "5", "9"]);
    expect(await client.policies.subject("rpm", subject)).toMatchObject({ remaining: 49n });
  });

  it("reserve() throws without an estimate, a quota or a slot", async () => {
    expect(await failure(reserve(["rpm"]))).toMatchObject({
      code: "INVALID_BODY",
      message: expect.stringContaining("Write estimate"),
    });
  });
});

describe("a reservation", () => {
  beforeEach(() => start());

  it("takes a quota's cost as an estimate", async () => {
    const call = await client.reserve([{ policy: "spend", subject, cost: 50 }], { hold: "5m" });
    expect(await usage("spend")).toEqual(["0+50"]);
    await call.settle({ spend: 9 });
    expect(await usage("spend")).toEqual(["9"]);
  });

  it("with a cost of 0 is refused once a budget is exceeded, and not before", async () => {
    await client.budgets.put("spend", subject, "total", { max: 50 });
    const allowed = [];
    for (const [event, by] of [
      ["fills", 50],
      ["exceeds", 1],
    ] as const) {
      await client.usage.record({ policy: "spend", subject, event, by });
      allowed.push((await client.reserve([{ policy: "spend", subject, cost: 0 }], { hold: "5m" })).allowed);
    }
    expect(allowed).toEqual([true, false]);
  });

  it("that is retried while it is held gets a new hold for its estimate", async () => {
    for (let attempt = 0; attempt < 2; attempt++) {
      await reserve(["rpm", "tpm"]);
      await pass(4 * MINUTE_MS);
    }
    expect(await usage("rpm", "tpm")).toEqual(["1", "0+300"]);
  });

  it("that is refused settles and cancels without a request", async () => {
    await client.limit({ policy: "tpm", subject, cost: 800 });
    const call = await reserve();
    expect(call.allowed).toBe(false);
    expect(await listRequests(() => call.settle({ rpm: 7, tpm: 5 }).then(() => call.cancel()))).toEqual([]);
  });

  it("shares its requests with others, and a refusal concerns only its own limit", async () => {
    await client.policies.put("old", { max: 1_000, window: "1m" });
    const calls = await Promise.all(
      Array.from({ length: 20 }, (_, at) => {
        const limits = [{ policy: at === 10 ? "old" : "tpm", subject, estimate: 10 }, LIMITS.spend];
        return client.reserve(limits, { hold: "5m" });
      }),
    );
    await client.policies.delete("old");
    // As with checks, the first requests find out that the node takes shared ones.
    const warmUp = await reserve(["tpm"]);
    await expect
      .poll(() => listRequests(() => Promise.all([warmUp.cancel(), warmUp.cancel()])), { timeout: 30_000 })
      .toEqual(["POST /v1/calls"]);
    let outcomes: PromiseSettledResult<unknown>[] = [];
    const requests = await listRequests(async () => {
      const ends = calls.map((call, at) => (at % 2 === 0 ? call.settle({ spend: 1 }) : call.cancel()));
      outcomes = await Promise.allSettled(ends);
    });
    expect(outcomes.flatMap(({ status }, at) => (status === "rejected" ? at : []))).toEqual([10]);
    expect(requests).toEqual(["POST /v1/calls", "POST /v1/usage"]);
    expect(await usage("tpm", "spend")).toEqual(["90", "10"]);
  });
});

describe("a ticket of 4.0.0", () => {
  const TICKET = `{"event":"job","hold":"5m","limits":[
    {"policy":"rpm","subject":"acme","by":"1","kind":"window","key":"rpm:acme:window"},
    {"policy":"jobs","subject":"acme","by":"1","kind":"slot"},
    {"policy":"tpm","subject":"acme","by":"300","kind":"rate"},
    {"policy":"spend","subject":"acme","by":"50","kind":"period","key":"spend:acme:2030-03","at":"2030-03-10T12:15:00.000Z"}]}`;

  beforeEach(async () => {
    await start();
    await client.policies.delete("rpm");
    await client.policies.put("rpm", { max: 50, window: "30d" });
    const costs = { rpm: 1, jobs: 1, tpm: 300, spend: 50 };
    const limits = ALL.map((policy) => ({ policy, subject, cost: costs[policy] }));
    await client.limit(limits, { event: "job", hold: "5m" });
  });

  it.for([5, 900])("bills its quota, frees its slot, and ignores %d for its rate limits", async (amount) => {
    const call = client.reservation(JSON.parse(TICKET));
    await call.renew();
    await call.settle({ rpm: amount, tpm: amount, spend: 9 });
    expect(await usage(...ALL)).toEqual(["0+1", "0", "300", "9"]);
  });

  it("is cancelled, except for its rate limits", async () => {
    await client.reservation(JSON.parse(TICKET)).cancel();
    expect(await usage(...ALL)).toEqual(["0+1", "0", "300", "0"]);
  });
});

describe("if a limit is refused", () => {
  beforeEach(() => start());

  it.for(["NOT_ALLOWED", "POLICY_NOT_FOUND"])(
    "settle() bills the quota, and then throws %s",
    async (code) => {
      const count = code === "NOT_ALLOWED" ? ["spend:", "jobs:"] : [""];
      const call = await reserve(ALL, await connectWith({ limit: [""], count }));
      if (code === "POLICY_NOT_FOUND") await client.policies.delete("tpm");
      for (const status of ["counted", "duplicate"])
        expect(await failure(call.settle({ tpm: 5, spend: 9 }))).toMatchObject({
          name: "NotBilled",
          code,
          results: [
            { policy: "jobs" },
            { policy: "tpm", status: "conflict", code },
            { policy: "spend", status },
          ],
        });
      expect(await usage("jobs", "spend")).toEqual(["0", "9"]);
    },
  );

  it("settle() records nothing if the quota is refused, so that its repeat counts once", async () => {
    const call = await reserve();
    await client.policies.delete("spend");
    const error = await failure(call.settle({ tpm: 5, spend: 9 }));
    expect(error).toMatchObject({ name: "Refused", code: "POLICY_NOT_FOUND" });
    await client.policies.put("spend", { max: 1_000, per: "month" }, { adopt: true });
    await call.settle({ tpm: 5, spend: 9 });
    expect(await usage("tpm", "spend")).toEqual(["5", "9"]);
  });

  it("settle() with 0 for a deleted quota ends the other limits", async () => {
    const call = await reserve();
    await client.policies.delete("spend");
    expect(await failure(call.settle({ tpm: 5, spend: 0 }))).toMatchObject({ name: "NotBilled" });
    expect(await usage("jobs", "tpm")).toEqual(["0", "5"]);
  });

  it.for(["jobs", "tpm", "spend", "tpm spend", "jobs tpm spend"])(
    "cancel() frees the others after the deletion of %s",
    async (deleted) => {
      const call = await reserve();
      for (const name of deleted.split(" ")) await client.policies.delete(name);
      await call.cancel();
      const others = ALL.slice(1).filter((name) => !deleted.includes(name));
      expect(await usage(...others)).toEqual(others.map(() => "0"));
    },
  );

  it("cancel() frees the others, and then throws, if the token may not end the estimate", async () => {
    const call = await reserve(ALL, await connectWith({ limit: [""], count: ["spend:"] }));
    expect(await failure(call.cancel())).toMatchObject({ name: "NotBilled", code: "NOT_ALLOWED" });
    expect(await usage("jobs", "tpm", "spend")).toEqual(["0", "0+300", "0"]);
  });
});

describe.for(["settle", "cancel"] as const)("%s() frees a slot with only the limit permission", (method) => {
  beforeEach(() => start());

  it("in one request", async () => {
    const call = await reserve(["rpm", "jobs"], await connectWith({ limit: [""] }));
    expect(await listRequests(() => call[method]())).toEqual(["POST /v1/limit"]);
    expect(await usage("rpm", "jobs")).toEqual(["1", "0"]);
  });

  it("beside a quota for which the token has the count permission", async () => {
    const call = await reserve(["jobs", "spend"], await connectWith({ limit: [""], count: ["spend:"] }));
    await call[method]();
    expect(await usage("jobs", "spend")).toEqual(["0", method === "settle" ? "50" : "0"]);
  });
});
