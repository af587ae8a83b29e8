/** Requests with extreme values, through both ports, the codec and the state machine, into SQLite. */

import Sqlite from "better-sqlite3";
import { RedisConnection } from "../../../chaos/workload/redis-connection.ts";
import { createApi } from "../../../src/api/index.ts";
import type { Prng } from "../../../src/base/index.ts";
import { Authenticator, operatorToken } from "../../../src/node/access/index.ts";
import { OwnThrottling } from "../../../src/node/service/index.ts";
import { NO_CONFIGURATION } from "../../../src/raft/index.ts";
import { serveRedis } from "../../../src/redis/index.ts";
import { applyPayload, EMPTY_TOTALS, LIMITS, WorkingSet } from "../../../src/state-machine/index.ts";
import { RowWriter } from "../../../src/store/state/row-writer.ts";
import { createState, verifyRows } from "../../../src/store/state/sqlite-schema.ts";
import { StoredState } from "../../../src/store/state/stored-state.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { decodeValid } from "../../state-machine/generators/commands.ts";
import { accepted, demand, refused, type Subject, type Target, type Verdict } from "../target.ts";
import { drawLimiterStep, drawStep, type HttpRequest, type Step } from "./extreme-requests.ts";

const OPERATOR = operatorToken("the secret of the fuzzer");
const STEPS_MAX = 30;
/** The cluster's time moves on between steps, so that TTLs and holds run out, ms. */
const STEP_MS = 600_000;

export const extremeValues: Target = {
  name: "extreme-values",
  about:
    "extreme arguments of every route and Redis command: each entry in the log can be decoded and applied",
  inputs: 10_000,
  sample: 60,
  msMax: 5_000,
  async open(): Promise<Subject> {
    // The first script loads the Lua engine, whose 64 MiB would otherwise count as a leak.
    await runSteps([[["EVAL", "return 1", "0"]]]);
    return { draw, feed, close: async () => undefined };
  },
};

function drawSteps(prng: Prng): readonly Step[] {
  const drawOne = prng.chance(0.2) ? drawLimiterStep : drawStep;
  return Array.from({ length: prng.between(1, STEPS_MAX) }, () => drawOne(prng));
}

/** One step a line, so that the shrinker can remove steps. */
function draw(prng: Prng): Buffer {
  return Buffer.from(
    drawSteps(prng)
      .map((step) => `${JSON.stringify(step)}\n`)
      .join(""),
  );
}

async function feed(input: Buffer): Promise<Verdict> {
  let steps: Step[];
  try {
    steps = input
      .toString()
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
  } catch {
    return refused("the shrinker has cut a step");
  }
  const logged = await runSteps(steps);
  return logged.length > 0 ? accepted("entries") : refused("nothing reached the log");
}

/** Returns the steps that reached the log. @throws {Fault} */
export async function runSteps(steps: readonly Step[]): Promise<readonly Step[]> {
  const service = new MemoryService();
  const entries: Uint8Array[] = [];
  service.onEntry = (data) => entries.push(data);
  service.time = 1_800_000_000_000;
  await service.write({ operation: { kind: "openSession" } });
  const errors: unknown[] = [];
  const onError = (error: unknown): void => void errors.push(error);
  const access = new Authenticator(service, [OPERATOR]);
  const api = createApi(service, { access, badges: true, onError, onFatal: onError });
  const place = { host: "127.0.0.1", port: 0 };
  const redis = await serveRedis(service, {
    ...place,
    writeMs: 5_000,
    access,
    onError,
    rateLimit: { limit: undefined, throttling: new OwnThrottling(undefined) },
  });
  const connection = new RedisConnection(redis.port);
  const logged: Step[] = [];
  try {
    await connection.ask("AUTH", OPERATOR);
    for (const step of steps) {
      const before = entries.length;
      if ("path" in step) await sendHttp(api, step);
      else await sendRedis(connection, step);
      demand(errors.length === 0, `a request throws: ${errors[0]}`);
      if (entries.length > before) logged.push(step);
      service.time += STEP_MS;
    }
  } finally {
    connection.socket.destroy();
    await redis.close(0);
  }
  demand(applyToSqlite(entries) === service.digest, "SQLite reaches another state than the table in memory");
  return logged;
}

async function sendHttp(api: ReturnType<typeof createApi>, { path, ...request }: HttpRequest): Promise<void> {
  const headers = { ...request.headers, Authorization: `Bearer ${OPERATOR}` };
  const response = await api.request(path, { ...request, headers });
  const body = await response.text();
  demand(
    response.status !== 500 || body.includes('"code":"GATEWAY_MISCONFIGURED"'),
    `an internal error: ${body}`,
  );
}

async function sendRedis(connection: RedisConnection, commands: Exclude<Step, HttpRequest>): Promise<void> {
  connection.send(...commands);
  for (const [name] of commands) demand((await connection.reply()) !== "", `${name} closes the connection`);
}

/** Returns the digest. An invalid item is a fault here: a node of an earlier release would stop at it. */
function applyToSqlite(entries: readonly Uint8Array[]): number {
  const database = new Sqlite(":memory:");
  try {
    createState(database, "fuzz", NO_CONFIGURATION);
    const table = new WorkingSet(new StoredState(database, EMPTY_TOTALS), EMPTY_TOTALS, {
      bytesMax: 1_048_576,
      seed: 1,
    });
    for (const entry of entries) applyPayload(table, decodeValid(entry), LIMITS);
    new RowWriter(database).write(table.beginFlush());
    verifyRows(database, table.totals());
    return table.totals().digest;
  } finally {
    database.close();
  }
}
