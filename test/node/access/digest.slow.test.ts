/** Two state digests reveal the value of a counter that changed between them, so only full readers may see one. */

import { describe, expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../../src/api/index.ts";
import type { NodePicture } from "../../../src/client/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { index } from "../../../src/raft/index.ts";
import type { PackedApplied } from "../../../src/store/index.ts";
import { EventReader } from "../../api/kits/event-reader.ts";
import { type Bench, type Headers, makeBench, OPERATOR } from "../../api/kits/kit.ts";
import { OPERATIONS } from "../../api/kits/operations-list.ts";
import { requestOf } from "../../api/kits/requests.ts";

const EARLIER = { index: index(1_024), digest: 987_654_321_987 };
const TOKENS = { tenant: { read: ["a:"], write: ["a:"] }, writer: { write: [""] }, reader: { read: [""] } };

const bearer = (token: string): Headers => ({ Authorization: `Bearer ${token}` });

async function start(access: "open" | "required"): Promise<Bench> {
  const bench = makeBench();
  const { service } = bench;
  onTestFinished(() => service.telemetry.close());
  const set = (name: string, value: object): Promise<unknown> =>
    service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  if (access === "required") await set("access", { may: {} });
  for (const [name, may] of Object.entries(TOKENS))
    await set(`token:${name}`, { hash: hashOfToken(name), may });
  await service.write({ operation: { kind: "add", key: "b:revenue", by: 4_711n } });
  service.telemetry.applied({ digests: [EARLIER], background: {} } as unknown as PackedApplied, 1);
  return bench;
}

async function follow(bench: Bench, headers: Headers): Promise<EventReader> {
  const server = await serveApi(bench.api, { host: "127.0.0.1", port: 0 });
  const reader = await EventReader.open(
    `http://127.0.0.1:${server.port}/v1/cluster/events?pictures=50`,
    headers,
  );
  onTestFinished(() => {
    reader.close();
    return server.close(0);
  });
  return reader;
}

function latestPicture({ events }: EventReader): NodePicture | undefined {
  const data = events.findLast(({ event }) => event === "picture")?.data;
  return data === undefined ? undefined : (JSON.parse(data) as NodePicture);
}

/** The GET routes, except streams and those for operators, whose response contains the current digest. */
async function routesWithDigest(bench: Bench, own: Headers): Promise<readonly string[]> {
  const found: string[] = [];
  for (const operation of OPERATIONS) {
    if (operation.method !== "GET" || /\/(?:watch|events|backup|control)$/.test(operation.path)) continue;
    const sent = requestOf(operation);
    const { Authorization: _, ...headers } = sent.headers;
    const response = await bench.api.request(sent.path, { headers: { ...headers, ...own } });
    const text = JSON.stringify([...response.headers]) + (await response.text());
    if (text.includes(String(bench.service.digest))) found.push(operation.path);
  }
  return found;
}

describe("the state digest", () => {
  it.each(["tenant", "writer"])(
    'is hidden from the token "%s", which may not read all keys',
    async (token) => {
      const bench = await start("required");
      expect(await routesWithDigest(bench, bearer(token))).toEqual([]);
      const reader = await follow(bench, bearer(token));
      const { status, digests } = await reader.until(latestPicture);
      expect([status.id, status.digest, digests, reader.violations]).toEqual(["n1", undefined, [], []]);
    },
  );

  it.each([
    ["a reader of all keys", "required", bearer("reader")],
    ["the operator", "required", bearer(OPERATOR)],
    ["everybody while access is open", "open", {}],
  ] as const)("is shown to %s", async (_, access, headers) => {
    const bench = await start(access);
    expect(await routesWithDigest(bench, headers)).toEqual(["/v1/cluster"]);
    const { status, digests } = await (await follow(bench, headers)).until(latestPicture);
    expect([status.digest, digests]).toEqual([bench.service.digest, [EARLIER]]);
  });

  it("is hidden until a starting node can verify the token, and then appears in the same stream", async () => {
    const bench = await start("required");
    bench.service.refuseReads = { kind: "failed", code: "NO_LEADER", detail: "starting", retryAfterMs: 1 };
    expect(await routesWithDigest(bench, {})).toEqual([]);
    const reader = await follow(bench, bearer("reader"));
    expect((await reader.until(latestPicture)).status.digest).toBeUndefined();
    bench.service.refuseReads = undefined;
    expect(await reader.until(() => latestPicture(reader)?.status.digest)).toBe(bench.service.digest);
  });
});
