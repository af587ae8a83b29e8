/** With a recent Python, the FastAPI example bills calls on three nodes that require tokens, while the leader is killed. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { afterAll, beforeEach, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../../chaos/index.ts";
import { reservePort } from "../../../src/cli/shared/index.ts";
import { operatorToken } from "../../../src/node/access/index.ts";
import { RECENT_PYTHON, requires } from "../../support/capability.ts";
import { Installation } from "./python.ts";

const SECRET = "the secret of the FastAPI test";
const CALLERS = 6;
const CALLS = 90;

const python = new Installation();
let installed: Promise<void> | undefined;

beforeEach(async (context) => {
  requires(context, "recent-python");
  installed ??= python.install(RECENT_PYTHON);
  await installed;
});
afterAll(() => python.remove());

/** Relays to the leader until it has billed a third of the calls. Then it kills the leader, whose last responses are lost. */
async function startFatalProxy(cluster: ProcessCluster, leader: string): Promise<string> {
  let billed = 0;
  const proxy = createServer((caller) => {
    const node = connect(Number(new URL(cluster.node(leader).url).port), "127.0.0.1");
    caller.on("error", () => node.destroy()).pipe(node);
    for (const event of ["error", "close"]) node.on(event, () => caller.destroy());
    node.on("data", (data) => {
      if (data.includes('"counted"') && ++billed === CALLS / 3) void cluster.kill(leader);
      if (billed < CALLS / 3) caller.write(data);
    });
  });
  onTestFinished(() => void proxy.close());
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

async function startApi(urls: readonly string[], token: string): Promise<string> {
  const port = await reservePort();
  const args = `-m uvicorn app:app --log-level warning --port ${port}`.split(" ");
  const env = { RAFTALLY_URL: urls.join(), RAFTALLY_TOKEN: token };
  const api = spawn(python.python, args, { cwd: python.example, env, stdio: ["ignore", 2, 2] });
  onTestFinished(() => void api.kill("SIGKILL"));
  const url = `http://127.0.0.1:${port}/summaries`;
  await expect.poll(async () => (await fetch(url)).status).toBe(405);
  return url;
}

it("the Python package and the FastAPI example pass their tests on a recent Python", async () => {
  for (const folder of [python.tests, python.example])
    expect(await python.run(folder, ["-m", "pytest", "-q", "--tb=short"])).toMatch(/^\d+ passed/m);
});

it("the manual's streamed response settles its reservation on a recent FastAPI", async () => {
  expect(await python.testStreamRecipe()).toMatch(/^\d+ passed/m);
});

it("the FastAPI example bills every call once although the leader is killed", async () => {
  const cluster = await ProcessCluster.start({ flags: ["--secret", SECRET, "--election-timeout", "2s"] });
  onTestFinished(() => cluster.stop());
  const operator = cluster.client(0, { token: operatorToken(SECRET), timeoutMs: 120_000 });
  await operator.policies.put("words", { max: 10_000, per: "month" });
  await operator.policies.put("api", { max: CALLS, window: "1h" });
  await operator.policies.put("jobs", { max: CALLERS, algorithm: "concurrent" });
  const { token } = await operator.createToken("api", { count: ["api:", "jobs:", "words:"] });
  const leader = await cluster.leader();
  await operator.setAccess({});
  const followers = cluster.nodes.filter(({ id }) => id !== leader).map(({ url }) => url);
  const proxy = await startFatalProxy(cluster, leader);
  // One of these two processes reaches the next leader through a follower.
  const apis = await Promise.all(
    [followers, followers.toReversed()].map((urls) => startApi([proxy, ...urls], token)),
  );

  const sold = new Map<string, bigint>();
  const buy = async (caller: number): Promise<void> => {
    for (let words = 1; words <= CALLS / CALLERS; words++) {
      const body = JSON.stringify({ text: "word ".repeat(words), max_words: 50 });
      const headers = { "content-type": "application/json", customer: "acme" };
      const response = await fetch(apis[caller % 2] ?? "", { method: "POST", headers, body });
      expect(response.status).toBe(200);
      sold.set(((await response.json()) as { id: string }).id, BigInt(words));
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, (_, caller) => buy(caller)));

  expect([cluster.isRunning(leader), sold.size]).toEqual([false, CALLS]);
  const billed = new Map<string, bigint>();
  for (const { key } of (await operator.list({ prefix: "words:" })).counters)
    for (const { event, by } of (await operator.events(key, { limit: 1_000 }))?.events ?? [])
      billed.set(event, by);
  expect(billed).toEqual(sold);
  const { sum, held } = await operator.sum({ prefix: "words:" });
  expect([sum, held]).toEqual([[...sold.values()].reduce((a, b) => a + b), undefined]);
});
