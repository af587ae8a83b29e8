/** Real nodes whose wall clocks were ahead, under libfaketime. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { clocksIn, ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { run } from "../cli/processes.ts";
import { requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { makeLeader, NODES, OPERATOR, operator, SECRET } from "./mixed-cluster.ts";

const LONG = { timeout: 400_000 };
const HOUR_S = 3_600;
const YEAR_S = 365 * 24 * HOUR_S;
const PATH = "/v1/cluster/clock/reset";

/** Starts three nodes whose clocks are ahead by `aheadS` seconds. `setClocks` also applies to later starts. */
async function startAhead(aheadS: Record<string, number>, flags: readonly string[] = []) {
  let offsets = aheadS;
  const cluster = await ProcessCluster.start({
    flags: ["--election-timeout", "2s", ...flags],
    launch: (id, directory) => {
      const clocks = clocksIn(directory);
      const { env } = clocks.launch(id);
      clocks.set(id, offsets[id] ?? 0);
      return { env: { ...env, RAFTALLY_SECRET: SECRET } };
    },
  });
  onTestFinished(() => cluster.stop(), LONG.timeout);
  const setClocks = (next: Record<string, number>): void => {
    offsets = next;
    for (const id of NODES) clocksIn(cluster.directory).set(id, next[id] ?? 0);
  };
  return { cluster, setClocks };
}

async function cli(cluster: ProcessCluster, ...args: readonly string[]): Promise<string> {
  return (await run([...args, "--url", cluster.urls.join(), "--secret", SECRET])).out;
}

async function findings(cluster: ProcessCluster): Promise<string[]> {
  const report = JSON.parse(await cli(cluster, "doctor", "--json")) as { findings: { code: string }[] };
  return report.findings.map(({ code }) => code).filter((code) => /clock|time-/.test(code));
}

/** Counts an event that happens now, in a counter that expires an hour after its minute. */
async function countEvent(url: string): Promise<unknown> {
  const body = JSON.stringify({ per: "minute", expires: "1h", at: new Date().toISOString() });
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(`${url}/v1/counters/events/increment`, { method: "POST", headers, body });
  return response.ok ? "counted" : ((await response.json()) as { code: string }).code;
}

async function untilAhead(cluster: ProcessCluster, id: string, seconds: number): Promise<void> {
  await until(async () => {
    const response = await fetch(`${cluster.node(id).url}/v1/cluster`);
    const { clockAheadMs = Number.NaN } = (await response.json()) as { clockAheadMs?: number };
    return Math.abs(clockAheadMs / 1_000 + seconds) < HOUR_S / 2;
  }, `the cluster time at ${id} is ${seconds} s ahead`);
}

it(
  "a cluster time that is a year ahead is reported, and can be reset both on a running cluster and during a restore",
  LONG,
  async (context) => {
    requires(context, "faketime");
    const { cluster, setClocks } = await startAhead({ n1: YEAR_S, n2: YEAR_S, n3: YEAR_S });
    const client = operator(cluster);
    await client.increment("late", { expires: "1d" });
    await cluster.kill(...NODES);
    setClocks({});
    await cluster.startAll();
    const { url } = cluster.node("n1");
    await expect.poll(() => countEvent(url), LONG).toBe("EVENT_TOO_LATE");
    await expect.poll(() => findings(cluster), LONG).toEqual(["cluster-time-ahead"]);
    await until(() => readFileSync(cluster.log("n2"), "utf8").includes("raftally clock reset"), "n2 logs it");
    const backup = join(cluster.directory, "ahead.backup");
    await cli(cluster, "backup", backup);

    expect((await fetch(url + PATH, { method: "POST" })).status).toBe(401);
    const { token } = await client.createToken("deputy", { write: [""] });
    const asDeputy = { method: "POST", headers: { Authorization: `Bearer ${token}` } };
    expect((await fetch(url + PATH, asDeputy)).status).toBe(403);

    await makeLeader(cluster, "n2");
    await cluster.kill("n3");
    const redis = new RedisConnection(cluster.node("n1").redisPort);
    onTestFinished(() => void redis.socket.destroy());
    const ttl = async (): Promise<number> => Number((await redis.ask("TTL", "late")).slice(1));
    expect(await ttl()).toBeLessThanOrEqual(24 * HOUR_S);
    const reset = await cluster.clientOf("n1", { token: OPERATOR, timeoutMs: 60_000 }).resetClock();
    expect(await ttl()).toBeGreaterThan(YEAR_S);
    expect(reset).toMatchObject({ expiries: 1, next: [{ key: "late", hold: false }] });
    expect(reset.setBackMs / 1_000 / YEAR_S).toBeCloseTo(1, 3);
    expect(await countEvent(url)).toBe("counted");

    await cluster.startNode("n3");
    await makeLeader(cluster, "n3");
    await expect.poll(() => countEvent(url), LONG).toBe("counted");
    await cluster.kill(...NODES);
    await cluster.startAll();
    await expect.poll(() => countEvent(url), LONG).toBe("counted");
    await cluster.addNode("n4", "learner");
    for (const id of [...NODES, "n4"]) await untilAhead(cluster, id, 0);
    expect(await findings(cluster)).toEqual([]);
    await cluster.kill(...NODES, "n4");

    const data = join(cluster.directory, "restored");
    const flags = ["--data", data, "--id", "r1", "--cluster-id", "again", "--reset-clock"];
    expect(await cluster.run("restore", backup, ...flags)).toMatchObject({
      clockReset: { next: [{ key: "late" }] },
    });
    const restored = await cluster.startForeignNode("r1", "again", data);
    await cluster.run("resume", "--yes", "--url", restored.url, "--secret", SECRET);
    expect(await countEvent(restored.url)).toBe("counted");
  },
);

it(
  "a cluster reports that two of its three system clocks run 8 hours ahead, and expired counters stay expired after its time is reset",
  LONG,
  async (context) => {
    requires(context, "faketime");
    const { cluster, setClocks } = await startAhead({});
    const client = operator(cluster);
    await client.increment("kept", { expires: "2d" });
    for (let batch = 0; batch < 30; batch++)
      await client.batch(
        Array.from(
          { length: 1_000 },
          (_, at) => ({ op: "increment", key: `gone:${batch}:${at}`, expires: "1h" }) as const,
        ),
      );
    setClocks({ n1: 8 * HOUR_S, n2: 8 * HOUR_S });
    await until(async () => (await client.get("gone:0:0")) === undefined, "the counters have expired");
    setClocks({});
    // The leader removes 10,000 expired counters a second by itself, so the reset usually finds most of them.
    const reset = await until(async () => {
      const result = await client.resetClock();
      return result.setBackMs > HOUR_S * 1_000 && result;
    }, "the reset has seen the corrected clocks");
    expect(reset).toMatchObject({ expiries: 1, next: [{ key: "kept" }] });
    expect(await client.sum({ prefix: "gone:" })).toMatchObject({ counters: 0 });

    setClocks({ n1: 8 * HOUR_S, n2: 8 * HOUR_S });
    await expect
      .poll(() => findings(cluster), LONG)
      .toEqual(["clock-off", "clock-off", "cluster-time-differs"]);
    await expect.poll(() => countEvent(cluster.node("n3").url), LONG).toBe("EVENT_TOO_LATE");
    setClocks({});
    await expect.poll(() => findings(cluster), LONG).toEqual(["cluster-time-ahead"]);
    expect(await cli(cluster, "clock", "reset", "--timeout", "1m")).toContain("kept");
    expect(await countEvent(cluster.node("n3").url)).toBe("counted");
  },
);
