/** `raftally rolling-restart` on a real local cluster: under load, and when it must refuse or abort. */

import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { isAlive, LocalCluster, PEER_PORT_OFFSET, type Running } from "../../../chaos/index.ts";
import { NEWEST_FORMATS } from "../../../src/base/index.ts";
import type { ChildState, Restarted } from "../../../src/cli/local/child-node.ts";
import { type Restartable, restartAll } from "../../../src/cli/local/rolling-restart.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { fakeNode, json } from "../../client/fake-node.ts";
import { until } from "../../support/until.ts";
import { run, start } from "../processes.ts";

let cluster: LocalCluster;
beforeEach(async () => {
  cluster = await LocalCluster.make({ spare: 1 });
});
afterEach(() => cluster.stop(), 120_000);

/** What `raftally rolling-restart` is told. */
function where(): readonly string[] {
  return ["--data", cluster.data];
}

async function stop(running: Running): Promise<void> {
  running.child.kill("SIGTERM");
  await running.ended;
}

/** Counts until it is told to stop; resolves with how often. Rejects as soon as one increment fails. */
function count(key: string, stopped: () => boolean): Promise<number> {
  const client = cluster.client();
  const go = async (): Promise<number> => {
    let counted = 0;
    while (!stopped()) {
      await client.increment(key);
      counted++;
    }
    return counted;
  };
  return go();
}

