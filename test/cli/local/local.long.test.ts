/** `raftally cluster --chaos` and `raftally local` from end to end: real processes, killed, paused, wiped and cut off. */

import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { isAlive, LocalCluster, type Running } from "../../../chaos/index.ts";
import type { LocalView } from "../../../src/cli/local/chaos.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { until } from "../../support/until.ts";
import { run } from "../processes.ts";
import { type Ran, raftally } from "../terminal.ts";

/** Several processes are started, on a machine that may have other things to do. */
const PROCESS_MS = 120_000;

let cluster: LocalCluster;
beforeEach(async () => {
  cluster = await LocalCluster.make();
});
afterEach(() => cluster.stop(), PROCESS_MS);

/** The directory is named, so that the commands that are printed name it too. */
function launch(...flags: readonly string[]): Promise<Running> {
  return cluster.launch("--data", cluster.data, ...flags);
}

/** Ends the cluster as Ctrl-C does, and checks that no process is left. */
async function interrupt(launcher: Running): Promise<void> {
  launcher.child.kill("SIGINT");
  expect((await launcher.ended).exitCode).toBe(0);
  expect(cluster.pids().filter(isAlive)).toEqual([]);
}

/** Runs `raftally local`. */
function local(...words: readonly string[]): Promise<Ran> {
  return raftally(["local", ...words, "--data", cluster.data]);
}

async function view(): Promise<LocalView> {
  return JSON.parse((await local("status", "--json")).out) as LocalView;
}

async function stateOf(id: string): Promise<string | undefined> {
  return (await view()).nodes.find((node) => node.id === id)?.state;
}

/** Bytes that one node has sent to another. */
async function passed(from: string, to: string): Promise<number> {
  return (await view()).links.passed.find((link) => link.from === from && link.to === to)?.bytes ?? -1;
}

/** A client of the node at one place only. */
function clientAt(place: number): RaftallyClient {
  return cluster.clientOf(`n${place + 1}`);
}

