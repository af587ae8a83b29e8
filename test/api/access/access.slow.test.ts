import { describe, expect, it, vi } from "vitest";
import type { RoutePermission } from "../../../src/api/http/call.ts";
import { createApi } from "../../../src/api/index.ts";
import { PERMISSIONS } from "../../../src/base/index.ts";
import { Authenticator, hashOfToken, type Permission } from "../../../src/node/access/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { bodyOf, expectRefusal, get, INCREMENT, makeBench, message, OPERATOR, post } from "../kits/kit.ts";
import { MemoryService } from "../kits/memory-service.ts";
import { OPERATIONS } from "../kits/operations-list.ts";
import { requestOf, send } from "../kits/requests.ts";

const bearer = (token: string): Record<string, string> => ({ Authorization: `Bearer ${token}` });

type Made = ReturnType<typeof makeBench>;

async function setting(bench: Made, name: string, value: object): Promise<void> {
  await bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
}

/** Access is required, and for each right there is a token of its name with this right only. */
async function closedBench(anyone: object = {}): Promise<Made> {
  const bench = makeBench({ badges: true });
  await setting(bench, "access", { may: anyone });
  for (const right of PERMISSIONS)
    await setting(bench, `token:${right}`, { hash: hashOfToken(right), may: { [right]: [""] } });
  return bench;
}

/** Who may use a route, by the table. */
function usersOf(need: RoutePermission): readonly (Permission | undefined)[] {
  if (need === "nothing") return [undefined, ...PERMISSIONS];
  if (need === "known") return PERMISSIONS;
  if (need === "operator") return ["operate"];
  if (need === "increment") return ["increment", "count", "write"];
  if (need === "limit") return ["limit", "count", "write"];
  if (need === "calls") return ["limit", "increment", "count", "write"];
  if (need === "changes") return ["read", "customers", "policies", "operate"];
  if (need === "rules") return ["read", "customers", "policies"];
  if (need === "customers") return ["customers", "policies"];
  return need === "count" ? ["count", "write"] : [need];
}

/** 401 and 403, and nothing else, say that somebody may not. */
const REFUSED = [401, 403];

describe("GET /v1/permissions", () => {
  const read = async (bench: Made, token?: string) =>
    (await get(bench, "/v1/permissions", token === undefined ? {} : bearer(token))).json();

  it("reports the permissions of the token together with those of anonymous clients", async () => {
    const bench = await closedBench({ read: ["views:"] });
    expect(await read(bench)).toMatchObject({ may: { read: ["views:"], count: [] }, operator: false });
    expect(await read(bench)).not.toHaveProperty("token");
    expect(await read(bench, "count")).toMatchObject({
      token: "count",
      may: { read: ["views:"], count: [""], write: [] },
      operator: false,
    });
    expect(await read(bench, "operate")).toMatchObject({ operator: true });
  });

  it("reports full access, except token management, to a caller with an unknown token while authentication is off", async () => {
    const everything = { read: [""], count: [""], write: [""], policies: [""], operate: [""] };
    expect(await read(makeBench(), "unknown")).toEqual({ may: everything, operator: false });
    expect(await read(makeBench(), OPERATOR)).toEqual({ token: "operator", may: everything, operator: true });
  });
});

describe("with authentication required, the route", () => {
  // The views exist only with a built dashboard. page.test.ts loads them without a token.
  // The route for gateways has no 401 or 403. forward-auth.test.ts checks its permissions.
  const served = OPERATIONS.filter(
    ({ path, forwardAuth }) => !["/counters", "/limits", "/subjects"].includes(path) && !forwardAuth,
  );
  it.each(served.map((one) => [`${one.method} ${one.path}`, one] as const))(
    "%s refuses exactly the callers that lack its declared permission, and a refused request changes nothing",
    async (_name, operation) => {
      // The example of a batch has a decrement, which `increment` does not allow.
      const users = usersOf(operation.path === "/v1/batch" ? "count" : operation.permission);
      // These routes also need `write`, which their own tests check.
      const anyone = ["eraseSubject", "applyPolicyExpiry"].includes(operation.id) ? { write: [""] } : {};
      let bench = await closedBench(anyone);
      const before = bench.service.digest;
      for (const caller of [undefined, ...PERMISSIONS]) {
        if (bench.service.digest !== before) bench = await closedBench(anyone);
        const sent = requestOf(operation);
        const { Authorization: _, ...headers } = sent.headers;
        const own = caller === undefined ? {} : bearer(caller);
        const { status } = await send(bench, { ...sent, headers: { ...headers, ...own } });
        expect([caller, REFUSED.includes(status)]).toEqual([caller, !users.includes(caller)]);
        if (REFUSED.includes(status)) expect(bench.service.digest).toBe(before);
      }
    },
  );

  it.each(OPERATIONS.filter(({ method }) => method !== "GET"))(
    "$method $path answers an unauthorized caller's malformed JSON with 401 or 403, not with a parse error",
    async (operation) => {
      const bench = await closedBench();
      const sent = requestOf(operation);
      const { Authorization: _, ...rest } = sent.headers;
      const headers = { ...rest, "Content-Type": "application/json" };
      const anonymous = await send(bench, { ...sent, headers, body: "{" });
      const reader = await send(bench, { ...sent, headers: { ...headers, ...bearer("read") }, body: "{" });
      // Every token may send subject calls, of which each needs its own permission.
      expect([anonymous.status, reader.status]).toEqual([
        401,
        operation.id === "runSubjectCalls" ? 400 : 403,
      ]);
    },
  );
});

