/** The workload checks client sessions too. It runs against one service that deduplicates retries, and two that do not. */

import type { ServerResponse } from "node:http";
import { expect, it } from "vitest";
import type { Target } from "../../chaos/cluster/target.ts";
import { Load } from "../../chaos/workload/load.ts";
import { type ClientOptions, RaftallyClient } from "../../src/client/index.ts";
import { type Asked, fakeNode } from "../client/fake-node.ts";
import { IS_QUICK } from "../support/cases.ts";
import { until } from "../support/until.ts";

/** The number of increments before the totals are checked. */
const ENOUGH = IS_QUICK ? 80 : 400;

/** What the service does with a write that it has seen before. */
type Memory = "remembers" | "forgets" | "forgets sessions";

/** A fake node that counts and never fails. */
class Service {
  readonly #memory: Memory;
  readonly #values = new Map<string, bigint>();
  readonly #answers = new Map<string, string>();
  #sessions = 0;
  #index = 0;

  constructor(memory: Memory) {
    this.#memory = memory;
  }

  answer(asked: Asked, response: ServerResponse): void {
    const log = (status: number, text: string, replayed = false): void => {
      const headers = { "content-type": "application/json", "idempotency-replayed": String(replayed) };
      response.writeHead(status, headers).end(text);
    };
    const at = `"index":${++this.#index},"term":1`;
    if (asked.path === "/v1/sessions") return log(201, `{"session":${++this.#sessions},${at}}`);
    const key = /^\/v1\/counters\/([^/?]+)/.exec(asked.path)?.[1] ?? "";
    const now = this.#values.get(key) ?? 0n;
    if (asked.method === "GET") return log(200, `{"key":"${key}","value":${now},"revision":1,${at}}`);
    const session = String(asked.headers["raftally-session"] ?? "").replace(/, first=\d+$/, "");
    const name = session === "" ? String(asked.idempotencyKey) : session;
    const known = this.#answers.get(name);
    const isKept = this.#memory === "remembers" || (this.#memory === "forgets sessions" && session === "");
    if (known !== undefined && isKept) return log(200, known, true);
    this.#values.set(key, now + 1n);
    const text = `{"key":"${key}","value":${now + 1n},"revision":${this.#index},"changed":true,${at}}`;
    this.#answers.set(name, text);
    return log(200, text);
  }
}

async function runLoad(
  memory: Memory,
): Promise<{ violations: readonly string[]; inSessions: number; replayed: number }> {
  const service = new Service(memory);
  const node = await fakeNode((asked, response) => service.answer(asked, response));
  const client = (options: Partial<ClientOptions> = {}): RaftallyClient =>
    new RaftallyClient({ urls: [node.url], discoverMs: 0, backoffMsMin: 1, backoffMsMax: 2, ...options });
  const target: Target = {
    nodes: [{ id: "n1", url: node.url, peer: "" }],
    client: (_first, options) => client(options),
    clientOf: (_id, options) => client(options),
  };
  // One answer of five is lost, so that writes are sent again all the time.
  const load = new Load(target, { readers: "any", responseLoss: 0.2, sessionsEvery: 3 });
  load.start(6);
  await until(() => load.acknowledged > ENOUGH, `${ENOUGH} increments are acknowledged`);
  const { problems, inSessions, replayedInSessions } = await load.stop();
  return { violations: [...problems, ...(await load.verify())], inSessions, replayed: replayedInSessions };
}

it("the chaos workload, which retries after lost responses, reports no error if a fake node deduplicates every retry", async () => {
  const { violations, inSessions, replayed } = await runLoad("remembers");
  expect(violations).toEqual([]);
  expect(inSessions).toBeGreaterThan(ENOUGH / 8);
  expect(replayed).toBeGreaterThan(ENOUGH / 80);
});

it("the chaos workload detects double counts if a fake node deduplicates retries by idempotency key, but not by session and sequence number", async () => {
  const { violations } = await runLoad("forgets sessions");
  expect(violations.join("\n")).toMatch(/after \d+ increments|more than was ever sent/);
});

it("the chaos workload detects double counts if a fake node deduplicates no retries at all", async () => {
  const { violations } = await runLoad("forgets");
  expect(violations.join("\n")).toMatch(/after \d+ increments|more than was ever sent/);
});
