/** The HTTP API and the Redis port of a front end that has missed a change of the access rules. */

import { describe, expect, it, onTestFinished } from "vitest";
import { RedisConnection } from "../../../chaos/index.ts";
import { createApi, serveApi } from "../../../src/api/index.ts";
import { Authenticator, hashOfToken, operatorToken } from "../../../src/node/access/index.ts";
import { ACCESS_CHANGED, ACCESS_UNAPPLIED, noLeader } from "../../../src/node/decide/refusals.ts";
import type { AccessVersion, Consistency, ReadResult } from "../../../src/node/service/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import type { Query } from "../../../src/store/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { serveMemory } from "../../redis/service.ts";

const OPERATOR = operatorToken("a secret of the cluster");
const ALL = { read: [""], write: [""], operate: [""] };

/** Refuses outdated requests as the reducer does. Its stale reads and its status never show a change of the rules. */
class OutdatedNode extends MemoryService {
  isCutOff = false;
  isBehindOwnLog = false;
  #changedAt = 0;
  #staleSettings: ReadResult | undefined;

  async set(name: string, value: object | undefined): Promise<void> {
    await this.write({ operation: { kind: "setting", name, value: value && JSON.stringify(value) } });
  }

  async changeUnnoticed(name: string, value: object | undefined): Promise<void> {
    this.#staleSettings ??= await this.read({ kind: "settings" }, "stale");
    this.about = { settingsChanged: this.status().settingsChanged };
    await this.set(name, value);
    this.#changedAt = this.index;
  }

  #isOutdated(version: AccessVersion): boolean {
    return version !== undefined && version < this.#changedAt;
  }

  override async write(command: Command, version?: AccessVersion) {
    return this.#isOutdated(version) ? ACCESS_CHANGED : super.write(command);
  }

  override forward(command: Command, version?: AccessVersion) {
    return this.write(command, version);
  }

  override async writeNow(commands: readonly Command[], version?: AccessVersion) {
    return this.#isOutdated(version) ? ACCESS_CHANGED : super.writeNow(commands);
  }

  override async read(query: Query, consistency: Consistency, minIndex?: number, version?: AccessVersion) {
    if (consistency === "stale" && this.isBehindOwnLog) return ACCESS_UNAPPLIED;
    if (consistency === "linearizable" && this.isCutOff) return noLeader(0);
    if (consistency === "linearizable" && this.#isOutdated(version)) return ACCESS_CHANGED;
    const stale = consistency === "stale" && query.kind === "settings" ? this.#staleSettings : undefined;
    return stale ?? super.read(query, consistency, minIndex);
  }
}

async function startNode(anyone: object | undefined): Promise<OutdatedNode> {
  const node = new OutdatedNode();
  if (anyone !== undefined) await node.set("access", { may: anyone });
  for (const name of ["revoked", "kept"])
    await node.set(`token:${name}`, { hash: hashOfToken(name), may: ALL });
  return node;
}

function serveHttp(node: OutdatedNode, operators: readonly string[] = [OPERATOR]) {
  const access = new Authenticator(node, operators);
  const api = createApi(node, { access, badges: true, onFatal: () => undefined });
  return async (token: string | undefined, request: string, body?: object, headers: object = {}) => {
    const [method = "", path = ""] = request.split(" ");
    const authorization = token === undefined ? {} : { Authorization: `Bearer ${token}` };
    const all = { "Content-Type": "application/json", ...authorization, ...headers };
    return await api.request(path, {
      method,
      headers: all,
      body: body === undefined ? null : JSON.stringify(body),
    });
  };
}

const REQUESTS: readonly (readonly [request: string, body?: object | undefined, headers?: object])[] = [
  ["POST /v1/counters/a/increment"],
  ["POST /v1/counters/a/increment", undefined, { Prefer: "redirect" }],
  ["PUT /v1/counters/a", { value: 1 }],
  ["POST /v1/sessions"],
  ["GET /v1/counters/a"],
  ["GET /v1/counters"],
  ["GET /v1/sum"],
  ["GET /v1/watch"],
  ["GET /v1/watch?after=0"],
  ["HEAD /hit/a.svg"],
  ["GET /v1/backup"],
  ["POST /v1/cluster/transfer"],
  ["DELETE /v1/cluster/members/n2"],
];

