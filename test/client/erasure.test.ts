/** `subjects.erase` and `policies.applyExpiry`, against the real API and state machine in this process. */

import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { OutcomeUnknown, type RaftallyClient, Refused, Unavailable } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { inOneStep, type MemoryCluster, memoryCluster } from "./memory-cluster.ts";
import { refusal, StubNodes } from "./stub-nodes.ts";

const DAY_MS = 86_400_000;
const NOTHING = { changed: false, policies: [], plans: false, notices: 0, discarded: [], missing: [] };
const FORCE = { force: true };

let cluster: MemoryCluster;
let client: RaftallyClient;

beforeEach(async () => {
  cluster = memoryCluster();
  client = cluster.client;
  for (const policy of ["images", "tokens"]) {
    await client.policies.put(policy, { max: 100, per: "month", lateEvents: "3d" });
    for (const subject of ["acme", "acme2"]) await client.usage.record({ policy, subject, event: "e" });
  }
  cluster.sent.length = 0;
});

const listKeys = async () => (await client.list()).counters.map(({ key }) => key);

describe("subjects.erase", () => {
  it("is refused at once while a period is open or unbilled, and erases only that subject once it is invoiced", async () => {
    const refused = await failure(client.subjects.erase("acme"));
    expect(refused).toBeInstanceOf(Refused);
    expect([refused, cluster.sent.length]).toMatchObject([{ code: "SUBJECT_ACTIVE" }, 1]);
    cluster.service.time += 30 * DAY_MS;
    await client.increment("tick");
    expect(await failure(client.subjects.erase("acme"))).toMatchObject({ code: "SUBJECT_ACTIVE" });
    const invoicedTo = new Date(cluster.service.time);
    expect(await client.subjects.erase("acme", { invoicedTo })).toMatchObject({
      changed: true,
      discarded: [],
    });
    expect(await listKeys()).toEqual(["images:acme2:2030-03", "tick", "tokens:acme2:2030-03"]);
    expect(await client.subjects.erase("acme")).toEqual(NOTHING);
  });

  it("repeats the request until it is done, and returns what the dry run has found", async () => {
    const found = await client.subjects.erase("acme", { ...FORCE, dryRun: true });
    expect(found.discarded.map(({ policy, reason }) => `${policy} ${reason}`)).toEqual([
      "images open",
      "tokens open",
    ]);
    expect(await listKeys()).toHaveLength(4);
    cluster.intercept = (_, send) => inOneStep(send);
    const onProgress = vi.fn();
    expect(await client.subjects.erase("acme", { ...FORCE, onProgress })).toEqual(found);
    // The last step, which removes the history of changes, takes a request too.
    expect(onProgress.mock.calls).toEqual([
      [found],
      [expect.objectContaining({ policies: found.policies.slice(1) })],
    ]);
    expect(await listKeys()).toEqual(["images:acme2:2030-03", "tokens:acme2:2030-03"]);
  });

  it("retries after a lost response and after an unknown outcome, without an idempotency key", async () => {
    const faults = [
      async (send: () => Promise<Response>) =>
        inOneStep(send).then(() => Promise.reject(new TypeError("lost"))),
      async () => refusal("OUTCOME_UNKNOWN", { "retry-after": "0" }),
    ];
    cluster.intercept = (_, send) => faults.shift()?.(send) ?? send();
    expect(await client.subjects.erase("acme", FORCE)).toMatchObject({ policies: [{ policy: "tokens" }] });
    expect(cluster.sent.map(({ headers }) => headers.has("idempotency-key"))).toEqual([false, false, false]);
    expect(await listKeys()).toHaveLength(2);
  });

  it("throws Unavailable if the cluster fails before the first request, and OutcomeUnknown after it", async () => {
    const fail = async () => refusal("NO_LEADER", { "retry-after": "3600" });
    cluster.intercept = fail;
    expect(await failure(client.subjects.erase("acme", FORCE))).toBeInstanceOf(Unavailable);
    cluster.intercept = (_, send) => {
      cluster.intercept = fail;
      return inOneStep(send);
    };
    expect(await failure(client.subjects.erase("acme", FORCE))).toBeInstanceOf(OutcomeUnknown);
  });

  it.each(["SUBJECT_ACTIVE", "NOT_ALLOWED", "QUERY_TOO_LARGE"] as const)(
    "throws OutcomeUnknown for %s after a first request, even if its response was lost",
    async (code) => {
      for (const [subject, isLost] of [
        ["acme", false],
        ["acme2", true],
      ] as const) {
        cluster.intercept = async (_, send) => {
          cluster.intercept = async () => refusal(code);
          const response = await inOneStep(send);
          return isLost ? Promise.reject(new TypeError("lost")) : response;
        };
        const error = await failure(client.subjects.erase(subject, FORCE));
        expect(error).toMatchObject({ name: "OutcomeUnknown", outcome: "unknown", stoppedBy: code });
      }
    },
  );

  it("throws OutcomeUnknown if the node stops because the subject was used meanwhile", async () => {
    cluster.intercept = async () =>
      Response.json({ code: "SUBJECT_ACTIVE", outcome: "unknown" }, { status: 409 });
    const error = await failure(client.subjects.erase("acme"));
    expect(error).toMatchObject({ outcome: "unknown", stoppedBy: "SUBJECT_ACTIVE" });
  });

  it("stops between two requests when the signal aborts", async () => {
    const stop = new AbortController();
    cluster.intercept = (_, send) => inOneStep(send);
    const options = { ...FORCE, signal: stop.signal, onProgress: () => stop.abort("enough") };
    await expect(client.subjects.erase("acme", options)).rejects.toBe("enough");
    expect(await listKeys()).toContain("tokens:acme:2030-03");
  });

  it("outlasts both timeouts while the node makes progress, and reports the members that the last response misses", async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    let requests = 0;
    const node = new StubNodes();
    node.latencyMs = ({ path }) => (path === "/readyz" ? 1 : 2_300);
    node.respond = ({ path }) => {
      const done = path !== "/readyz" && ++requests === 20;
      return Response.json({ ...NOTHING, changed: !done, done, missing: done ? ["n3"] : [] });
    };
    const erased = cluster.connect({ fetch: node.fetch, timeoutMs: 1_000 }).subjects.erase("acme");
    await vi.advanceTimersByTimeAsync(20 * 2_300);
    expect(await erased).toEqual({ ...NOTHING, changed: true, missing: ["n3"] });
  });

  it.each(["a/b?c %2F:ü", "...", "2001:db8::1"])("erases the subject %s", async (subject) => {
    await client.policies.put("addresses", { max: 1, window: "1d", subjects: "ip" });
    await client.limit({ policy: subject.includes("::") ? "addresses" : "tokens", subject });
    expect(await listKeys()).toHaveLength(5);
    await client.subjects.erase(subject, FORCE);
    expect(await listKeys()).toHaveLength(4);
  });

  it("sends nothing for a subject that a URL cannot carry, or for an invalid option", async () => {
    for (const subject of ["", ".", ".."])
      expect(await failure(client.subjects.erase(subject))).toMatchObject({ code: "INVALID_KEY" });
    for (const options of [{ force: "false" }, { dryrun: true }, { invoicedTo: new Date(Number.NaN) }])
      expect(await failure(client.subjects.erase("acme", options as never))).toMatchObject({
        code: "INVALID_BODY",
      });
    expect(cluster.sent).toEqual([]);
  });
});

it("policies.applyExpiry adds up all pages, and changes nothing in a dry run", async () => {
  cluster.service.time += 60 * DAY_MS;
  await client.usage.record(
    Array.from({ length: 250 }, (_, n) => ({ policy: "tokens", subject: `s${n}`, event: "e" })),
  );
  await client.policies.update("tokens", { expires: "34d" });
  cluster.intercept = (_, send) => inOneStep(send);
  const totals = { updated: 250, removed: 2 };
  expect(await client.policies.applyExpiry("tokens", { dryRun: true })).toEqual(totals);
  const onProgress = vi.fn();
  expect(await client.policies.applyExpiry("tokens", { onProgress })).toEqual(totals);
  expect(onProgress).toHaveBeenNthCalledWith(1, { updated: 198, removed: 2 });
  expect(await client.policies.applyExpiry("tokens")).toEqual({ updated: 0, removed: 0 });
  expect(await failure(client.policies.applyExpiry("none"))).toMatchObject({ code: "POLICY_NOT_FOUND" });
});