describe("an API token that is limited to key prefixes", () => {
  async function shopBench(): Promise<Made> {
    const bench = await closedBench();
    const may = { count: ["stock:"], read: ["stock:", "views:"] };
    await setting(bench, "token:shop", { hash: hashOfToken("shop"), may });
    return bench;
  }

  it("increments keys under its prefix, and gets NOT_ALLOWED for other keys", async () => {
    const bench = await shopBench();
    const headers = bearer("shop");
    expect((await post(bench, "/v1/counters/stock:apples/increment", { headers })).status).toBe(200);
    const document = await expectRefusal(
      await post(bench, INCREMENT, { headers }),
      "NOT_ALLOWED",
      message("other prefix", "shop", "count", '"stock:"'),
    );
    expect(document["prefixes"]).toEqual(["stock:"]);
    expect(bench.service.counter("hits")).toBeUndefined();
  });

  it("has its whole batch refused if one key is outside its prefixes", async () => {
    const bench = await shopBench();
    const body = '{"operations":[{"key":"stock:apples"},{"key":"price"}]}';
    const answer = await post(bench, "/v1/batch", { headers: bearer("shop"), body });
    expect(await expectRefusal(answer, "NOT_ALLOWED")).toMatchObject({ position: 1 });
    expect(bench.service.counter("stock:apples")).toBeUndefined();
  });

  it("gets NOT_ALLOWED for a sum that includes keys outside its prefixes", async () => {
    const bench = await shopBench();
    const headers = bearer("shop");
    expect((await get(bench, "/v1/sum?prefix=stock:", headers)).status).toBe(200);
    const document = await expectRefusal(await get(bench, "/v1/sum", headers), "NOT_ALLOWED");
    expect(document["prefixes"]).toEqual(["stock:", "views:"]);
  });

  it("gets the same response for a forbidden counter whether or not the counter exists", async () => {
    const bench = await shopBench();
    await bench.service.write({ operation: { kind: "add", key: "secret", by: 1n } });
    const answers = ["secret", "absent"].map(async (key) => {
      const response = await get(bench, `/v1/counters/${key}`, { ...bearer("shop"), "X-Request-Id": "same" });
      return [response.status, await response.text()];
    });
    const [existing, absent] = await Promise.all(answers);
    expect(existing).toEqual(absent);
  });

  it("watches keys under its prefixes, and gets 403 for other keys", async () => {
    const bench = await shopBench();
    const watch = async (query: string): Promise<number> => {
      const response = await get(bench, `/v1/watch?${query}`, bearer("shop"));
      await response.body?.cancel();
      return response.status;
    };
    expect([
      await watch("key=views:a"),
      await watch("prefix=stock:"),
      await watch("prefix=s"),
      await watch(""),
    ]).toEqual([200, 200, 403, 403]);
    expect([await watch("key=secret&after=0"), await watch("prefix=&after=0")]).toEqual([403, 403]);
  });
});

it("/metrics exports counter values only to callers who may read every counter", async () => {
  const bench = makeBench({ exportCounters: true });
  await setting(bench, "token:read", { hash: hashOfToken("read"), may: { read: [""] } });
  await setting(bench, "token:shop", { hash: hashOfToken("shop"), may: { read: ["stock:"] } });
  await post(bench, INCREMENT);
  const shows = async (headers: Record<string, string>): Promise<boolean> =>
    (await (await get(bench, "/metrics", headers)).text()).includes('key="hits"');
  expect(await shows({})).toBe(true);
  await setting(bench, "access", { may: {} });
  await expect.poll(() => shows({})).toBe(false);
  expect([await shows(bearer("read")), await shows(bearer("shop"))]).toEqual([true, false]);
});