const TOKEN_REQUESTS: typeof REQUESTS = [
  ["GET /v1/tokens"],
  ["POST /v1/tokens", { name: "successor", may: { read: [""] } }],
  ["DELETE /v1/tokens/kept"],
];

const labelled = (requests: typeof REQUESTS) =>
  requests.map(
    (row) => [row[2] ? `${row[0]} with the headers ${JSON.stringify(row[2])}` : row[0], row] as const,
  );

describe("over HTTP, at a node that has missed a change of the access rules", () => {
  it.for(labelled([...REQUESTS, ...TOKEN_REQUESTS]))(
    "a revoked token is refused for %s",
    async ([, [request, body, headers]]) => {
      const node = await startNode({});
      await node.changeUnnoticed("token:revoked", undefined);
      const { index } = node;
      expect((await serveHttp(node)("revoked", request, body, headers)).status).toBe(401);
      expect([node.index, node.changes, node.transfers]).toEqual([index, [], []]);
    },
  );

  it.for(labelled(REQUESTS))(
    "an anonymous client is refused once tokens are required, for %s",
    async ([, [request, body, headers]]) => {
      const node = await startNode(undefined);
      await node.changeUnnoticed("access", { may: {} });
      const { index } = node;
      expect((await serveHttp(node)(undefined, request, body, headers)).status).toBe(401);
      expect([node.index, node.changes, node.transfers]).toEqual([index, [], []]);
    },
  );

  it("a watch that resumes at a cut-off node gets no event, and ends when the node learns of the revocation", async () => {
    const node = await startNode({});
    const send = serveHttp(node);
    await send("revoked", "POST /v1/counters/a/increment");
    await node.changeUnnoticed("token:revoked", undefined);
    node.isCutOff = true;
    const response = await send("revoked", "GET /v1/watch?after=0");
    expect(response.status).toBe(200);
    node.isCutOff = false;
    expect(await response.text()).not.toContain("data:");
  });

  it("three concurrent increments with a valid token count once each and in order, although another token was revoked", async () => {
    const node = await startNode({});
    const send = serveHttp(node);
    await node.changeUnnoticed("token:revoked", undefined);
    const writes = [1, 2, 3].map((at) =>
      send("kept", "POST /v1/counters/a/increment", undefined, { "Idempotency-Key": `${at}` }),
    );
    const bodies = await Promise.all(writes.map(async (response) => (await response).json()));
    expect(bodies).toMatchObject([{ value: 1 }, { value: 2 }, { value: 3 }]);
  });

  it.each([
    ["the operator token", OPERATOR, [OPERATOR], "OVERLOADED"],
    ["an ordinary token if no cluster secret is configured", "kept", [], "OVERLOADED"],
    ["no ordinary token if a cluster secret is configured", "kept", [OPERATOR], "NO_LEADER"],
  ])(
    "a node that is cut off from the quorum authorizes a backup request from %s",
    async (_, token, operators, code) => {
      const node = await startNode({});
      const send = serveHttp(node, operators);
      await send(token, "GET /v1/counters/a");
      node.isCutOff = true;
      // This refusal shows that the request has reached the backup.
      node.backupResult = { kind: "failed", code: "OVERLOADED", detail: "", retryAfterMs: 0 };
      expect(await (await send(token, "GET /v1/backup")).json()).toMatchObject({ code });
    },
  );
});

