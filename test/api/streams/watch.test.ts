import * as fc from "fast-check";
import { afterEach, describe, expect, it } from "vitest";
import { type ApiOptions, type ApiServer, serveApi } from "../../../src/api/index.ts";
import type { Change } from "../../../src/state-machine/index.ts";
import { cases } from "../../support/cases.ts";
import { EventReader } from "../kits/event-reader.ts";
import { type Bench, expectRefusal, get, makeBench } from "../kits/kit.ts";
import { type Told, WatchReader } from "../kits/watching.ts";

const servers: ApiServer[] = [];
const watchers: WatchReader[] = [];

afterEach(async () => {
  for (const watcher of watchers.splice(0)) watcher.close();
  for (const server of servers.splice(0)) await server.close(0);
});

interface Served extends Bench {
  readonly url: string;
  readonly server: ApiServer;
}

async function serve(options: Partial<ApiOptions> = {}): Promise<Served> {
  const bench = makeBench({ watch: { pollMs: 5 }, ...options });
  const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  servers.push(server);
  return { ...bench, server, url: `http://127.0.0.1:${server.port}` };
}

async function watch({ url }: { url: string }, query = "", after?: number): Promise<WatchReader> {
  const watcher = await WatchReader.open(url, query, after);
  watchers.push(watcher);
  return watcher;
}

async function change({ service }: Bench, operation: Change): Promise<void> {
  await service.write({ operation });
}

function add(key: string, by: bigint = 1n): Change {
  return { kind: "add", key, by };
}

/** Whether the state is asked for changes in the time of many flushes: nobody asks when nobody watches any more. */
async function hasAsked({ service, url }: Served, before: number): Promise<boolean> {
  for (let trip = 0; trip < 50; trip++) {
    if (service.reads.length > before) return true;
    await fetch(`${url}/livez`);
  }
  return false;
}

