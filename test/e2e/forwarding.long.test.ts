/** HTTP requests at a follower, in a cluster of real processes whose advertised API URLs lead nowhere. */

import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { freePorts, ProcessCluster } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { until } from "../support/until.ts";

const LONG = { timeout: 120_000 };
const SECRET = "the secret of a cluster in containers";
const OPERATOR = operatorToken(SECRET);

let cluster: ProcessCluster;

interface Status {
  readonly role: string;
  readonly leader?: { readonly id: string };
  readonly configuration: {
    readonly version?: number;
    readonly members: readonly { readonly api: string }[];
  };
}

/** Sends `request`, such as "POST /v1/sessions", with the operator's token. Redirects are not followed. */
function send(id: string, request: string, body?: unknown, headers: object = {}): Promise<Response> {
  const [method = "", path = ""] = request.split(" ");
  return fetch(cluster.node(id).url + path, {
    method,
    redirect: "manual",
    headers: { Authorization: `Bearer ${OPERATOR}`, "Content-Type": "application/json", ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
}

async function json<T>(response: Promise<Response>): Promise<T> {
  return (await (await response).json()) as T;
}

async function findRoles(): Promise<{ leader: string; follower: string; third: string }> {
  const ids = cluster.nodes.map(({ id }) => id);
  let leader: string | undefined;
  await until(async () => {
    const statuses = await Promise.all(ids.map((id) => json<Status>(send(id, "GET /v1/cluster"))));
    leader = statuses[0]?.leader?.id;
    return leader !== undefined && statuses.every((status) => status.leader?.id === leader);
  }, "all nodes know the leader");
  const [follower = "", third = ""] = ids.filter((id) => id !== leader);
  return { leader: leader ?? "", follower, third };
}

beforeAll(async () => {
  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  cluster = await ProcessCluster.start({
    launch: (id) => ({
      env: { RAFTALLY_SECRET: SECRET },
      flags: ["--advertise", urls[Number(id.slice(1)) - 1] ?? ""],
    }),
  });
  for (const { id } of cluster.nodes) {
    await until(async () => {
      const { version, members } = (await json<Status>(send(id, "GET /v1/cluster"))).configuration;
      return version === NEWEST_VERSION && members.every(({ api }) => urls.includes(api));
    }, `${id} knows the advertised URLs`);
  }
}, LONG.timeout);

afterAll(() => cluster?.stop());

/** Requests that succeed or fail in many ways. `KEY` stands for a name that differs between the nodes. */
const REQUESTS: readonly (readonly [request: string, body?: unknown, headers?: object])[] = [
  ["POST /v1/counters/KEY/increment"],
  ["POST /v1/counters/KEY/increment", { by: 2 }, { Accept: "text/plain" }],
  ["POST /v1/counters/KEY/increment", { by: 2 }, { "Idempotency-Key": '"KEY"' }],
  ["POST /v1/counters/KEY/increment", { by: 2 }, { "Idempotency-Key": '"KEY"' }],
  ["POST /v1/counters/KEY/increment", { by: 3 }, { "Idempotency-Key": '"KEY"' }],
  ["POST /v1/counters/KEY/increment", { by: 10, max: 6 }],
  ["POST /v1/counters/KEY/increment", {}, { "Raftally-Session": "id=99999, seq=1, first=1" }],
  ["PUT /v1/counters/KEY", { value: 1 }, { "If-None-Match": "*" }],
  ["POST /v1/batch", { operations: [{ key: "KEY" }, { key: "KEY", by: 5, max: 1 }] }],
  ["POST /v1/batch", { operations: Array.from({ length: 1_000 }, (_, n) => ({ key: `KEY:${n}` })) }],
  ["POST /increment", { key: "KEY", value: 1 }],
  ["DELETE /v1/counters/KEY"],
  ["POST /v1/sessions"],
  ["POST /v1/tokens", { name: "KEY", may: { read: [""] } }],
  ["POST /v1/tokens", { name: "KEY", may: { read: [""] } }],
  ["DELETE /v1/tokens/KEY"],
  ["PUT /v1/access", { anyone: "everything" }],
  ["DELETE /v1/cluster/members/n3?dryRun=true"],
  ["DELETE /v1/cluster/members/n9"],
  ["PATCH /v1/cluster/members/n9", { peer: "127.0.0.1:1" }],
  ["POST /v1/cluster/transfer", { to: "n9" }],
  ["GET /v1/cluster/members?from=leader"],
];

/** Returns a response without the values that differ between any two requests. */
async function normalize(response: Response, key: string): Promise<object> {
  const mask = (text: string): string =>
    text
      .replaceAll(key, "KEY")
      .replaceAll(/"(index|term|revision|session|match|token)":[^,}]+/g, "$1")
      .replaceAll(/revision \d+|^"\d+"$/g, "revision");
  const headers = [...response.headers]
    .filter(([name]) => !["date", "content-length", "raftally-forwarded-by"].includes(name))
    .map(([name, value]) => `${name}: ${mask(value)}`);
  return { status: response.status, headers, body: mask(await response.text()) };
}

it(
  "a follower that forwards a request returns the same status, headers and body as the leader",
  LONG,
  async () => {
    const { leader, follower } = await findRoles();
    const statuses = new Set<number>();
    for (const template of REQUESTS) {
      const responses = [];
      for (const id of [leader, follower]) {
        const key = `key-of-${id}`;
        const [request, body, headers]: typeof template = JSON.parse(
          JSON.stringify(template).replaceAll("KEY", key),
        );
        const response = await send(id, request, body, { ...headers, "X-Request-Id": "same" });
        expect(response.headers.get("raftally-forwarded-by"), request).toBe(id === follower ? id : null);
        statuses.add(response.status);
        responses.push(await normalize(response, key));
      }
      expect(responses[1], template[0]).toEqual(responses[0]);
    }
    expect([...statuses]).toEqual(expect.arrayContaining([200, 201, 404, 409, 412, 422]));
  },
);

it("a follower that forwards a token change enforces it before responding, and logs it", LONG, async () => {
  const { leader, follower } = await findRoles();
  expect((await send(follower, "PUT /v1/access", { anyone: {} })).status).toBe(200);
  const increment = async (headers: object): Promise<number> =>
    (await send(follower, "POST /v1/counters/shop/increment", {}, headers)).status;
  expect(await increment({ Authorization: "", Prefer: "forward" })).toBe(401);
  for (let round = 0; round < 5; round++) {
    const created = send(follower, "POST /v1/tokens", { name: "shop", may: { count: ["shop"] } });
    const headers = { Authorization: `Bearer ${(await json<{ token: string }>(created)).token}` };
    expect(await increment(headers)).toBe(200);
    expect((await send(follower, "DELETE /v1/tokens/shop")).status).toBe(200);
    expect(await increment(headers)).toBe(401);
  }
  const logged = (id: string): number =>
    readFileSync(cluster.log(id), "utf8").split("DELETE /v1/tokens/shop").length - 1;
  await until(() => logged(follower) === 5, "the follower has logged each revocation");
  expect(logged(leader)).toBe(0);
});

it("adds and removes a member, and transfers leadership, through a follower", LONG, async () => {
  const { follower, third } = await findRoles();
  const n4 = { id: "n4", incarnation: "4".repeat(32), peer: "127.0.0.1:1", api: "http://127.0.0.1:1" };
  expect(await json(send(follower, "POST /v1/cluster/members", n4))).toMatchObject({
    configuration: { learners: ["n4"] },
  });
  expect(await json(send(follower, "PATCH /v1/cluster/members/n4", { peer: "127.0.0.1:2" }))).toMatchObject({
    configuration: { members: expect.arrayContaining([{ ...n4, peer: "127.0.0.1:2" }]) },
  });
  expect(await json(send(follower, "DELETE /v1/cluster/members/n4"))).toMatchObject({
    configuration: { learners: [] },
  });
  expect(await json(send(follower, "POST /v1/cluster/transfer", { to: third }))).toMatchObject({
    leader: { id: third },
  });
});

it(
  "a follower forwards each write exactly once through a leader kill, without idempotency keys",
  LONG,
  async () => {
    const { leader, follower } = await findRoles();
    const values: number[] = [];
    let target = Number.POSITIVE_INFINITY;
    const write = async (): Promise<void> => {
      while (values.length < target) {
        const response = await send(follower, "POST /v1/counters/once/increment");
        const body = (await response.json()) as { value: number; code?: string };
        // A slow election may outlast the wait for a leader. NO_LEADER promises that nothing has changed.
        if (body.code === "NO_LEADER") continue;
        expect(body).toMatchObject({ key: "once" });
        values.push(body.value);
      }
    };
    const kill = async (): Promise<void> => {
      await until(() => values.length >= 100, "writes are flowing");
      await cluster.kill(leader);
      target = values.length + 100;
    };
    await Promise.all([kill(), ...Array.from({ length: 16 }, write)]);
    expect(values.toSorted((a, b) => a - b)).toEqual(values.map((_, at) => at + 1));
    expect(await json(send(follower, "GET /v1/counters/once"))).toMatchObject({ value: values.length });
    expect(cluster.crashes).toEqual([]);
  },
);
