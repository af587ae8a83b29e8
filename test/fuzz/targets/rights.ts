/** Arbitrary access settings, tested with requests for two counters. */

import { type Api, createApi } from "../../../src/api/index.ts";
import { Authenticator, hashOfToken } from "../../../src/node/access/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { json, Pool } from "../pool.ts";
import { accepted, demand, refused, type Subject, type Target, type Verdict } from "../target.ts";

const TOKEN = "the-token";
/** Room for the rest of a setting is left. */
const LENGTH_MAX = 3_000;

/** Requests, each with the right and the beginning of keys that it needs. */
const REQUESTS = [
  ["POST", "/v1/counters/a:1/increment", "count", "a:1"],
  ["POST", "/v1/counters/b:1/increment", "count", "b:1"],
  ["DELETE", "/v1/counters/a:1", "write", "a:1"],
  ["GET", "/v1/counters/b:1", "read", "b:1"],
  ["GET", "/v1/sum?prefix=a:", "read", "a:"],
  ["GET", "/v1/counters", "read", ""],
] as const;

const SAMPLES = [
  { may: { count: ["a:"] }, anyone: {} },
  { may: { read: [""], write: ["b:", "a:1"] }, anyone: { count: ["a:"] }, ends: 4_000_000_000_000 },
  { may: {}, anyone: { read: ["a"], operate: [""] }, ends: 1 },
];

export const rights: Target = {
  name: "rights",
  about: "tokens and access as they are kept, and requests: nobody gets more than is written there",
  inputs: 20_000,
  sample: 400,
  msMax: 500,
  open: async (): Promise<Subject> => {
    const pool = new Pool(
      SAMPLES.map((sample) => Buffer.from(JSON.stringify(sample))),
      json,
    );
    return { draw: (prng) => pool.draw(prng), feed, close: async () => undefined };
  },
};

async function feed(input: Buffer): Promise<Verdict> {
  // JSON.stringify has a limit for depth, and JSON.parse has none.
  if (input.length > LENGTH_MAX) return refused("longer than a setting");
  const written = parsed(input);
  if (JSON.stringify(written).length > LENGTH_MAX) return refused("longer than a setting");
  const service = new MemoryService();
  await service.write({ operation: { kind: "add", key: "a:1", by: 1n } });
  await service.write({ operation: { kind: "add", key: "b:1", by: 1n } });
  const given = { hash: hashOfToken(TOKEN), may: written["may"], ends: written["ends"] };
  // As it is kept: 1e400 becomes null.
  const token = JSON.parse(JSON.stringify(given)) as Partial<typeof given>;
  await setting(service, "token:shop", token);
  await setting(service, "access", { may: written["anyone"] });
  const done: string[] = [];
  for (const [method, path, right, start] of REQUESTS) {
    const before = service.digest;
    // Each has its own authenticator, because an authenticator looks up unknown tokens at most every 100 ms.
    const api = createApi(service, { access: new Authenticator(service, []), onFatal: () => undefined });
    const status = await statusOf(api, method, path);
    const isRefused = status === 401 || status === 403;
    demand(isRefused || status === 200 || status === 404, `${method} ${path} is answered with ${status}`);
    demand(
      !isRefused || service.digest === before,
      `${method} ${path} is refused, and has changed something`,
    );
    const isExpired =
      token.ends !== undefined && !(typeof token.ends === "number" && token.ends > Date.now());
    const holders = isExpired ? [] : [written["may"], written["anyone"]];
    const may = holders.some((holder) => allows(holder, right, start));
    demand(
      isRefused === !may,
      `${method} ${path} is ${isRefused ? "refused" : "done"} against what is written`,
    );
    if (!isRefused) done.push(right);
  }
  return done.length === 0 ? refused("nothing is allowed") : accepted(`may ${[...new Set(done)].join(", ")}`);
}

function parsed(input: Buffer): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(input.toString("utf8"));
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

/** What is no list of texts gives no right. To write is more than to count. */
function allows(holder: unknown, right: string, start: string): boolean {
  const list = (holder as Record<string, unknown> | null | undefined)?.[right];
  const isList = Array.isArray(list) && list.every((prefix) => typeof prefix === "string");
  if (isList && list.some((prefix) => start.slice(0, prefix.length) === prefix)) return true;
  return right === "count" && allows(holder, "write", start);
}

/** As far as a setting has room for it. */
async function setting(service: MemoryService, name: string, value: object): Promise<void> {
  await service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
}

async function statusOf(api: Api, method: string, path: string): Promise<number> {
  return (await api.request(path, { method, headers: { Authorization: `Bearer ${TOKEN}` } })).status;
}