describe("a rolling restart", () => {
  it("replaces every process, the leader's last, while no request fails and no count is lost", async () => {
    const launcher = await cluster.launch();
    const before = cluster.pids();
    const [, leader = ""] = await launcher.until(/(n\d) +leader/);
    let stopped = false;
    const load = Promise.all(Array.from({ length: 8 }, () => count("visits", () => stopped)));
    const ended = await run(["rolling-restart", ...where()]);
    stopped = true;
    const counted = (await load).reduce((sum, each) => sum + each, 0);

    expect(ended).toMatchObject({ exitCode: 0, error: "" });
    // On a busy machine it also says what it waits for.
    const lines = ended.out.split("\n").filter((line) => line !== "" && !line.startsWith("waiting: "));
    const restarted = lines.flatMap(
      (line) => /^(n\d) \((leader|follower)\): stopped in .+\.$/.exec(line) ?? [],
    );
    expect(lines.length).toBe(4);
    expect(lines[2]).toMatch(new RegExp(`^${leader} \\(leader\\): .+; n\\d leads now\\.$`));
    expect(restarted.filter((word) => word === "follower").length).toBe(2);
    expect(lines[3]).toBeMessage("all restarted", 3, /\d+\.\d\d s/);

    expect(before.length).toBe(3);
    expect(before.some(isAlive)).toBe(false);
    expect(cluster.pids().filter(isAlive).length).toBe(3);
    expect(counted).toBeGreaterThan(50);
    for (const url of cluster.urls) {
      expect((await new RaftallyClient({ urls: [url] }).get("visits"))?.value).toBe(BigInt(counted));
    }
    expect(launcher.text()).not.toContain("died");
    await stop(launcher);
  }, 120_000);

  it("is refused while a node does not respond, and stops no node", async () => {
    const launcher = await cluster.launch();
    const [n1 = 0, n2 = 0, n3 = 0] = cluster.pids();
    process.kill(n2, "SIGSTOP");
    const ended = await run(["rolling-restart", ...where()]);
    process.kill(n2, "SIGCONT");
    expect(ended).toMatchObject({ exitCode: 1 });
    expect(ended.out).toMatch(/^(waiting: n2 does not answer \(no answer in \d+\.\d s\)\.\n)+$/);
    expect(ended.error).toBeMessage("rolling restart: node missing", "n2", /\(.+\)/);
    expect([n1, n2, n3].every(isAlive)).toBe(true);
    expect(cluster.pids().length).toBe(3);
    await stop(launcher);
    // The launcher waits ten times as long as the slowest node took to start.
  }, 400_000);

  it("prints that it is waiting while a node is paused, and restarts all nodes once that node responds", async () => {
    const launcher = await cluster.launch();
    const [, n2 = 0] = cluster.pids();
    process.kill(n2, "SIGSTOP");
    const asking = start(["rolling-restart", ...where()]);
    await asking.until(/waiting: n2 does not answer/);
    process.kill(n2, "SIGCONT");
    const ended = await asking.ended;
    expect(ended).toMatchObject({ exitCode: 0, out: expect.stringMatching(/^All 3 nodes were restarted/m) });
    await stop(launcher);
  }, 120_000);

  it("aborts at the first node that fails to restart, and leaves the other nodes running", async () => {
    const launcher = await cluster.launch();
    const [, follower = ""] = await launcher.until(/(n\d) +follower/);
    const path = join(cluster.data, follower, "identity.json");
    // A new cluster writes the file once more, when it leaves its first version.
    const last = new RegExp(`"format": *${NEWEST_FORMATS.identity}\\b`);
    const identity = await until(() => {
      const text = readFileSync(path, "utf8");
      return last.test(text) && text;
    }, "the node has left the first version");
    writeFileSync(path, identity.replace(last, '"format":99'));
    const ended = await run(["rolling-restart", ...where()]);
    expect(ended.exitCode).toBe(1);
    expect(ended.error).toBeMessage(
      "rolling restart: node refuses",
      follower,
      /(?<=again: ).+(?= It )/,
      "0 of 3",
    );
    expect(cluster.pids().filter(isAlive).length).toBe(2);
    expect((await cluster.client().increment("visits")).value).toBe(1n);
    await stop(launcher);
  }, 120_000);

  it("stops after the current node if the command is interrupted, and fails if the cluster is stopped", async () => {
    const launcher = await cluster.launch();
    const first = start(["rolling-restart", ...where()]);
    await first.until(/^n\d \(follower\)/m);
    first.child.kill("SIGINT");
    await launcher.until(/rolling restart: stopped as asked: [12] of 3 nodes were restarted\./);

    const second = start(["rolling-restart", ...where()]);
    await second.until(/^n\d \(follower\)/m);
    launcher.child.kill("SIGINT");
    expect((await launcher.ended).exitCode).toBe(0);
    expect((await second.ended).exitCode).toBe(1);
  }, 120_000);

  it("skips a removed member and a node that was started outside the local cluster, and restarts the other nodes", async () => {
    const launcher = await cluster.launch();
    const [, follower = ""] = await launcher.until(/(n\d) +follower/);
    const removed = await run([
      "member",
      "remove",
      follower,
      "--url",
      cluster.urls.join(","),
      "--secret",
      cluster.plan().secret,
    ]);
    expect(removed.exitCode).toBe(0);
    const [refusal] = await launcher.until(new RegExp(`^${follower} .*removed.*(?=\\n)`, "m"));
    expect(refusal).toBeMessage("restart refused", follower, /(?<=: ).*removed.*/);
    const ended = await run(["rolling-restart", ...where()]);
    expect(ended).toMatchObject({ exitCode: 0, error: "" });
    const [first = "", second = "", ...lines] = ended.out.trim().split("\n");
    expect(first).toBeMessage("rolling restart: former member", follower);
    expect(second).toBeMessage("rolling restart: no majority", 2);
    expect(lines.at(-1)).toBeMessage("all restarted", 2, /\d+\.\d\d s/);
    await stop(launcher);

    const again = await cluster.launch();
    expect(again.text()).toMatch(new RegExp(`^ {2}${follower} +stopped +http`, "m"));

    // Members that others run count too: three can spare one.
    const { secret, members } = cluster.plan();
    const joining = members.map(({ peer }) => peer).join(",");
    const listens = [
      ...["--listen", `127.0.0.1:${cluster.port + 3}`],
      ...["--listen-peer", `127.0.0.1:${cluster.port + 3 + PEER_PORT_OFFSET}`],
    ];
    const n4 = start(
      [
        "serve",
        "--id",
        "n4",
        "--data",
        join(cluster.data, "n4"),
        "--join",
        joining,
        "--join-as",
        "voter",
        ...listens,
      ],
      { env: { RAFTALLY_SECRET: secret, RAFTALLY_ANONYMOUS_FROM: "loopback" } },
    );
    const voters = async (): Promise<string> =>
      (await run(["member", "list", "--url", cluster.urls.join(",")])).out;
    await until(async () => /^n4 +voter/m.test(await voters()), "n4 votes");
    const spared = await run(["rolling-restart", ...where()]);
    expect(/^n4 .*/m.exec(spared.out)?.[0]).toBeMessage("rolling restart: foreign node", "n4");
    expect(spared.out).not.toContain("has no majority");
    expect(spared.out).toMatch(/^All 2 nodes were restarted/m);
    n4.child.kill("SIGTERM");
    await n4.ended;
    await stop(again);
  }, 120_000);

  it("is refused if the local cluster was never started, was stopped, or was killed", async () => {
    const none = await run(["rolling-restart", ...where()]);
    expect(none).toMatchObject({ exitCode: 2, out: "" });
    expect(none.error).toBeMessage("rolling restart: no cluster", cluster.data);

    const refused = expect.toBeMessage("rolling restart: no launcher", cluster.data, cluster.data);
    await stop(await cluster.launch("--nodes", "1"));
    const stopped = await run(["rolling-restart", ...where()]);
    expect(stopped).toMatchObject({ exitCode: 2, error: refused });

    const launcher = await cluster.launch("--nodes", "1");
    launcher.child.kill("SIGKILL");
    await launcher.ended;
    expect(statSync(join(cluster.data, "control.json")).isFile()).toBe(true);
    const killed = await run(["rolling-restart", ...where()]);
    expect(killed).toMatchObject({ exitCode: 2, error: refused });
  }, 120_000);
});

