/** `raftally cluster` from end to end: real processes, real ports, real files. */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { isAlive, LocalCluster, type Running } from "../../../chaos/index.ts";
import { until } from "../../support/until.ts";
import { run, start } from "../processes.ts";

let cluster: LocalCluster;
beforeEach(async () => {
  cluster = await LocalCluster.make();
});
afterEach(() => cluster.stop(), 120_000);

interface Row {
  readonly id: string;
  readonly role: string;
  readonly url: string;
  readonly pid: number;
}

interface Launched {
  readonly running: Running;
  readonly rows: readonly Row[];
}

/** Starts a cluster and waits for its table. */
async function launch(...flags: readonly string[]): Promise<Launched> {
  const running = await cluster.launch("--data", cluster.data, ...flags);
  const rows = [...running.text().matchAll(/^ {2}(n\d) +(\w+) +(http:\S+) +(\d+)$/gm)].map(
    ([, id = "", role = "", url = "", pid = ""]) => ({ id, role, url, pid: Number(pid) }),
  );
  return { running, rows };
}

/** As `curl -L -X POST` does. */
async function increment(url: string, key: string): Promise<number> {
  const response = await fetch(`${url}/v1/counters/${key}/increment`, { method: "POST", redirect: "follow" });
  expect(response.status).toBe(200);
  return ((await response.json()) as { value: number }).value;
}

/** The processes of nodes that a launcher has now. */
function nodesOf({ child }: Running): readonly { readonly id: string; readonly pid: number }[] {
  const children = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim().split(" ");
  return children.flatMap((pid) => {
    const words = readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
    return words.includes("serve") ? { id: words[words.indexOf("--id") + 1] ?? "", pid: Number(pid) } : [];
  });
}