describe("a local cluster with --chaos", () => {
  it(
    "loses no increment when local kill stops the leader, and restarts the node on local start",
    async () => {
      const launcher = await launch("--chaos");
      expect(await stateOf("n1")).toBe("running");
      const first = await cluster.leader();
      let stopped = false;
      const load = [1, 2, 3, 4].map(async () => {
        const counting = cluster.client();
        let count = 0;
        for (; !stopped; count++) await counting.increment("visits");
        return count;
      });
      const counts = Promise.all(load);
      // A failure above must not leave another one behind.
      counts.catch(() => undefined);
      await until(async () => ((await clientAt(0).get("visits"))?.value ?? 0n) > 20n, "some counts");
      const killed = await local("kill", "leader");
      expect(killed).toMatchObject({ exitCode: 0, error: "" });
      expect(killed.out).toMatch(
        new RegExp(`^${first} was killed \\(process \\d+\\)\\. It restarts in 10 s`),
      );
      const down = (await view()).nodes.find(({ id }) => id === first);
      expect(down).toMatchObject({ state: "stopped", backInMs: expect.any(Number) });
      expect(down?.backInMs).toBeGreaterThan(5_000);
      const before = (await cluster.client().get("visits"))?.value ?? 0n;
      const grown = async (): Promise<boolean> =>
        ((await cluster.client().get("visits"))?.value ?? 0n) > before + 20n;
      await until(grown, "the others go on counting");
      expect(await cluster.leader()).not.toBe(first);

      // On a machine that has much else to do, its 10 s may be over already.
      const { out, error } = await local("start", first);
      expect([`${first} is being started.`, `raftally: ${first} runs already.`]).toContain(out + error);
      await launcher.until(new RegExp(`${first} is back\\.`));
      stopped = true;
      const counted = (await counts).reduce((sum, each) => sum + each, 0);
      for (const at of [0, 1, 2]) expect((await clientAt(at).get("visits"))?.value).toBe(BigInt(counted));
      expect(launcher.text()).not.toContain("died");

      // Whom somebody else kills comes back by itself, and at once.
      const pid = (await view()).nodes[0]?.pid ?? 0;
      process.kill(pid, "SIGKILL");
      await launcher.until(/n1 died \(SIGKILL\); starting it again\./);
      await until(async () => (await stateOf("n1")) === "running", "n1 is back");
      await interrupt(launcher);
      expect(existsSync(join(cluster.data, "control.json"))).toBe(false);
    },
    PROCESS_MS,
  );

  it(
    "stops the traffic on a link in one or both directions after raftally local cut, and restores it after local heal",
    async () => {
      const launcher = await launch("--chaos");
      const lead = await cluster.leader();
      const [a = "", b = ""] = ["n1", "n2", "n3"].filter((id) => id !== lead);
      const at = ["n1", "n2", "n3"].indexOf(lead);
      await clientAt(at).increment("k");

      const oneWay = await local("cut", lead, a, "--one-way");
      expect(oneWay.out).toMatch(
        new RegExp(`^Cut: ${lead} to ${a}\\. Heal them with: raftally local heal --data`),
      );
      expect((await view()).links).toMatchObject({ cut: [], oneWay: [[lead, a]] });
      const [silent, heard, other] = [await passed(lead, a), await passed(a, lead), await passed(lead, b)];
      const goesOn = async (): Promise<boolean> =>
        (await passed(a, lead)) > heard && (await passed(lead, b)) > other;
      await until(goesOn, "the other directions still pass");
      expect(await passed(lead, a)).toBe(silent);

      const both = await local("cut", lead);
      expect(both.exitCode).toBe(0);
      expect((await view()).links.oneWay).toEqual([]);
      expect((await view()).links.cut.length).toBe(2);
      expect((await local("status")).out).toMatch(/Links that are cut: n\d and n\d, n\d and n\d\./);
      // A client still reaches the node that is cut off, and is told the truth by it: no majority, no answer.
      const others = new RaftallyClient({
        urls: cluster.urls.filter((_, place) => place !== at),
        discoverMs: 0,
      });
      expect((await others.increment("k")).value).toBe(2n);
      const alone = await clientAt(at).status();
      expect(alone.role === "leader" && alone.leader?.id === lead && alone.applied > 1_000_000).toBe(false);
      await expect(clientAt(at).get("k", { timeoutMs: 1_500 })).rejects.toThrow();
      const cutOff = [await passed(lead, a), await passed(a, lead)];
      expect((await others.increment("k")).value).toBe(3n);
      expect([await passed(lead, a), await passed(a, lead)]).toEqual(cutOff);

      expect((await local("heal")).out).toBeMessage("healed");
      expect((await clientAt(at).get("k"))?.value).toBe(3n);
      expect((await clientAt(at).increment("k")).value).toBe(4n);
      await interrupt(launcher);
    },
    PROCESS_MS,
  );

  it(
    "replaces a wiped node with a new node, which is still a member after a cluster restart",
    async () => {
      const launcher = await launch("--chaos");
      await clientAt(0).increment("k", { by: 7n });
      const wiped = await local("wipe", "n2", "--json");
      const done = JSON.parse(wiped.out) as object;
      expect(done).toMatchObject({
        node: "n4",
        replaces: "n2",
        command: `raftally local wipe n2 --data ${cluster.data}`,
      });
      expect(existsSync(join(cluster.data, "n2"))).toBe(false);
      expect((await launcher.until(/^n4 .* n2\.$/m))[0]).toBeMessage("node replaced", "n4", "n2");
      const nodes = (await view()).nodes;
      expect(nodes.map(({ id, state, api }) => [id, state, api])).toEqual(
        ["n1", "n4", "n3"].map((id, at) => [id, "running", cluster.urls[at]]),
      );
      const { members } = await cluster.client().members();
      expect(members.map(({ id, role, reachable }) => [id, role, reachable])).toEqual(
        ["n1", "n3", "n4"].map((id) => [id, "voter", true]),
      );
      expect((await clientAt(1).get("k"))?.value).toBe(7n);
      expect((await local("kill", "n2")).error).toBeMessage("kill: unknown node", "n2", "n1, n4, n3");
      // Its links are those of its place.
      await local("cut", "n4");
      await expect(clientAt(1).get("k", { timeoutMs: 1_000 })).rejects.toThrow();
      await local("heal");
      await interrupt(launcher);

      const again = await launch("--chaos");
      expect([...again.text().matchAll(/^ {2}(n\d) +(?:leader|follower) /gm)].map(([, id]) => id)).toEqual([
        "n1",
        "n4",
        "n3",
      ]);
      expect((await clientAt(1).get("k"))?.value).toBe(7n);
      await interrupt(again);
    },
    PROCESS_MS,
  );

  it(
    "serves an HTTP admin API that takes the token in control.json or /v1/control, and streams a node's pause and resume as events",
    async () => {
      const launcher = await launch("--chaos", "--nodes", "2");
      const { url, token } = cluster.controlEndpoint();
      expect(statSync(join(cluster.data, "control.json")).mode & 0o777).toBe(0o600);
      const headers = { Authorization: `Bearer ${token}` };
      const ask = (path: string, init: RequestInit = {}): Promise<Response> =>
        fetch(`${url}${path}`, { headers, ...init });
      const got = (await (await ask("/v1/local")).json()) as LocalView;
      expect(got).toMatchObject({
        commands: true,
        links: { cut: [] },
        command: `raftally local status --data ${cluster.data}`,
      });
      expect(got.nodes.map(({ id, state, api }) => [id, state, api])).toEqual([
        ["n1", "running", cluster.urls[0]],
        ["n2", "running", cluster.urls[1]],
      ]);
      const problem = async (answer: Response): Promise<unknown> => [answer.status, await answer.json()];
      expect(await problem(await ask("/v1/local/nodes/n9/kill", { method: "POST" }))).toEqual([
        404,
        expect.objectContaining({
          detail: expect.toBeMessage("cut: unknown node", "n9", "n1, n2"),
          status: 404,
        }),
      ]);
      expect((await ask("/v1/local/nodes/n1/kill")).status).toBe(405);
      expect((await ask("/v1/local/nodes/n1/burn", { method: "POST" })).status).toBe(404);
      expect((await ask("/v1/local/links", { method: "PUT", body: "[" })).status).toBe(400);
      expect(
        (await ask("/v1/local/links", { method: "PUT", body: '{"groups":[["n1"],["n7"]]}' })).status,
      ).toBe(400);
      expect(await problem(await ask("/v1/local/nodes/n1/wipe", { method: "POST" }))).toEqual([
        409,
        expect.objectContaining({
          detail: expect.toBeMessage("wipe: no majority of two", "n1", "2 of 2"),
        }),
      ]);

      const watching = new AbortController();
      const events = await ask("/v1/local/events", { signal: watching.signal });
      expect(events.headers.get("content-type")).toBe("text/event-stream");
      const states: string[] = [];
      const reading = (async () => {
        let text = "";
        for await (const chunk of events.body ?? []) {
          text += Buffer.from(chunk).toString();
          for (let end = text.indexOf("\n\n"); end >= 0; end = text.indexOf("\n\n")) {
            const line = /^event: state\ndata: (.*)$/.exec(text.slice(0, end))?.[1];
            text = text.slice(end + 2);
            if (line !== undefined)
              states.push((JSON.parse(line) as LocalView).nodes.map(({ state }) => state).join());
          }
        }
      })().catch(() => undefined);
      await until(() => states.at(-1) === "running,running", "the state at the start");
      const { command, detail } = (await (
        await ask("/v1/local/nodes/n2/pause", { method: "POST" })
      ).json()) as Record<string, string>;
      expect([command, detail]).toEqual([
        `raftally local pause n2 --data ${cluster.data}`,
        expect.stringMatching(/^n2 is paused/),
      ]);
      await until(() => states.at(-1) === "running,paused", "the change");
      await ask("/v1/local/nodes/n2/resume", { method: "POST" });
      await until(() => states.at(-1) === "running,running", "the change back");

      // A node tells the way to whoever may operate the cluster. Its page does not hold it.
      const [node = ""] = cluster.urls;
      expect(await (await fetch(`${node}/v1/control`)).json()).toMatchObject({ local: { url, token } });
      expect(await (await fetch(node, { headers: { Accept: "text/html" } })).text()).not.toContain(token);
      watching.abort();
      await reading;
      await interrupt(launcher);
    },
    PROCESS_MS,
  );

  it(
    "pauses, resumes and restarts nodes on command, and refuses to pause a paused or stopped node, or to resume or start a running one",
    async () => {
      const launcher = await launch("--chaos");
      const lead = await cluster.leader();
      const [pausedPid] = (await view()).nodes.flatMap(({ id, pid }) => (id === lead ? [pid] : []));
      expect((await local("pause", lead)).exitCode).toBe(0);
      expect(await stateOf(lead)).toBe("paused");
      expect((await local("pause", lead)).error).toBeMessage("pause: already paused", lead);
      const elsewhere = cluster.client();
      expect((await elsewhere.increment("k")).value).toBe(1n);
      // Two of three: the third must not lose its data now.
      const [a = "", b = ""] = ["n1", "n2", "n3"].filter((id) => id !== lead);
      const wipe = await local("wipe", a);
      expect(wipe).toMatchObject({ exitCode: 1, out: "" });
      expect(wipe.error).toBeMessage("wipe: no majority of three", a, "2 of 3", a, b);
      expect(existsSync(join(cluster.data, a))).toBe(true);

      expect((await local("resume", lead)).out).toBeMessage("resumed", lead);
      expect((await local("resume", lead)).error).toBeMessage("resume: not paused", lead);
      expect((await local("start", lead)).error).toBeMessage("start: already running", lead);
      await until(
        async () => (await elsewhere.increment("j")).value > 0n && (await stateOf(lead)) === "running",
        "up",
      );
      expect((await view()).nodes.find(({ id }) => id === lead)?.pid).toBe(pausedPid);

      // Also one that is paused, which would never hear of a plain signal.
      await local("pause", a);
      expect((await local("restart", a)).exitCode).toBe(0);
      const isNew = async (): Promise<boolean> =>
        (await stateOf(a)) === "running" && cluster.pids().length === 4;
      await until(isNew, "it runs again");
      await local("kill", a);
      await until(async () => (await stateOf(a)) === "stopped", "down");
      expect((await local("pause", a)).error).toBeMessage(
        "pause: down",
        a,
        `raftally local start ${a} --data ${cluster.data}`,
      );
      expect((await local("restart", a)).out).toBeMessage("restart: was down", a);
      await until(async () => (await stateOf(a)) === "running", "back");
      // What was killed comes back by itself in the end.
      await local("kill", b);
      const asked = performance.now();
      await until(async () => (await stateOf(b)) === "running", "back by itself");
      expect(performance.now() - asked).toBeGreaterThan(8_000);
      await interrupt(launcher);
    },
    PROCESS_MS,
  );

  it(
    "exits with 0 on Ctrl-C while nodes are paused, killed or being replaced, and completes the replacement at the next start",
    async () => {
      const first = await launch("--chaos");
      await clientAt(0).increment("k");
      await local("pause", "n1");
      await local("kill", "n3");
      await interrupt(first);

      const second = await launch("--chaos");
      // Cut off, the newcomer cannot get in before the launcher is stopped.
      expect((await local("wipe", "n3")).exitCode).toBe(0);
      await interrupt(second);
      expect(second.text()).not.toContain("n4 has taken");

      const third = await launch("--chaos");
      await until(async () => {
        const { members } = await cluster.client().members();
        return members.map(({ id, role }) => `${id} ${role}`).join() === "n1 voter,n2 voter,n4 voter";
      }, "the exchange is made");
      await until(
        async () => (await view()).nodes.every(({ replaces }) => replaces === undefined),
        "and known",
      );
      expect((await clientAt(2).get("k"))?.value).toBe(1n);
      await interrupt(third);
    },
    PROCESS_MS,
  );

  it(
    "stops even a paused node if the parent process, raftally cluster, is killed with SIGKILL",
    async () => {
      const launcher = await launch("--chaos");
      await local("pause", "n2");
      const pids = (await view()).nodes.map(({ pid = 0 }) => pid);
      launcher.child.kill("SIGKILL");
      await launcher.ended;
      await until(() => !pids.some(isAlive), "every node is gone");
      expect(readFileSync(join(cluster.data, "n2.log"), "utf8")).toMatch(
        /stopping .*why="the launcher is gone"/,
      );
      expect(await local("status")).toMatchObject({
        exitCode: 2,
        error: expect.toBeMessage("local: launcher killed", cluster.data, cluster.data),
      });
    },
    PROCESS_MS,
  );
});

