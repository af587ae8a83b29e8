/** Stops each handler of the guides and examples after each of its calls, and delivers its message again. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { serve } from "@hono/node-server";
import { expect, it, onTestFinished, type TestContext } from "vitest";
import { OPERATOR } from "../../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../../client/memory-cluster.ts";
import { OLDEST_PYTHON, requires } from "../../support/capability.ts";
import { blocksOf, documents, ROOT } from "../docs/blocks.ts";
import { PACKAGE } from "./python.ts";
import { type Delivery, EXEMPT, HANDLERS, type Handler, SUBJECT } from "./redelivery-handlers.ts";

/** The longer delay outlasts the idempotency keys and the holds. */
const DELAYS_MS = [1_000, 20 * 60_000];
/** By then, the holds of every run have expired. */
const END = Date.parse("2030-03-10T18:00:00Z");

/** Runs deliveries in either language against the latest cluster. */
class Courier {
  readonly #context: TestContext;
  #cluster: MemoryCluster | undefined;
  #python: ((code: string) => Promise<unknown>) | undefined;

  constructor(context: TestContext) {
    this.#context = context;
  }

  /** Each run has a new client, as after a restart. Calls beyond `callsMax` do not reach the cluster. */
  async deliver(cluster: MemoryCluster, delivery: Delivery, callsMax = Infinity) {
    let calls = 0;
    this.#cluster = cluster;
    cluster.intercept = async (_, send) =>
      ++calls <= callsMax
        ? send()
        : Response.json({ code: "STOPPED", outcome: "not-applied" }, { status: 400 });
    const error =
      typeof delivery === "function"
        ? await delivery(cluster.connect({ token: OPERATOR })).then(() => null, String)
        : await (this.#python ?? (await this.#startPython()))(delivery.python);
    cluster.intercept = undefined;
    return { calls, error };
  }

  async #startPython(): Promise<(code: string) => Promise<unknown>> {
    requires(this.#context, "oldest-python");
    const forward = async (request: Request): Promise<Response | undefined> => {
      const { url, method, headers } = request;
      return this.#cluster?.fetch(url, { method, headers, body: (await request.text()) || null });
    };
    const server = serve({ fetch: forward, port: 0, hostname: "127.0.0.1", overrideGlobalObjects: false });
    onTestFinished(() => void server.close());
    await once(server, "listening");
    const env = {
      PYTHONPATH: `${join(PACKAGE, "src")}:${join(ROOT, "examples/fastapi")}`,
      RAFTALLY_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      RAFTALLY_TOKEN: OPERATOR,
    };
    const child = spawn(OLDEST_PYTHON, ["-B", join(import.meta.dirname, "redelivery.py")], { env });
    onTestFinished(() => void child.kill());
    let log = "";
    child.stderr.on("data", (text) => {
      log += text;
    });
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    this.#python = async (code) => {
      child.stdin.write(`${JSON.stringify([code, this.#cluster?.service.time])}\n`);
      const { done, value } = await lines.next();
      if (done) throw new Error(`Python has exited: ${log}`);
      return JSON.parse(value);
    };
    return this.#python;
  }
}

/** The stock, the usage, the plan and the credit. Rate limits count attempts, and have reset by then. */
async function readState({ client, service }: MemoryCluster) {
  service.time = END;
  await client.increment("tick");
  const { counters } = await client.query(["*"]);
  const { plan, anchor, next, limits } = await client.subjects.get(SUBJECT);
  return {
    counters: counters
      .filter(({ value }) => value !== 0n)
      .map(({ key, value, held }) => ({ key, value, held })),
    subject: { plan, anchor, next },
    limits: limits.map(({ policy, limit, used, remaining, grants }) => ({
      policy,
      limit,
      used,
      remaining,
      grants,
    })),
  };
}

interface Story {
  /** The number of calls after which the first run is stopped. */
  readonly stopAfter?: number;
  readonly reruns?: number;
  readonly delayMs?: number;
}

async function play(courier: Courier, handler: Handler, { stopAfter, reruns = 0, delayMs = 0 }: Story) {
  const cluster = memoryCluster();
  syncClock(cluster);
  const delivery = await handler.prepare(cluster);
  const first = await courier.deliver(cluster, delivery, stopAfter);
  const errors = stopAfter === undefined ? [first.error] : [];
  for (let run = 0; run < reruns; run++) {
    cluster.service.time += delayMs;
    errors.push((await courier.deliver(cluster, delivery)).error);
  }
  return {
    calls: first.calls,
    errors: errors.filter((error) => error !== null),
    state: await readState(cluster),
  };
}

it.for(Object.entries(HANDLERS))(
  "%s has the effect of one run if it is stopped after any call, and run again once or five times",
  { timeout: 120_000 },
  async ([, handler], context) => {
    const courier = new Courier(context);
    const single = await play(courier, handler, {});
    expect(single.errors).toEqual([]);
    expect(single.state).not.toEqual((await play(courier, handler, { stopAfter: 0 })).state);
    for (let stopAfter = 1; stopAfter <= single.calls; stopAfter++)
      for (const reruns of [1, 5]) {
        const requests = stopAfter === single.calls ? reruns + 1 : reruns;
        const { state } = handler.isRequest ? await play(courier, handler, { reruns: requests - 1 }) : single;
        for (const delayMs of DELAYS_MS) {
          const story = { stopAfter, reruns, delayMs };
          const played = await play(courier, handler, story);
          expect(played.errors, JSON.stringify(story)).toEqual([]);
          expect(played.state, JSON.stringify(story)).toEqual(state);
        }
      }
  },
);

it("every function of the guides that writes is a handler of this test, or is exempt", () => {
  const writes =
    /\b(?:client|shop|raftally)\.(?:increment|allocate|batch|hold_?[cC]art|reserve|limit|grants?\b|record|usage\.record|subjects\.update|update_subject)/;
  const names = documents()
    .flatMap((file) => blocksOf(file))
    .filter(({ language }) => language === "ts" || language === "python")
    .flatMap(({ text }) => [
      ...text.matchAll(/^(?:export )?(?:async )?(?:function|def) (\w+).*(?:\n(?:[ )].*)?$)*/gm),
    ])
    .filter(([source, name]) => writes.test(source) && !name?.startsWith("test_"))
    .map(([, name]) => name);
  const known = Object.keys({ ...HANDLERS, ...EXEMPT }).map((title) => /^\w+/.exec(title)?.[0]);
  expect(names).toContain("handleOrder");
  expect(names.filter((name) => !known.includes(name))).toEqual([]);
});

it("runJob runs a failed job again, even if its calls count in a second quota", async () => {
  const cluster = memoryCluster();
  const { client } = cluster;
  const delivery = await HANDLERS["runJob after a failed attempt"]?.prepare(cluster);
  await client.policies.delete("api");
  await client.policies.put("api", { max: 100, per: "day" });
  if (typeof delivery === "function") await delivery(client);
  expect(await client.policies.subject("words", SUBJECT)).toMatchObject({ used: 70n });
});
