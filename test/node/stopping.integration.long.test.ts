import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, describe, expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import type { WriteResult } from "../../src/node/service/index.ts";
import { versionOf } from "../../src/raft/index.ts";
import { until } from "../support/until.ts";
import { ask, InProcessCluster, PATIENT_MS, probe } from "./machines.ts";

let cluster: InProcessCluster;
afterEach(() => cluster.end());

function nameOf(result: WriteResult): string {
  return result.kind === "failed" ? result.code : result.kind;
}

/** A drain that only ends at this deadline makes the test time out. */
const NO_DEADLINE_MS = 3_600_000;

describe("a node that is asked to stop", { timeout: PATIENT_MS }, () => {
  it("transfers leadership, completes the requests in flight, and redirects new writes", async () => {
    cluster = await InProcessCluster.formed();
    const leader = await cluster.leader();
    const { term } = leader.service.status();
    const node = await leader.started;

    // This one has been acknowledged, so that the read has to show it, whatever becomes of the others.
    const first = await leader.increment("hits");
    const before = leader.traces("entry").length;
    // Some are in the log when the node is asked to stop, and some wait for the entry before them.
    const inFlight: Promise<WriteResult>[] = [];
    while (leader.traces("entry").length < before + 2) {
      inFlight.push(leader.increment("hits"));
      await nextTurn();
    }
    const reading = leader.value("hits");
    const drained = node.drain(NO_DEADLINE_MS);
    // Arrived too late to be taken here.
    const held = Array.from({ length: 20 }, () => leader.increment("hits"));
    const { status, text } = await probe(leader.url, "readyz");
    expect([status, text.includes("[-]serving failed: shutting down")]).toEqual([503, true]);
    expect((await probe(leader.url, "livez")).status).toBe(200);

    await drained;
    const answers = await Promise.all([first, ...inFlight, ...held]);
    expect(answers.filter((answer) => answer.kind === "failed")).toEqual([]);
    for (const answer of await Promise.all(held)) expect(answer.kind).toBe("redirect");
    expect(await reading).toBeGreaterThan(0n);

    const next = await cluster.leader();
    expect(next.id).not.toBe(leader.id);
    // Handed over, so in the very next term, without the wait for an election.
    expect(next.service.status().term).toBe(term + 1);
    const applied = answers.filter(({ kind }) => kind === "applied").length;
    expect(applied).toBeGreaterThan(1);
    expect(await next.value("hits")).toBe(BigInt(applied));
    const redirected = await ask(`${leader.url}/v1/counters/hits/increment`);
    expect([redirected.status, redirected.headers.get("location")]).toEqual([
      307,
      `${next.url}/v1/counters/hits/increment`,
    ]);

    await cluster.stop(leader.id);
    expect((await next.increment("hits")).kind).toBe("applied");
    expect(nameOf(await leader.increment("hits"))).toBe("SHUTTING_DOWN");
  });

  it("fails an uncommitted write with OUTCOME_UNKNOWN if it has no quorum", async () => {
    cluster = await InProcessCluster.formed();
    const leader = await cluster.leader();
    // The last entry that a new cluster writes by itself.
    await until(() => versionOf(leader.service.status().configuration) === NEWEST_VERSION, "it is upgraded");
    // An entry has a time, so it waits until a majority has told its clock.
    await leader.increment("hits");
    const { last } = leader.service.status();
    const followers = await Promise.all((await cluster.followers()).map(({ started }) => started));
    // The followers stop at once. Closing their files can take longer than the leader keeps its office.
    const closed = Promise.all(followers.map((node) => node.close()));
    const write = leader.increment("hits");
    await until(() => leader.service.status().last > last, "it is in the leader's log");
    await closed;
    const waiting = leader.increment("hits");
    const node = await leader.started;
    await node.drain(200);
    expect(nameOf(await write)).toBe("OUTCOME_UNKNOWN");
    expect(["OUTCOME_UNKNOWN", "SHUTTING_DOWN"]).toContain(nameOf(await waiting));
    await node.close();
    expect(nameOf(await leader.increment("hits"))).toBe("SHUTTING_DOWN");
    const read = await leader.service.read({ kind: "get", key: "hits" }, "linearizable");
    expect(read).toMatchObject({ kind: "failed", code: "SHUTTING_DOWN" });
  });

  it("fails pending requests with SHUTTING_DOWN if it is closed without draining", async () => {
    cluster = await InProcessCluster.formed();
    const leader = await cluster.leader();
    const write = leader.increment("hits");
    const read = leader.service.read({ kind: "get", key: "hits" }, "linearizable");
    const node = await leader.started;
    await node.close();
    expect(nameOf(await write)).toBe("SHUTTING_DOWN");
    expect(await read).toMatchObject({ kind: "failed", code: "SHUTTING_DOWN" });
    await node.drain(NO_DEADLINE_MS);
  });

  it("stops without waiting in a single-node cluster, and has exactly the acknowledged writes after a restart", async () => {
    cluster = await InProcessCluster.formed(undefined, 1);
    const alone = await cluster.leader();
    const writes = Array.from({ length: 50 }, () => alone.increment("hits"));
    const node = await alone.started;
    const drained = node.drain(NO_DEADLINE_MS);
    const late = alone.increment("hits");
    await drained;
    const answers = (await Promise.all(writes)).map(nameOf);
    expect(nameOf(await late)).toBe("SHUTTING_DOWN");
    await cluster.crash(alone.id);
    await cluster.startAll();
    const applied = answers.filter((answer) => answer === "applied").length;
    expect((await (await cluster.leader()).value("hits")) ?? 0n).toBe(BigInt(applied));
    expect(answers.filter((answer) => answer !== "applied" && answer !== "SHUTTING_DOWN")).toEqual([]);
  });
});
