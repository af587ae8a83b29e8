/** A request through a proxy is a stranger's, so these tests need no second machine. */

import { describe, expect, it, onTestFinished } from "vitest";
import { createApi, serveApi } from "../../../src/api/index.ts";
import type { AnonymousFrom } from "../../../src/base/index.ts";
import { Authenticator, hashOfToken } from "../../../src/node/access/index.ts";
import { adviseStranger } from "../../../src/node/access/strangers.ts";
import { holdToContract } from "../kits/contract.ts";
import { expectRefusal, type Headers, INCREMENT, OPERATOR, RawConnection } from "../kits/kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const PROXIED = { "X-Forwarded-For": "192.0.2.1" };
const READER = { Authorization: "Bearer reader" };
const GATE = "/v1/policies/api/gate?header=X-Real-IP";

async function serve(anonymousFrom?: AnonymousFrom) {
  const service = new MemoryService();
  const set = (name: string, value?: object) =>
    service.write({ operation: { kind: "setting", name, value: value && JSON.stringify(value) } });
  await set("token:reader", { hash: hashOfToken("reader"), may: { read: [""] } });
  const access = new Authenticator(service, [OPERATOR], { anonymousFrom });
  const api = createApi(service, { access, onFatal: (error) => expect.fail(String(error)) });
  holdToContract(api);
  const server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  const send = (method: string, path: string, headers: Headers = {}, body?: object) =>
    fetch(`http://127.0.0.1:${server.port}${path}`, {
      method,
      redirect: "manual",
      headers: body === undefined ? headers : { "Content-Type": "application/json", ...headers },
      body: body === undefined ? null : JSON.stringify(body),
    });
  return { service, api, port: server.port, set, send };
}

describe("a stranger", () => {
  it.for([
    ["POST", INCREMENT],
    ["GET", "/v1/counters"],
    ["GET", "/v1/watch"],
    ["GET", "/v1/cluster"],
    ["GET", "/v1/control"],
    ["GET", "/metrics"],
  ] as const)("without a token is refused for %s %s, and gets the remedies", async ([method, path]) => {
    const { service, send } = await serve();
    const { index } = service;
    await expectRefusal(await send(method, path, PROXIED), "TOKEN_REQUIRED", adviseStranger("loopback"));
    expect(service.index).toBe(index);
  });

  it.for(["/v1/backup", "/v1/backup/log"])(
    "without a token is refused for GET %s, and is told to use the operator token",
    async (path) => {
      const { send } = await serve();
      await expectRefusal(await send("GET", path, PROXIED), "TOKEN_REQUIRED", /token operator/);
    },
  );

  it("passes the probes, but cannot ask about another node", async () => {
    const { send } = await serve();
    for (const path of ["/livez", "/readyz"]) expect((await send("GET", path, PROXIED)).status).toBe(200);
    await expectRefusal(await send("GET", "/readyz?node=n1", PROXIED), "TOKEN_REQUIRED");
  });

  it("has only the permissions of its token, unlike a local client", async () => {
    const { send } = await serve();
    expect((await send("POST", INCREMENT, READER)).status).toBe(200);
    expect((await send("POST", INCREMENT, { ...PROXIED, ...READER })).status).toBe(403);
    const read = await send("GET", "/v1/counters/hits", { ...PROXIED, ...READER });
    expect(await read.json()).toMatchObject({ value: 1 });
  });

  it("is refused once its token is revoked, and its stream ends", async () => {
    const { send, set } = await serve();
    const headers = { ...PROXIED, ...READER };
    const stream = await send("GET", "/v1/watch", headers);
    expect(stream.status).toBe(200);
    await set("token:reader");
    await stream.text();
    for (const path of ["/v1/counters", "/v1/permissions"])
      await expectRefusal(await send("GET", path, headers), "TOKEN_REQUIRED");
  });

  it("has the permissions of anonymous clients once tokens are required", async () => {
    const { send, set } = await serve();
    await set("access", { may: { read: [""] } });
    expect((await send("GET", "/v1/counters", PROXIED)).status).toBe(200);
    expect((await send("POST", INCREMENT, PROXIED)).status).toBe(401);
  });
});

it.for([
  ["loopback", [200, 401, 401]],
  ["network", [200, 200, 401]],
  ["anywhere", [200, 200, 200]],
] as const)("under %s, the Hosts localhost, raftally and example.com get %j", async ([from, statuses]) => {
  const connection = new RawConnection((await serve(from)).port);
  onTestFinished(() => void connection.socket.destroy());
  const got: number[] = [];
  for (const host of ["localhost", "raftally", "example.com"])
    got.push((await connection.send(`POST ${INCREMENT} HTTP/1.1\r\nHost: ${host}\r\n\r\n`).answer()).status);
  expect(got).toEqual(statuses);
});

it("the gate checks the gateway's address, and ignores the headers of the gateway's client", async () => {
  const { api, send, service } = await serve();
  service.time = Date.now();
  expect((await send("PUT", "/v1/policies/api", {}, { max: 5, window: "1m" })).ok).toBe(true);
  const headers = { "raftally-token": "none", "x-real-ip": "192.0.2.1" };
  const passed = await send("GET", GATE, { ...headers, ...PROXIED, Forwarded: "for=192.0.2.1" });
  expect(passed.ok, await passed.text()).toBe(true);
  const incoming = { url: GATE, headers, rawHeaders: Object.entries(headers).flat() };
  const from = (remoteAddress: string) =>
    api.request(GATE, { headers }, { incoming: { ...incoming, socket: { remoteAddress } } });
  expect((await from("127.0.0.1")).ok).toBe(true);
  await expectRefusal(await from("192.0.2.2"), "GATEWAY_MISCONFIGURED");
});

it.for([
  ["loopback", "http://127.0.0.1:1", "redirects", {}],
  ["loopback", "http://192.0.2.1:1", "forwards", {}],
  ["loopback", "http://192.0.2.1:1", "forwards", { Authorization: "Bearer for-a-proxy" }],
  ["loopback", "http://192.0.2.1:1", "redirects", READER],
  ["network", "http://n2:1", "redirects", {}],
  ["network", "http://n2.example.com:1", "forwards", {}],
  ["anywhere", "http://n2.example.com:1", "redirects", {}],
] as const)(
  "under %s, a follower of %s %s a write with the headers %j",
  async ([from, url, verb, headers]) => {
    const { service, send } = await serve(from);
    const leader = new MemoryService();
    service.follow(url, leader);
    const { status } = await send("POST", INCREMENT, { Prefer: "redirect", ...headers });
    expect([status, leader.index > 0]).toEqual(verb === "forwards" ? [200, true] : [307, false]);
  },
);