it("a node that cannot read its tokens yet serves its status, and answers reads and writes with NO_LEADER, not 401", async () => {
  const bench = await closedBench();
  bench.service.refuseReads = { kind: "failed", code: "NO_LEADER", detail: "starting", retryAfterMs: 1 };
  expect((await get(bench, "/v1/cluster")).status).toBe(200);
  for (const headers of [{}, bearer("read")]) {
    await expectRefusal(await get(bench, "/v1/counters/hits", headers), "NO_LEADER");
    await expectRefusal(await get(bench, "/v1/counters/hits?consistency=stale", headers), "NO_LEADER");
    await expectRefusal(await post(bench, INCREMENT, { headers }), "NO_LEADER");
  }
  bench.service.about = { leader: { id: nodeId("n2"), url: "http://127.0.0.1:1" } };
  expect((await post(bench, INCREMENT)).status).toBe(307);
  // One whose state is wrong sends nobody on, so that clients leave it.
  bench.service.refuseReads = { kind: "failed", code: "STATE_DIVERGED", detail: "wrong", retryAfterMs: 1 };
  await expect.poll(async () => (await post(bench, INCREMENT)).status).toBe(503);
});

describe("when authentication is required", () => {
  it("an anonymous client may count under a public prefix, but gets 401 for reads", async () => {
    const bench = await closedBench({ count: ["views:"] });
    expect((await get(bench, "/hit/views:home.svg")).status).toBe(200);
    const refusal = await get(bench, "/v1/counters/views:home");
    expect(refusal.headers.get("www-authenticate")).toBe("Bearer");
    await expectRefusal(refusal, "TOKEN_REQUIRED");
    await expectRefusal(await get(bench, "/v1/cluster"), "TOKEN_REQUIRED");
  });

  it("an anonymous client can neither open a client session (numbered writes) nor send Raftally-Session", async () => {
    const bench = await closedBench({ count: [""] });
    const headers = { "Raftally-Session": "id=1, seq=9, first=9" };
    expect((await post(bench, "/v1/sessions", { headers: bearer("count") })).status).toBe(201);
    await expectRefusal(await post(bench, "/v1/sessions"), "TOKEN_REQUIRED", /session/);
    await expectRefusal(await post(bench, INCREMENT, { headers }), "TOKEN_REQUIRED", /session/);
    expect((await post(bench, INCREMENT, { headers: { ...headers, ...bearer("count") } })).status).toBe(200);
    expect((await post(bench, INCREMENT, { headers: { "Idempotency-Key": "a" } })).status).toBe(200);
  });

  it("a valid token is accepted with extra spaces in the Authorization header", async () => {
    const bench = await closedBench();
    for (const header of ["Bearer  read", "bearer   read ", "Bearer read"])
      expect((await get(bench, "/v1/counters", { Authorization: header })).status).toBe(200);
  });

  it("an unknown token gets TOKEN_REQUIRED, even for a write that anonymous clients may make", async () => {
    const bench = await closedBench({ count: [""] });
    await expectRefusal(
      await post(bench, INCREMENT, { headers: bearer("wrong") }),
      "TOKEN_REQUIRED",
      /know this token/,
    );
    expect(bench.service.counter("hits")).toBeUndefined();
  });
});

it("each change of tokens or access settings is reported with the operator's name, and a request without a token is counted as refused", async () => {
  const service = new MemoryService();
  const told: unknown[] = [];
  const refused = vi.fn();
  const api = createApi(service, {
    access: new Authenticator(service, [OPERATOR], { onRefused: refused }),
    onFatal: () => undefined,
    onOperated: ({ by, request }) => told.push([by, request]),
  });
  const headers = { ...bearer(OPERATOR), "Content-Type": "application/json" };
  const send = async (method: string, path: string, body?: string): Promise<number> =>
    (await api.request(path, { method, headers, ...(body === undefined ? {} : { body }) })).status;
  await send("POST", "/v1/tokens", '{"name":"shop","may":{}}');
  await send("PUT", "/v1/access", '{"anyone":{}}');
  await send("DELETE", "/v1/tokens/shop");
  await send("GET", "/v1/tokens");
  expect(await send("DELETE", "/v1/tokens/shop")).toBe(404);
  expect(told).toEqual([
    ["operator", "POST /v1/tokens/shop"],
    ["operator", "PUT /v1/access"],
    ["operator", "DELETE /v1/tokens/shop"],
  ]);
  expect(refused).not.toHaveBeenCalled();
  await api.request("/v1/counters/a");
  await api.request("/v1/counters/a");
  // The first one at once, the others after a minute.
  expect(refused.mock.calls).toEqual([[{ withoutToken: 1, notAllowed: 0 }]]);
});

