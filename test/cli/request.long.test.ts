import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import type { Ended } from "../../chaos/index.ts";
import { deadUrl, fakeNode, json, problem, silence } from "../client/fake-node.ts";
import { member } from "./member-samples.ts";
import { run } from "./processes.ts";
import { raftally } from "./terminal.ts";

const ROW = '{"key":"visits","value":9223372036854775807,"revision":3,"changed":true,"index":7,"term":2}';

function view(id: string, extra: Readonly<Record<string, unknown>>): string {
  const fields = { clusterId: "c", version: "1.0.0", role: "follower", term: 4, commit: 10, applied: 10 };
  const rest = { revision: 1, counters: 2, peers: [], uptimeMs: 61_000 };
  return JSON.stringify({ id, ...fields, ...rest, ...extra });
}

describe("raftally incr", () => {
  it("prints only the new value, exact to 64 bits", async () => {
    const node = await fakeNode(json(200, ROW));
    expect(await raftally(["incr", "visits", "--url", node.url])).toEqual({
      exitCode: 0,
      out: "9223372036854775807",
      error: "",
    });
    expect(node.asked[0]?.body).toBe("{}");
  });

  it("sends the amount, limits, deduplication ID and idempotency key, and prints JSON with --json", async () => {
    const node = await fakeNode(json(200, ROW));
    const line = "incr visits --by -3 --min 0 --max 9 --once m --idempotency-key k1 --json";
    const ran = await raftally(line.split(" "), { RAFTALLY_URL: node.url });
    expect(node.asked[0]?.body).toBe('{"by":-3,"min":0,"max":9,"once":"m"}');
    expect(node.asked[0]?.idempotencyKey).toBe('"k1"');
    expect(ran.out).toBe(
      '{"key":"visits","value":9223372036854775807,"revision":3,"changed":true,"index":7,"term":2,"replayed":false}',
    );
  });

  it("sends the token of --token or RAFTALLY_TOKEN, and refuses a malformed token", async () => {
    const node = await fakeNode(json(200, ROW));
    await raftally(["incr", "k", "--token", "t-1", "--url", node.url]);
    await raftally(["incr", "k", "--url", node.url], { RAFTALLY_TOKEN: "t-2" });
    expect(node.asked.map(({ headers }) => headers.authorization)).toEqual(["Bearer t-1", "Bearer t-2"]);
    const ran = await raftally(["incr", "k", "--url", node.url], { RAFTALLY_TOKEN: "t 2" });
    expect([ran.exitCode, ran.error]).toEqual([2, expect.stringContaining("RAFTALLY_TOKEN must be")]);
  });

  it("exits with 1 and prints the action, the reason and advice if the increment is refused", async () => {
    const node = await fakeNode(problem("LIMIT_REACHED", { detail: "12 is above 10" }));
    expect(await raftally(["incr", "visits", "--max", "10", "--url", node.url])).toEqual({
      exitCode: 1,
      out: "",
      error: expect.toBeMessage(
        "incr: limit reached",
        'add 1 to "visits"',
        "LIMIT_REACHED",
        "12 is above 10",
      ),
    });
  });

  it("exits with 3 and prints the idempotency key for a retry if the outcome is unknown", async () => {
    const node = await fakeNode(silence);
    const ran = await raftally(["incr", "visits", "--url", node.url, "--timeout", "400ms"]);
    expect(ran.exitCode).toBe(3);
    const key = node.asked[0]?.idempotencyKey?.replaceAll('"', "");
    expect(ran.error).toBeMessage("incr: outcome unknown", /(?<=why: ).*/, `--idempotency-key ${key}`);
  });

  it("shell-quotes the idempotency key in its retry advice", async () => {
    const node = await fakeNode(silence);
    const ran = await raftally([
      "incr",
      "k",
      "--idempotency-key",
      "it's $5",
      "--url",
      node.url,
      "--timeout",
      "300ms",
    ]);
    expect([ran.exitCode, ran.error]).toEqual([
      3,
      expect.stringContaining("--idempotency-key 'it'\\''s $5', which"),
    ]);
  });

  it("prints an error as JSON with --json", async () => {
    const node = await fakeNode(problem("LIMIT_REACHED", { detail: "12 is above 10" }));
    const ran = await raftally(["incr", "visits", "--json", "--url", node.url]);
    expect(ran.exitCode).toBe(1);
    expect(JSON.parse(ran.error)).toEqual({
      code: "LIMIT_REACHED",
      outcome: "not-applied",
      detail: "12 is above 10",
    });
  });

  it("exits with 1 and explains how to start a cluster if nothing listens at the URL", async () => {
    const ran = await raftally(["incr", "visits", "--url", await deadUrl(), "--timeout", "300ms"]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage("incr: unreachable", 'add 1 to "visits"', "UNREACHABLE");
  });
});

describe("raftally get", () => {
  it("sends --consistency in the query, and prints the value", async () => {
    const node = await fakeNode(json(200, ROW));
    const ran = await raftally(["get", "visits", "--consistency", "stale", "--url", node.url]);
    expect(ran.out).toBe("9223372036854775807");
    expect(node.asked[0]?.path).toBe("/v1/counters/visits?consistency=stale");
  });

  it("exits with 1 for a counter that does not exist", async () => {
    const node = await fakeNode(problem("COUNTER_NOT_FOUND"));
    const ran = await raftally(["get", "visits", "--url", node.url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage("get: no counter", '"visits"');
  });
});

describe("raftally list", () => {
  it("prints an aligned table, with control characters escaped", async () => {
    const page =
      '{"counters":[{"key":"a","value":5,"revision":1},{"key":"tab\\there","value":-1234,"revision":2}],' +
      '"index":3,"term":1}';
    const node = await fakeNode(json(200, page));
    const ran = await raftally(["list", "--url", node.url]);
    expect(ran.out).toBe("key           value\na                 5\ntab\\u{9}here  -1234");
  });

  it("prints a very long key in full without widening the key column", async () => {
    const long = "k".repeat(61);
    const keys = [`a${"b".repeat(59)}`, "c", long];
    const counters = keys.map((key) => ({ key, value: 5, revision: 1 }));
    const node = await fakeNode(json(200, JSON.stringify({ counters, index: 3, term: 1 })));
    const ran = await raftally(["list", "--url", node.url]);
    expect(ran.out.split("\n")).toEqual([
      `key${" ".repeat(57)}  value`,
      `${keys[0]}      5`,
      `c${" ".repeat(59)}      5`,
      `${long}      5`,
    ]);
  });

  it("stops at --limit without requesting another page", async () => {
    const page = '{"counters":[{"key":"a","value":5,"revision":1}],"next":"c","index":3,"term":1}';
    const node = await fakeNode(json(200, page));
    const ran = await raftally(["list", "--limit", "1", "--prefix", "a", "--json", "--url", node.url]);
    expect(ran.out).toBe('{"key":"a","value":5,"revision":1}');
    expect(node.asked.map(({ path }) => path)).toEqual([
      "/v1/counters?prefix=a&limit=1&consistency=linearizable",
    ]);
  });

  it("prints nothing on stdout, notes on stderr that there are no counters, and exits with 0 if the list is empty", async () => {
    const node = await fakeNode(json(200, '{"counters":[],"index":3,"term":1}'));
    expect(await raftally(["list", "--url", node.url])).toEqual({
      exitCode: 0,
      out: "",
      error: expect.toBeMessage("list: empty"),
    });
  });
});

describe("raftally status", () => {
  it("discovers the other nodes from one URL, and shows unreachable nodes as down", async () => {
    const down = await deadUrl();
    const urls: string[] = [];
    const peers = (): unknown[] => [
      { id: "n1", api: urls[0], reachable: true },
      { id: "n3", api: down, reachable: false },
    ];
    const leader = (): unknown => ({ id: "n1", url: urls[0] });
    const n1 = await fakeNode((asked, response) =>
      json(
        200,
        view("n1", {
          role: "leader",
          leader: leader(),
          peers: [{ id: "n2", api: urls[1], reachable: true }],
        }),
      )(asked, response),
    );
    const n2 = await fakeNode((asked, response) =>
      json(200, view("n2", { applied: 7, leader: leader(), peers: peers() }))(asked, response),
    );
    urls.push(n1.url, n2.url);
    const ran = await raftally(["status", "--url", n2.url]);
    expect(ran.exitCode).toBe(0);
    const lines = ran.out.split("\n").map((line) => line.split(/ {2,}/));
    expect(lines).toEqual([
      ["node", "role", "url", "term", "applied", "behind", "counters", "up"],
      ["n1", "leader", n1.url, "4", "10", "0", "2", "61s"],
      ["n2", "follower", n2.url, "4", "7", "3", "2", "61s"],
      ["?", "down: nothing listens there", down],
    ]);
  });

  it("shows learners, joining nodes and a membership change in progress", async () => {
    const learner = member("n2", { role: "learner", catchUp: { percent: 62, msLeft: 4_000 } });
    const members = [member("n1", { leads: true }), learner, member("n3", { role: "joining" })];
    const urls: string[] = [];
    const leader = (): unknown => ({ id: "n1", url: urls[0] });
    const n1 = await fakeNode((asked, response) => {
      const whole = { members, seenBy: "n1", leader: leader() };
      const isList = asked.path.startsWith("/v1/cluster/members");
      const text = isList ? JSON.stringify(whole) : view("n1", { role: "leader", leader: leader() });
      json(200, text)(asked, response);
    });
    urls.push(n1.url);
    const n2 = await fakeNode(json(200, view("n2", { role: "learner", leader: { id: "n1", url: n1.url } })));
    const n4 = await fakeNode(json(200, view("n4", { state: "joining", clusterId: "" })));
    const ran = await raftally(["status", "--url", `${n1.url},${n2.url},${n4.url}`]);
    const lines = ran.out.split("\n");
    expect(lines.slice(1, 4).map((line) => line.split(/ {2,}/).slice(0, 2))).toEqual([
      ["n1", "leader"],
      ["n2", "learner"],
      ["n4", "joining"],
    ]);
    expect(lines.slice(4)).toEqual([
      expect.toBeMessage("change in progress", "n3"),
      expect.toBeMessage("catching up", "n2", "62 %", "4 s"),
    ]);
  });

  it("exits with 1 and explains a membership change that is stuck without a leader", async () => {
    const members = [member("n1"), member("n2", { role: "joining", reachable: false })];
    const n1 = await fakeNode((asked, response) => {
      const isList = asked.path.startsWith("/v1/cluster/members");
      const whole = { members, seenBy: "n1", leader: null };
      json(200, isList ? JSON.stringify(whole) : view("n1", { role: "preCandidate", leader: null }))(
        asked,
        response,
      );
    });
    const ran = await raftally(["status", "--url", n1.url]);
    expect([ran.exitCode, ran.out]).toEqual([
      1,
      expect.stringContaining("in progress: n2 will vote.\nThere is no leader"),
    ]);
  });

  it("exits with 1 and an explanation if there is no leader", async () => {
    const node = await fakeNode(json(200, view("n1", {})));
    const ran = await raftally(["status", "--url", node.url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage("status: no leader");
  });

  it("prints an ALARM line on stderr if a node reports that another node's state has diverged", async () => {
    const node = await fakeNode(json(200, view("n1", { alarm: "n2 differs at index 1024" })));
    expect((await raftally(["status", "--url", node.url])).error).toContain("ALARM from n1: n2 differs");
  });

  it("exits with 1 if no node responds", async () => {
    const ran = await raftally(["status", "--url", await deadUrl(), "--timeout", "200ms"]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage("status: no answer");
  });

  it("shows a slow node that responds within --timeout, and shows a silent node as down once that timeout has passed", async () => {
    const busy = await fakeNode((asked, response) => {
      setTimeout(
        () => json(200, view("n3", { leader: { id: "n1", url: "http://n1" } }))(asked, response),
        1_300,
      );
    });
    const stopped = await fakeNode(silence);
    const peers = [busy, stopped].map(({ url }, at) => ({ id: `n${at + 3}`, api: url, reachable: true }));
    const n1 = await fakeNode(json(200, view("n1", { peers })));
    const ran = await raftally(["status", "--url", n1.url, "--timeout", "5s"]);
    const lines = ran.out.split("\n").map((line) => line.split(/ {2,}/).slice(0, 3));
    expect(lines.slice(1)).toEqual([
      ["n1", "follower", n1.url],
      ["n3", "follower", busy.url],
      // The time until n1 has named this node counts toward the timeout.
      ["?", expect.stringMatching(/^down: no answer in (?:4\.\d|5\.0) s$/), stopped.url],
    ]);
  });

  it("advises a longer --timeout, not starting a cluster, if a node accepts connections but never responds, as get, list, sum and top do", async () => {
    const { url } = await fakeNode(silence);
    const commands = [["status"], ["get", "k"], ["list"], ["member", "list"], ["sum"], ["top", "--once"]];
    const all = commands.map((words) => raftally([...words, "--url", url, "--timeout", "1900ms"]));
    for (const { error, exitCode } of await Promise.all(all)) {
      expect(exitCode).toBe(1);
      // Several attempts are one wait; the last pause is not worth another one.
      expect(error).toMatch(/: no answer in 1\.[789] s/);
      expect(error).toContain("a longer --timeout");
      expect(error).not.toContain("raftally cluster");
    }
  });

  it("and other reads, here get, fall back from a dead URL to another node of the local cluster that runs in the working directory", async () => {
    const folder = mkdtempSync(join(tmpdir(), "raftally-here-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const data = join(folder, "data");
    mkdirSync(data);
    const down = await deadUrl();
    const n2 = await fakeNode(json(200, ROW));
    const members = [down, n2.url].map((api, at) => ({ id: `n${at + 1}`, peer: `127.0.0.1:${at + 1}`, api }));
    const secret = "0123456789abcdef0123456789abcdef";
    writeFileSync(join(data, "cluster.json"), JSON.stringify({ format: 1, clusterId: "c", secret, members }));
    const asked = (...more: readonly string[]): Promise<Ended> =>
      run(["get", "k", "--url", down, "--timeout", "1s", ...more], { under: ["env", "-C", folder] });
    writeFileSync(join(data, "control.json"), JSON.stringify({ pid: process.pid }));
    expect(await asked()).toMatchObject({ error: "", out: "9223372036854775807\n" });
    // What this node has, no other one can tell.
    expect(await asked("--consistency", "stale")).toMatchObject({ exitCode: 1, out: "" });
    // Its launcher is gone: the ports may be those of another cluster.
    writeFileSync(join(data, "control.json"), JSON.stringify({ pid: 2 ** 22 + 1 }));
    expect(await asked()).toMatchObject({ exitCode: 1, out: "" });
  });
});

describe("raftally health", () => {
  it("requests /readyz, or /livez with --live", async () => {
    const node = await fakeNode(json(200, "ok"));
    expect((await raftally(["health", "--url", node.url])).exitCode).toBe(0);
    expect((await raftally(["health", "--live", "--url", node.url])).exitCode).toBe(0);
    expect(node.asked.map(({ path }) => path)).toEqual(["/readyz", "/livez"]);
  });

  it("exits with 1 and prints the node's reason if the node is not ready", async () => {
    const node = await fakeNode(json(503, "[-]leader failed: the node's reason"));
    const ran = await raftally(["health", "--url", node.url]);
    expect(ran).toEqual({ exitCode: 1, out: "", error: "[-]leader failed: the node's reason" });
  });

  it("exits with 1 if the node does not respond within --timeout, or nothing listens at the URL", async () => {
    const node = await fakeNode(silence);
    expect((await raftally(["health", "--url", node.url, "--timeout", "200ms"])).exitCode).toBe(1);
    expect((await raftally(["health", "--url", await deadUrl()])).exitCode).toBe(1);
  });
});