describe("a rolling restart with an unresponsive node", () => {
  /** n1 leads, and n2 is silent for its first questions. */
  async function pair(silentFor: number, state: ChildState): Promise<readonly Restartable[]> {
    const made: Restartable[] = [];
    const members = (): readonly object[] =>
      made.map(({ member: { id, api } }) => ({ id, incarnation: id, peer: "127.0.0.1:1", api }));
    const status = (id: string, other: number): string =>
      JSON.stringify({
        configuration: { voters: ["n1", "n2"], outgoing: [], learners: [], members: members() },
        ...{ id, clusterId: "c", version: "1.0.0", role: id === "n1" ? "leader" : "follower", term: 1 },
        ...{
          commit: 5,
          applied: 5,
          revision: 1,
          counters: 1,
          uptimeMs: 1,
          leader: { id: "n1", url: made[0]?.member.api },
        },
        peers: [{ id: `n${other + 1}`, api: made[other]?.member.api, reachable: true }],
      });
    for (const [at, id] of ["n1", "n2"].entries()) {
      let asked = 0;
      const node = await fakeNode((one, response) => {
        asked++;
        if (id === "n2" && asked <= silentFor) return;
        json(200, one.path.startsWith("/readyz") ? "ok" : status(id, 1 - at))(one, response);
      });
      const restart = (): Promise<Restarted> =>
        Promise.resolve({ kind: "listening", stopMs: 1, startMs: 1, stop: { code: 0 } });
      made.push({
        member: { id, api: node.url },
        child: { state: id === "n2" ? state : "running", startMs: 100, restart },
      });
    }
    return made;
  }

  it("asks the node again and succeeds if its process still runs, but gives up at once if the process is gone", async () => {
    const said: string[] = [];
    const signal = new AbortController().signal;
    const restarted = await restartAll({
      nodes: await pair(1, "running"),
      print: (line) => said.push(line),
      signal,
    });
    expect([restarted, said.at(-1)]).toEqual([
      undefined,
      expect.toBeMessage("all restarted", 2, /\d+\.\d\d s/),
    ]);
    // This node would answer a second round of requests, so the refusal shows that there was only one.
    const refused = await restartAll({ nodes: await pair(1, "gone"), print: () => undefined, signal });
    expect(refused).toMatch(/^n2 does not answer \(no answer in [\d.]+ s\)\. No node is stopped/);
  });
});