describe("API tokens", () => {
  const SHOP = '{"name":"shop","may":{"count":["stock:"]},"expires":"1h"}';

  it("cannot be created or listed by an anonymous client, even while authentication is off", async () => {
    const bench = makeBench();
    await expectRefusal(await post(bench, "/v1/tokens", { body: SHOP }), "TOKEN_REQUIRED", /operator/);
    await expectRefusal(await get(bench, "/v1/tokens"), "TOKEN_REQUIRED");
  });

  it("cannot get the name anonymous, but one that an earlier release has created can be revoked", async () => {
    const bench = makeBench();
    const headers = bearer(OPERATOR);
    const body = SHOP.replace("shop", "anonymous");
    await expectRefusal(await post(bench, "/v1/tokens", { headers, body }), "INVALID_BODY", /^name /);
    const value = JSON.stringify({ hash: "h", may: {}, created: 1 });
    await bench.service.write({ operation: { kind: "setting", name: "token:anonymous", value } });
    expect((await bench.api.request("/v1/tokens/anonymous", { method: "DELETE", headers })).status).toBe(200);
  });

  it("cannot be created with an expiry in the past", async () => {
    const bench = makeBench();
    const headers = bearer(OPERATOR);
    const body = SHOP.replace("1h", "2020-01-31T00:00:00Z");
    await expectRefusal(await post(bench, "/v1/tokens", { headers, body }), "EXPIRY_PASSED");
    expect(await bodyOf(await get(bench, "/v1/tokens", headers))).toMatchObject({ tokens: [] });
  });

  it("show their secret in the creation response, but neither the stored settings nor the token list contain it", async () => {
    const bench = makeBench();
    const headers = bearer(OPERATOR);
    const made = await post(bench, "/v1/tokens", { headers, body: SHOP });
    const { token } = (await bodyOf(made)) as { token: string };
    expect([made.status, made.headers.get("cache-control")]).toEqual([201, "no-store"]);
    expect(token).toMatch(/^raftally_[\w-]{43}$/);
    const kept = await bench.service.read({ kind: "settings" }, "stale");
    expect(JSON.stringify(kept, (_, value) => (value instanceof Map ? [...value] : value))).not.toContain(
      token,
    );
    const listed = await (await get(bench, "/v1/tokens", headers)).text();
    expect(listed).toContain('"shop"');
    expect(listed).not.toContain(token);
    await expectRefusal(await post(bench, "/v1/tokens", { headers, body: SHOP }), "TOKEN_EXISTS");
    await bench.api.request("/v1/access", {
      method: "PUT",
      headers: { ...headers, "Content-Type": "application/json" },
      body: '{"anyone":{}}',
    });
    expect((await post(bench, "/v1/counters/stock:a/increment", { headers: bearer(token) })).status).toBe(
      200,
    );
  });

  it.each([[["a:"]], [["", "a:"]]])(
    "get INVALID_BODY if the cluster-wide operate permission is limited to the key prefixes %j, as does any anonymous operate permission",
    async (operate) => {
      const bench = makeBench();
      const headers = { ...bearer(OPERATOR), "Content-Type": "application/json" };
      const before = bench.service.digest;
      const body = JSON.stringify({ name: "ops", may: { operate } });
      await expectRefusal(
        await post(bench, "/v1/tokens", { headers, body }),
        "INVALID_BODY",
        /^may.operate .*whole cluster/,
      );
      const access = { method: "PUT", headers, body: JSON.stringify({ anyone: { operate } }) };
      await expectRefusal(await bench.api.request("/v1/access", access), "INVALID_BODY", /^anyone.operate /);
      expect(bench.service.digest).toBe(before);
    },
  );

  it("that were stored with a key prefix on the operate permission, which is now invalid, may still list tokens", async () => {
    const bench = await closedBench();
    await setting(bench, "token:old", { hash: hashOfToken("old"), may: { operate: ["a:"] } });
    expect((await get(bench, "/v1/tokens", bearer("old"))).status).toBe(200);
  });

  it("are revoked by name, and a second revocation gets TOKEN_NOT_FOUND", async () => {
    const bench = makeBench();
    const headers = bearer(OPERATOR);
    await post(bench, "/v1/tokens", { headers, body: SHOP });
    const revoke = async (): Promise<Response> =>
      await bench.api.request("/v1/tokens/shop", { method: "DELETE", headers });
    expect(await (await revoke()).json()).toEqual({ revoked: "shop" });
    await expectRefusal(await revoke(), "TOKEN_NOT_FOUND");
  });
});

it("a follower redirects a write with 307 if it has no token, or has a token and Prefer: redirect", async () => {
  const bench = makeBench();
  // Nobody listens there.
  bench.service.instead = { kind: "redirect", leader: nodeId("n2"), url: "http://127.0.0.1:1" };
  bench.service.about = { leader: { id: nodeId("n2"), url: "http://127.0.0.1:1" }, role: "follower" };
  const headers = { ...bearer("any"), Prefer: "redirect" };
  expect((await post(bench, INCREMENT, { headers })).status).toBe(307);
  expect((await post(bench, INCREMENT)).status).toBe(307);
});