describe("a local cluster", () => {
  it("keeps its counts through a leader kill, Ctrl-C and a restart, and leaves no process behind", async () => {
    const first = await launch();
    expect(first.rows.map(({ id, url }) => [id, url])).toEqual([
      ["n1", `http://127.0.0.1:${cluster.port}`],
      ["n2", `http://127.0.0.1:${cluster.port + 1}`],
      ["n3", `http://127.0.0.1:${cluster.port + 2}`],
    ]);
    const leader = first.rows.find(({ role }) => role === "leader");
    expect(first.rows.filter(({ role }) => role === "follower").length).toBe(2);
    for (const [at, { url }] of first.rows.entries()) expect(await increment(url, "visits")).toBe(at + 1);

    // The command line, with every node named: the death of one must not be seen.
    const urls = first.rows.map(({ url }) => url).join(",");
    process.kill(leader?.pid ?? 0, "SIGKILL");
    const counted = await run(["incr", "visits", "--url", urls, "--timeout", "30s"]);
    expect(counted).toMatchObject({ exitCode: 0, out: "4\n" });
    await first.running.until(new RegExp(`${leader?.id} died \\(SIGKILL\\); starting it again\\.`));
    await first.running.until(new RegExp(`${leader?.id} is back\\.`));
    expect(await run(["get", "visits", "--url", leader?.url ?? ""])).toMatchObject({
      exitCode: 0,
      out: "4\n",
    });
    expect((await run(["list", "--url", urls])).out).toBe("key     value\nvisits      4\n");
    expect(cluster.pids().length).toBe(4);

    first.running.child.kill("SIGINT");
    const ended = await first.running.ended;
    expect(ended).toMatchObject({ exitCode: 0, signal: undefined });
    expect(cluster.pids().filter(isAlive)).toEqual([]);

    const second = await launch();
    expect(await increment(second.rows[1]?.url ?? "", "visits")).toBe(5);
    second.running.child.kill("SIGTERM");
    expect((await second.running.ended).exitCode).toBe(0);
    expect(cluster.pids().filter(isAlive)).toEqual([]);
    // A dozen processes are started one after the other: on a busy machine each can take a second.
  }, 180_000);

  it("refuses a second start on the same directory while it is running", async () => {
    await launch("--nodes", "1");
    const second = await run(["cluster", "--data", cluster.data]);
    expect(second).toMatchObject({ exitCode: 2, out: "" });
    expect(second.error).toBeMessage("already running", cluster.data, `http://127.0.0.1:${cluster.port}`);
    expect(cluster.pids().every(isAlive)).toBe(true);
  });

  it("stops its nodes if their parent process, raftally cluster, is killed with SIGKILL", async () => {
    const { running } = await launch("--nodes", "1");
    running.child.kill("SIGKILL");
    await running.ended;
    await until(() => !cluster.pids().some(isAlive), "the node noticed that its launcher is gone");
    expect(readFileSync(join(cluster.data, "n1.log"), "utf8")).toMatch(
      /stopping .*why="the launcher is gone"/,
    );
  });

  it("exits with 2 if its only node is killed and then refuses to restart because its data has a newer format", async () => {
    const { running, rows } = await launch("--nodes", "1");
    const path = join(cluster.data, "n1", "identity.json");
    writeFileSync(path, readFileSync(path, "utf8").replace(/"format": *[0-9]+/, '"format":99'));
    process.kill(rows[0]?.pid ?? 0, "SIGKILL");
    const ended = await running.ended;
    expect(ended.exitCode).toBe(2);
    const [died, refusal] = ended.error.split("\n").filter((line) => line.startsWith("n1 "));
    expect(died).toBeMessage("node died", "n1", "SIGKILL");
    expect(refusal).toBeMessage("restart refused", "n1", /(?<=: ).*format 99.*/);
  });

  it("starts without a node whose data directory was deleted, and reports that node", async () => {
    const first = await launch();
    expect(await increment(first.rows[0]?.url ?? "", "visits")).toBe(1);
    first.running.child.kill("SIGTERM");
    await first.running.ended;
    rmSync(join(cluster.data, "n2"), { recursive: true });
    const second = await launch();
    expect(second.running.text()).toMatch(/^ {2}n2 +stopped /m);
    expect(/^n2 .*`.*/m.exec(second.running.text())?.[0]).toBeMessage(
      "start refused",
      "n2",
      /(?<=: )\S+ was wiped or replaced.*/,
    );
    expect(await increment(second.rows[0]?.url ?? "", "visits")).toBe(2);
    second.running.child.kill("SIGTERM");
    expect((await second.running.ended).exitCode).toBe(0);
  }, 180_000);

  it("that starts with a corrupt log on one node waits for the two slow healthy nodes, and then prints a command that replaces the corrupt node", async () => {
    const first = await launch("--chaos");
    expect(await increment(first.rows[0]?.url ?? "", "visits")).toBe(1);
    first.running.child.kill("SIGTERM");
    await first.running.ended;
    const log = join(cluster.data, "n2", "log", "00000000000000000001.wal");
    const bytes = readFileSync(log);
    bytes[120] = 255 - (bytes[120] ?? 0);
    writeFileSync(log, bytes);

    const running = start(["cluster", "--chaos", "--data", cluster.data]);
    await running.until(/^Starting 3 nodes in /m);
    await until(() => nodesOf(running).length === 3, "three processes");
    const slow = nodesOf(running).filter(({ id }) => id !== "n2");
    for (const { pid } of slow) process.kill(pid, "SIGSTOP");
    const [waiting] = await running.until(/^n2 .*: n1 is starting, n3 is starting\./m);
    expect(waiting).toBeMessage("waiting for a leader", "n2");
    for (const { pid } of slow) process.kill(pid, "SIGCONT");
    const [notice, advice = ""] = await running.until(/^n2 .*`raftally (local wipe n2 --data .*)`.*(?=\n)/m);
    expect(notice).toBeMessage("start refused", "n2", /(?<=: ).*` in another.*/);
    await running.until(/Stop: {2}Ctrl-C/);
    expect(await run(advice.split(" "))).toMatchObject({ exitCode: 0, error: "" });
    expect((await running.until(/^n4 .* n2\.$/m))[0]).toBeMessage("node replaced", "n4", "n2");
    expect(await increment(first.rows[1]?.url ?? "", "visits")).toBe(2);
    running.child.kill("SIGTERM");
    expect((await running.ended).exitCode).toBe(0);
  }, 180_000);

  it("of one node completes an interrupted bootstrap, but never bootstraps again after its data is lost", async () => {
    const made = await launch("--nodes", "1");
    made.running.child.kill("SIGTERM");
    await made.running.ended;
    const path = join(cluster.data, "cluster.json");
    const plan = JSON.parse(readFileSync(path, "utf8")) as object;
    rmSync(join(cluster.data, "n1"), { recursive: true });
    const lost = await run(["cluster", "--data", cluster.data]);
    expect(lost).toMatchObject({
      exitCode: 2,
      error: expect.toBeMessage("all data lost", join(cluster.data, "n1"), cluster.data),
    });

    writeFileSync(path, JSON.stringify({ ...plan, founding: true }));
    const { running, rows } = await launch();
    rmSync(join(cluster.data, "n1"), { recursive: true });
    process.kill(rows[0]?.pid ?? 0, "SIGKILL");
    const ended = await running.ended;
    expect(ended.exitCode).toBe(2);
    expect(ended.error.split("\n").findLast((line) => line.startsWith("n1 "))).toBeMessage(
      "restart refused",
      "n1",
      /(?<=: ).*holds no node.*/,
    );
  }, 180_000);

  it("kills a frozen node that does not stop after Ctrl-C", async () => {
    const { running, rows } = await launch("--nodes", "1");
    process.kill(rows[0]?.pid ?? 0, "SIGSTOP");
    running.child.kill("SIGINT");
    expect((await running.ended).exitCode).toBe(0);
    expect(cluster.pids().filter(isAlive)).toEqual([]);
  });

  describe("exits with 2 and a one-line error when it is started on a data directory", () => {
    /** One sentence about the node, exit code 2, no stack trace, and no process left. */
    async function refused(): Promise<string> {
      const ended = await run(["cluster", "--data", cluster.data]);
      expect(ended.error).not.toMatch(/^\s+at /m);
      expect(ended.exitCode).toBe(2);
      const lines = ended.error.trim().split("\n");
      const sentences = lines.filter((line) => !/^Starting \d nodes? in /.test(line));
      expect(sentences).toHaveLength(1);
      return sentences.join();
    }

    /** Makes a cluster, and stops it again. */
    async function made(nodes: number): Promise<void> {
      const { running } = await launch("--nodes", String(nodes));
      running.child.kill("SIGTERM");
      await running.ended;
    }

    /** Replaces a field of a node's identity. */
    function change(field: string, value: unknown): void {
      const path = join(cluster.data, "n1", "identity.json");
      const identity = JSON.parse(readFileSync(path, "utf8")) as Record<string, unknown>;
      writeFileSync(path, JSON.stringify({ ...identity, [field]: value }));
    }

    it("that belongs to another cluster, or has a newer format", async () => {
      await made(1);
      const plan = readFileSync(join(cluster.data, "cluster.json"), "utf8");
      const { clusterId } = JSON.parse(plan) as { clusterId: string };
      writeFileSync(join(cluster.data, "cluster.json"), plan.replace(clusterId, "another"));
      expect(await refused()).toMatch(new RegExp(`^raftally: n1: .*${clusterId}`));
      writeFileSync(join(cluster.data, "cluster.json"), plan);
      change("format", 99);
      expect(await refused()).toMatch(/^raftally: n1: .*newer version/);
    });

    it("in which the data of all nodes is missing", async () => {
      const members = [0, 1, 2].map((at) => ({
        id: `n${at + 1}`,
        peer: `127.0.0.1:${cluster.port + 100 + at}`,
        api: `http://127.0.0.1:${cluster.port + at}`,
      }));
      const plan = { format: 1, clusterId: "c", secret: "0123456789abcdef0123456789abcdef", members };
      mkdirSync(cluster.data, { recursive: true });
      writeFileSync(join(cluster.data, "cluster.json"), JSON.stringify(plan));
      expect(await refused()).toBeMessage(
        "all data of three nodes lost",
        members.map(({ id }) => join(cluster.data, id)).join(", "),
        cluster.data,
      );
    });

    it("in which one of two nodes has lost its data, and the recover command in that error succeeds", async () => {
      await made(2);
      rmSync(join(cluster.data, "n1"), { recursive: true });
      const sentence = await refused();
      expect(sentence).toBeMessage(
        "too few nodes left",
        /(?<=n1: ).*incarnation has changed\)/,
        "n2 of 2",
        join(cluster.data, "n2"),
      );
      const [, advice = ""] = /`raftally (recover --data [^`]*)`/.exec(sentence) ?? [];
      const recovered = await run([...advice.split(" "), "--yes-lose-data"]);
      expect(recovered).toMatchObject({
        exitCode: 0,
        out: expect.stringContaining("whose only member is n2"),
      });
    });
  });
});