describe("a watch (the stream of counter changes)", () => {
  it("marks the deletion of a counter with expired: true if its TTL ran out, but not if a client deleted it", async () => {
    const bench = await serve();
    bench.service.time = 1_000;
    await change(bench, { kind: "add", key: "ends", by: 1n, expiry: { afterMs: 60_000 } });
    await change(bench, add("stays"));
    const watcher = await watch(bench);
    bench.service.time += 60_000;
    await change(bench, { kind: "delete", key: "stays" });
    await watcher.until(({ changes }) => changes.length === 2);
    const gone = { value: 0, deleted: true };
    expect(watcher.changes).toEqual([
      { key: "ends", ...gone, expired: true, revision: 3, from: 3, to: 3 },
      { key: "stays", ...gone, revision: 4, from: 4, to: 4 },
    ]);
  });

  it("opens with the current revision, and then streams every change", async () => {
    const bench = await serve();
    await change(bench, add("before"));
    const watcher = await watch(bench);
    expect(watcher.opened).toEqual({ revision: 1, index: 1, term: 3 });
    expect(watcher.stream.retryMs).toBe(1_000);
    expect(watcher.stream.header("content-type")).toBe("text/event-stream");
    expect(watcher.stream.header("cache-control")).toBe("no-store");
    expect(watcher.stream.header("x-accel-buffering")).toBe("no");
    await change(bench, add("a", 5n));
    await watcher.until(({ changes }) => changes.length === 1);
    await change(bench, { kind: "delete", key: "a" });
    await watcher.until(({ changes }) => changes.length === 2);
    expect(watcher.changes).toEqual([
      { key: "a", value: 5, revision: 2, from: 2, to: 2, deleted: false },
      { key: "a", value: 0, revision: 3, from: 3, to: 3, deleted: true },
    ]);
  });

  it("for a single key starts with an event that has the counter's current value, exact even beyond 2^53", async () => {
    const bench = await serve();
    await change(bench, add("a", 2n ** 62n + 1n));
    const [opened] = (await watch(bench, "?key=a")).stream.events;
    expect(opened?.data).toContain(`"value":${2n ** 62n + 1n},"exists":true`);
    expect((await watch(bench, "?key=none")).opened).toMatchObject({ value: 0, exists: false, revision: 1 });
  });

  it("sends only changes of its key or prefix, with revision ranges that span the skipped changes", async () => {
    const bench = await serve();
    const [key, prefix] = [await watch(bench, "?key=a:1"), await watch(bench, "?prefix=a:")];
    for (const name of ["b", "a:2", "b"]) await change(bench, add(name));
    // A flush in which the other one is told nothing.
    await prefix.until(({ at }) => at === 2);
    await change(bench, add("a:1"));
    const [one] = await key.until(({ changes }) => changes.length === 1 && changes);
    expect(one).toMatchObject({ key: "a:1", from: 1, to: 4 });
    await prefix.until(({ at }) => at === 4);
    expect(prefix.changes.map((told) => told.key)).toEqual(["a:2", "a:1"]);
  });

  it("merges 100 quick increments of one counter into one event, with the latest value and the revision range 1 to 100", async () => {
    const bench = await serve({ watch: { pollMs: 200 } });
    const watcher = await watch(bench);
    for (let time = 0; time < 100; time++) await change(bench, add("hot"));
    await change(bench, add("cold"));
    await watcher.until(({ at }) => at === 101);
    expect(watcher.changes).toEqual([
      { key: "hot", value: 100, revision: 100, from: 1, to: 100, deleted: false },
      { key: "cold", value: 1, revision: 101, from: 101, to: 101, deleted: false },
    ]);
  });

  it("resumes from any revision after a reconnect, without gap or duplicate", async () => {
    const bench = await serve({ watch: { pollMs: 1 } });
    await fc.assert(
      fc.property(
        fc.array(fc.record({ key: fc.constantFrom("a", "b", "c"), reconnect: fc.boolean() }), {
          maxLength: 30,
        }),
        async (steps) => {
          let watcher = await watch(bench);
          const seen = new Map<string, number>();
          const first = watcher.at;
          let told: Told[] = [];
          for (const { key, reconnect } of steps) {
            await change(bench, add(key));
            const value = bench.service.counter(key)?.value ?? 0n;
            seen.set(key, Number(value));
            if (!reconnect) continue;
            told = [...told, ...watcher.changes];
            watcher.close();
            watcher = await watch(bench, "?after=0", watcher.at);
          }
          const { revision } = bench.service.status();
          if (steps.length > 0) await watcher.until(({ at }) => at === revision);
          told = [...told, ...watcher.changes];
          // What was told last of each counter is what it is, and the ranges cover everything once.
          const latest = new Map(told.map(({ key, value }) => [key, value]));
          expect(latest).toEqual(seen);
          let at = first;
          for (const { from, to } of told) {
            expect(from).toBe(at + 1);
            at = to;
          }
          expect(at).toBe(revision);
          watcher.close();
        },
      ),
      { numRuns: cases(25) },
    );
  });

  it("tells a resuming client to reread the counters (resync) if the node no longer has the missed changes, and continues from the current revision", {
    timeout: 30_000,
  }, async () => {
    const bench = await serve();
    await change(bench, add("a"));
    await change(bench, add("a"));
    bench.service.forgetChanges();
    const watcher = await watch(bench, "", 1);
    await watcher.until(({ resyncs }) => resyncs.length === 1);
    expect(watcher.resyncs).toEqual([
      { revision: 2, index: 2, term: 3, reason: expect.stringMatching(/no longer available/) },
    ]);
    await change(bench, add("a"));
    await watcher.until(({ changes }) => changes.length === 1);
    expect(watcher.changes).toMatchObject([{ from: 3, to: 3 }]);
    // Whoever has been told of everything misses nothing.
    const other = await watch(bench, "", 3);
    await change(bench, add("a"));
    await other.until(({ changes }) => changes.length === 1);
    expect(other.resyncs).toEqual([]);
  });

  it("that resumes ahead of a lagging node waits for it, but tells the client to reread the counters if the cluster never reached that revision", async () => {
    const bench = await serve();
    await change(bench, add("a"));
    const watcher = await watch(bench, "", 1_000);
    await watcher.until(({ resyncs }) => resyncs.length === 1);
    expect(watcher.resyncs).toMatchObject([{ revision: 1, reason: expect.stringMatching(/never/) }]);

    const behind = await serve();
    await watch(behind);
    behind.service.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "no", retryAfterMs: 1 };
    await change(behind, add("a"));
    const patient = await watch(behind, "", 2);
    behind.service.refuseReads = undefined;
    for (let time = 0; time < 3; time++) await change(behind, add("a"));
    await patient.until(({ changes }) => changes.length > 0 && patient.at === 4);
    expect(patient.changes[0]?.from).toBe(3);
    expect(patient.resyncs).toEqual([]);
  });

  it("tells the client to reread the counters if it resumes from a revision that the cluster never reached, even if the first read to verify that times out", async () => {
    const bench = await serve();
    await change(bench, add("a"));
    await watch(bench);
    bench.service.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "", retryAfterMs: 1 };
    const before = bench.service.reads.length;
    const watcher = await watch(bench, "", 9);
    expect(await hasAsked(bench, before)).toBe(true);
    bench.service.refuseReads = undefined;
    await watcher.until(({ resyncs }) => resyncs.length === 1);
    await change(bench, add("a"));
    await watcher.until(({ changes }) => changes.length === 1);
    expect(watcher.changes[0]).toMatchObject({ from: 2, to: 2, value: 2 });
  });

  it("that starts 200 changes behind receives all of them in order, while another watch still receives new changes", async () => {
    const bench = await serve({ watch: { pollMs: 20, changesMax: 10 } });
    const live = await watch(bench);
    for (let at = 0; at < 200; at++) await change(bench, add(`k${at}`));
    const late = await watch(bench, "", 0);
    await change(bench, add("last"));
    await live.until(({ at }) => at === 201);
    await late.until(({ at }) => at === 201);
    expect(late.changes.map(({ key }) => key)).toEqual([
      ...Array.from({ length: 200 }, (_, at) => `k${at}`),
      "last",
    ]);
  });

  it("sends heartbeats while nothing changes", async () => {
    const bench = await serve({ watch: { pollMs: 5, heartbeatMs: 10 } });
    const watcher = await watch(bench);
    await watcher.stream.until(({ comments }) => comments.length >= 2);
  });

  it("costs one shared read of the state machine for a change, not 20, when 20 clients are watching", async () => {
    const bench = await serve();
    const all = await Promise.all(
      Array.from({ length: 20 }, (_, at) => watch(bench, at % 2 ? "" : "?key=a")),
    );
    bench.service.reads.length = 0;
    await change(bench, add("a"));
    for (const watcher of all) await watcher.until(({ at }) => at === 1);
    expect(bench.service.reads).toHaveLength(1);
    for (const watcher of all) watcher.close();
    await change(bench, add("a"));
    const again = await watch(bench);
    await change(bench, add("b"));
    await again.until(({ at }) => at === 3);
  });

  it("disconnects a client that has stopped reading once its send buffer is full", async () => {
    const bench = await serve({ watch: { pollMs: 1, bufferBytesMax: 20_000 } });
    const watcher = await watch(bench);
    watcher.stream.pause();
    const key = "k".repeat(500);
    // The system's buffers take megabytes before this process has to hold anything.
    let rounds = 0;
    for (let isThere = true; isThere && rounds < 200; rounds++) {
      const asked = bench.service.reads.length;
      for (let at = 0; at < 400; at++) await change(bench, add(`${key}${at}`));
      isThere = await hasAsked(bench, asked);
    }
    expect(rounds).toBeLessThan(200);
    watcher.stream.resume();
    await watcher.stream.untilOver();
    expect(watcher.stream.isWhole).toBe(false);
  });

  it("ends cleanly when the server stops or the node's state has diverged", async () => {
    const bench = await serve();
    const watcher = await watch(bench);
    await bench.server.close(10_000);
    await watcher.stream.untilOver();
    expect(watcher.stream.isWhole).toBe(true);

    const other = await serve();
    const last = await watch(other);
    other.service.refuseReads = { kind: "failed", code: "STATE_DIVERGED", detail: "no", retryAfterMs: 1 };
    await change(other, add("a"));
    await last.stream.untilOver();
    expect(last.stream.isWhole).toBe(true);
  });

  it("is refused for invalid parameters, beyond the watcher limit, or if its first read times out", async () => {
    const bench = makeBench({ watch: { watchersMax: 1 } });
    await expectRefusal(await get(bench, "/v1/watch?key=a&prefix=b"), "INVALID_QUERY", /not both/);
    await expectRefusal(await get(bench, "/v1/watch?key="), "INVALID_KEY");
    await expectRefusal(await get(bench, "/v1/watch?after=-1"), "INVALID_QUERY", /after/);
    await expectRefusal(await get(bench, "/v1/watch?from=1"), "INVALID_QUERY");
    await expectRefusal(
      await get(bench, "/v1/watch", { "Last-Event-ID": "x" }),
      "INVALID_HEADER",
      /id of an event/,
    );
    await expectRefusal(await get(bench, "/v1/watch", { "Last-Event-ID": "9".repeat(16) }), "INVALID_HEADER");
    const head = await bench.api.request("/v1/watch", { method: "HEAD" });
    expect(head.status).toBe(405);
    expect(head.headers.get("allow")).toBe("GET");
    const one = await get(bench, "/v1/watch");
    expect(one.status).toBe(200);
    await expectRefusal(await get(bench, "/v1/watch"), "OVERLOADED", /1 watchers/);
    await one.body?.cancel();
    const next = await get(bench, "/v1/watch");
    expect(next.status).toBe(200);
    await next.body?.cancel();
    bench.service.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "no", retryAfterMs: 1 };
    const refused = makeBench();
    refused.service.refuseReads = { kind: "failed", code: "READ_TIMEOUT", detail: "no", retryAfterMs: 1 };
    await expectRefusal(await get(refused, "/v1/watch"), "READ_TIMEOUT");
  });

  it("no longer counts against the limit of concurrent watches after its client disconnects", async () => {
    const bench = await serve({ watch: { pollMs: 5, watchersMax: 2 } });
    for (let time = 0; time < 10; time++) {
      const reader = await EventReader.open(`${bench.url}/v1/watch`);
      expect(reader.status).toBe(200);
      reader.close();
      // The node hears of it a moment later.
      for (let probe = await EventReader.open(`${bench.url}/v1/watch`); ;) {
        const { status } = probe;
        probe.close();
        if (status === 200) break;
        probe = await EventReader.open(`${bench.url}/v1/watch`);
      }
    }
  });
});