describe("a local cluster without --chaos", () => {
  it(
    "refuses the fault commands of raftally local, and starts its nodes without fault-injecting proxies or the URL of the admin API",
    async () => {
      const launcher = await launch("--nodes", "2");
      expect(JSON.parse(readFileSync(join(cluster.data, "control.json"), "utf8"))).not.toHaveProperty(
        "local",
      );
      const refused = await local("kill", "n1");
      expect(refused).toMatchObject({ exitCode: 2, out: "" });
      expect(refused.error).toBeMessage("local: no --chaos", cluster.data, "--chaos");
      for (const pid of cluster.pids()) {
        const [command, environment] = ["cmdline", "environ"].map((file) => readProc(pid, file));
        expect(command).not.toContain("--dial");
        expect(environment).not.toContain("RAFTALLY_CONTROL");
      }
      const control = await fetch(`${cluster.urls[0]}/v1/control`);
      expect(await control.json()).toEqual({ beyondLoopback: false });
      expect(launcher.text()).not.toContain("raftally local");
      await interrupt(launcher);
      expect(await run(["local", "status", "--data", cluster.data])).toMatchObject({
        exitCode: 2,
        error: expect.toBeMessage("local: launcher stopped", cluster.data, cluster.data),
      });
    },
    PROCESS_MS,
  );

  it("makes raftally local exit with 2 if no cluster has ever been started in the --data directory", async () => {
    expect(await local("heal")).toMatchObject({
      exitCode: 2,
      error: expect.toBeMessage("local: no cluster", cluster.data),
    });
  });
});

/** What Linux tells of a process; elsewhere nothing. */
function readProc(pid: number, file: string): string {
  const path = `/proc/${pid}/${file}`;
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}