describe("a restarted node with an unapplied token revocation in its log", () => {
  async function restart() {
    const node = await startNode({});
    await node.write({ operation: { kind: "add", key: "a", by: 1n } });
    Object.assign(node, { isCutOff: true, isBehindOwnLog: true });
    return { node, send: serveHttp(node) };
  }

  it.each([
    "/v1/counters/a?consistency=stale",
    "/v1/watch?consistency=stale",
    "/v1/permissions",
    "/v1/cluster",
    "/v1/cluster/events",
    "/v1/backup/status",
    "/metrics",
  ])("refuses GET %s until it has applied the revocation", async (path) => {
    const { node, send } = await restart();
    const statuses = async (): Promise<number[]> => {
      const responses = await Promise.all(["revoked", "kept"].map((token) => send(token, `GET ${path}`)));
      for (const { body } of responses) await body?.cancel();
      return responses.map(({ status }) => status);
    };
    expect(await statuses()).toEqual([503, 503]);
    await node.set("token:revoked", undefined);
    Object.assign(node, { isCutOff: false, isBehindOwnLog: false });
    expect(await statuses()).toEqual([401, 200]);
  });

  it("ends a stream of status events that a client opened before the node had loaded its state", async () => {
    const node = await startNode({});
    node.refuseReads = noLeader(0);
    const api = createApi(node, { access: new Authenticator(node, [OPERATOR]), onFatal: () => undefined });
    const server = await serveApi(api, { host: "127.0.0.1", port: 0 });
    onTestFinished(() => server.close(0));
    const response = await fetch(`http://127.0.0.1:${server.port}/v1/cluster/events`);
    expect(response.status).toBe(200);
    node.isBehindOwnLog = true;
    let hasEnded = false;
    const read = response.text().then(() => {
      hasEnded = true;
    });
    await Promise.all([read, expect.poll(() => hasEnded).toBe(true)]);
  });

  it("gives its status and a backup to the operator token", async () => {
    const { node, send } = await restart();
    expect((await send(OPERATOR, "GET /v1/cluster")).status).toBe(200);
    // This refusal shows that the request has reached the backup.
    node.backupResult = { kind: "failed", code: "OVERLOADED", detail: "", retryAfterMs: 0 };
    expect(await (await send(OPERATOR, "GET /v1/backup")).json()).toMatchObject({ code: "OVERLOADED" });
  });
});

describe("on the Redis port, at a node that has missed a change of the access rules", () => {
  /** Returns a function that sends commands in one packet. Errors are reduced to their code. */
  async function connect(node: OutdatedNode) {
    const server = await serveMemory({ service: node });
    const client = new RedisConnection(server.port);
    onTestFinished(async () => {
      client.socket.destroy();
      await server.close(0);
    });
    return async (...commands: readonly string[]): Promise<readonly string[]> => {
      client.send(...commands.map((command) => command.split(" ")));
      const replies: string[] = [];
      for (const _ of commands) replies.push((await client.reply()).replace(/^(-\w+) .*/s, "$1").trim());
      return replies;
    };
  }

  it.each([
    ["INCR a"],
    ["SET a 1"],
    ["GET a"],
    ["MGET a b"],
    ["KEYS *"],
    ["WATCH a"],
    ["SCRIPT FLUSH"],
    ["MULTI", "INCR a", "EXEC"],
  ])("a revoked token is refused for the command %s", async (...commands) => {
    const node = await startNode({});
    const send = await connect(node);
    await send("AUTH revoked");
    await node.changeUnnoticed("token:revoked", undefined);
    const { index } = node;
    expect((await send(...commands)).at(-1)).toBe("-NOAUTH");
    expect(node.index).toBe(index);
  });

  it("AUTH fails with CLUSTERDOWN after a restart with an unapplied revocation", async () => {
    const node = await startNode({});
    Object.assign(node, { isCutOff: true, isBehindOwnLog: true });
    expect(await (await connect(node))("AUTH revoked")).toEqual(["-CLUSTERDOWN"]);
  });

  it("a pipeline's commands run in order, and only the command that the new rules forbid gets NOAUTH", async () => {
    const node = await startNode({ write: [""] });
    const send = await connect(node);
    await node.changeUnnoticed("access", { may: { write: ["a"] } });
    expect(await send("INCR a", "INCR b", "SET a 5", "INCR a")).toEqual([":1", "-NOAUTH", "+OK", ":6"]);
  });
});
