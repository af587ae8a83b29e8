/** `policies.rebill`, `rebillAll` and `writeOff`, against the real API and state machine in this process. */

import { Hono } from "hono";
import { expect, it, onTestFinished, vi } from "vitest";
import { honoRateLimit } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

const SUBJECTS = 250;

/** Each subject has an overage of 60, and each request ends after one step. */
async function start() {
  const cluster = memoryCluster();
  const { policies, usage } = cluster.client;
  await policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
  await usage.record(
    Array.from({ length: SUBJECTS }, (_, at) => ({
      policy: "tokens",
      subject: `s${at}`,
      by: 160,
      event: "e",
    })),
  );
  const setMax = (max: number) => {
    cluster.service.time += 1_000;
    return policies.update("tokens", { max });
  };
  return { cluster, policies, setMax };
}

function hurry(): void {
  let now = performance.now();
  const clock = vi.spyOn(performance, "now").mockImplementation(() => {
    now += 2_001;
    return now;
  });
  onTestFinished(() => clock.mockRestore());
}

const PATIENT = { timeoutMs: 3_600_000 };

it("writeOff and rebillAll add up the responses of several requests", async () => {
  const { cluster, policies, setMax } = await start();
  const countRequests = (path: string): number =>
    cluster.sent.filter(({ line }) => line.includes(path)).length;
  hurry();
  const onProgress = vi.fn();
  expect(await policies.writeOff("tokens", { max: 110, onProgress, ...PATIENT })).toEqual({
    subjects: SUBJECTS,
    amount: 2_500n,
  });
  expect(onProgress).toHaveBeenCalledWith({ subjects: 100, amount: 1_000n });
  vi.restoreAllMocks();
  for (const max of [1_000, 100]) await setMax(max);
  hurry();
  const preview = await policies.rebillAll("tokens", { dryRun: true, ...PATIENT });
  expect([new Set(preview.rows.map(({ key }) => key)).size, countRequests("/rebill")]).toEqual([SUBJECTS, 3]);
  expect(await policies.rebillAll("tokens", PATIENT)).toEqual(preview);
  expect(await policies.rebillAll("tokens", PATIENT)).toEqual({ rows: [] });
});

it("rebill returns one subject's period before and after, and takes a reason", async () => {
  const { cluster, policies, setMax } = await start();
  for (const max of [1_000, 100]) await setMax(max);
  const at = new Date(cluster.service.time);
  expect(await policies.rebill("tokens", "s1", { at, reason: "typo" })).toMatchObject({
    changed: true,
    before: { overage: 0n },
    after: { overage: 60n },
  });
  expect(await failure(policies.rebill("tokens", "nobody"))).toMatchObject({ code: "COUNTER_NOT_FOUND" });
});

it("the middleware does not serve a subject that an invoiced policy refuses, even if it fails open", async () => {
  const { cluster } = await start();
  const options = { policy: "tokens", fail: "open", timeoutMs: 60_000, onError: () => undefined } as const;
  const app = new Hono()
    .use(honoRateLimit(cluster.client, { ...options, subject: (context) => context.req.header("X-User") }))
    .get("/", (context) => context.text("served"))
    .onError((_, context) => context.text("failed", 500));
  const statuses: number[] = [];
  for (const user of ["..", "..", "..", "..", "", "ada"])
    statuses.push((await app.request("/", { headers: { "X-User": user } })).status);
  expect(statuses).toEqual([500, 500, 500, 500, 200, 200]);
});
