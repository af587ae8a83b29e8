/** Managing API tokens and access, and how a client obtains and sends its own token. */

import { describe, expect, it } from "vitest";
import { OutcomeUnknown, RaftallyClient, Refused, Unavailable } from "../../src/client/index.ts";
import { counted, fakeNode, hangUp, inTurn, json, problem, redirect } from "./fake-node.ts";
import { clientOf, failure } from "./kit.ts";

const SHOP = { name: "shop", may: { read: [""], count: ["stock:"] } };
const made = json(201, JSON.stringify({ ...SHOP, token: "raftally_abc" }));

describe("API tokens", () => {
  it("are created by createToken() at the leader after a redirect, and the result contains the token's secret", async () => {
    const leader = await fakeNode(made);
    const follower = await fakeNode(redirect(() => leader.url));
    const token = await clientOf(follower).createToken("shop", SHOP.may, { expires: "90d" });
    expect(token).toEqual({ ...SHOP, token: "raftally_abc" });
    expect(leader.asked[0]).toMatchObject({ method: "POST", path: "/v1/tokens", idempotencyKey: undefined });
    expect(JSON.parse(leader.asked[0]?.body ?? "")).toEqual({ ...SHOP, expires: "90d" });
  });

  it("with an unknown permission are refused before anything is sent", async () => {
    const node = await fakeNode(made);
    const may = { count: ["a"], raed: [""] };
    expect(await failure(clientOf(node).createToken("shop", may))).toMatchObject({ code: "INVALID_BODY" });
    expect(node.asked).toEqual([]);
  });

  it("are returned by tokens() as the server lists them, including permissions that only a later version knows", async () => {
    const shop = { ...SHOP, created: "2026-12-01T00:00:00.000Z", lastUsed: "2026-12-02T00:00:00.000Z" };
    const later = { name: "b", may: { dream: [""] }, created: shop.created, expiresAt: shop.lastUsed };
    for (const anyone of ["everything", {}, { count: ["views:"] }]) {
      const all = { tokens: [shop, later], anyone };
      expect(await clientOf(await fakeNode(json(200, JSON.stringify(all)))).tokens()).toEqual(all);
    }
  });

  it("make createToken() throw OutcomeUnknown if its response is lost and the retry gets TOKEN_EXISTS", async () => {
    const node = await fakeNode(hangUp, problem("TOKEN_EXISTS"));
    const error = await failure(clientOf(node).createToken("shop", SHOP.may));
    expect(error).toBeInstanceOf(OutcomeUnknown);
    expect(error).toBeMessage("token may exist", "shop");
    // The first time the cluster says no by itself.
    const taken = await failure(clientOf(await fakeNode(problem("TOKEN_EXISTS"))).createToken("shop", {}));
    expect(taken).toMatchObject({ name: "Refused", code: "TOKEN_EXISTS" });
  });

  it("count as revoked if a response is lost and the retry gets TOKEN_NOT_FOUND", async () => {
    const lost = await fakeNode(inTurn(hangUp, problem("TOKEN_NOT_FOUND")));
    expect(await clientOf(lost).revokeToken("shop")).toBeUndefined();
    expect(lost.asked.map(({ method, path }) => `${method} ${path}`)).toEqual([
      "DELETE /v1/tokens/shop",
      "DELETE /v1/tokens/shop",
    ]);
    const never = await fakeNode(problem("TOKEN_NOT_FOUND"));
    expect(await failure(clientOf(never).revokeToken("shop"))).toBeInstanceOf(Refused);
    expect(await failure(clientOf(never).revokeToken("../access"))).toMatchObject({
      code: "TOKEN_NOT_FOUND",
    });
    expect(never.asked).toHaveLength(1);
  });
});

describe("access control", () => {
  it.each(["everything", {}, { count: ["views:"] }] as const)(
    "setAccess() sends the permissions for anonymous clients in PUT /v1/access, and returns them (permissions: %j)",
    async (anyone) => {
      const node = await fakeNode(json(200, JSON.stringify({ anyone })));
      expect(await clientOf(node).setAccess(anyone)).toEqual(anyone);
      expect(node.asked[0]).toMatchObject({ method: "PUT", path: "/v1/access" });
      expect(JSON.parse(node.asked[0]?.body ?? "")).toEqual({ anyone });
    },
  );

  it("a NOT_ALLOWED error lists the key prefixes that the client may use", async () => {
    const node = await fakeNode(problem("NOT_ALLOWED", { prefixes: ["stock:"] }));
    const error = await failure(clientOf(node).increment("visits"));
    expect(error).toMatchObject({ name: "Refused", code: "NOT_ALLOWED", prefixes: ["stock:"] });
  });
});

describe("a callback that supplies the client's API token", () => {
  const unknown = problem("TOKEN_REQUIRED");

  it("is called once for several requests, and again only after a node rejects the token", async () => {
    const node = await fakeNode(counted("1"), counted("2"), unknown, counted("3"));
    let asked = 0;
    const client = new RaftallyClient({ urls: [node.url], token: () => `t${++asked}`, discoverMs: 0 });
    for (const value of [1n, 2n, 3n]) expect((await client.increment("k")).value).toBe(value);
    const sent = node.asked.map(({ headers }) => headers.authorization);
    expect(sent).toEqual(["Bearer t1", "Bearer t1", "Bearer t1", "Bearer t2"]);
    expect(node.asked[2]?.idempotencyKey).toBe(node.asked[3]?.idempotencyKey);
  });

  it("that returns the rejected token again makes the call fail with TOKEN_REQUIRED, without a retry", async () => {
    const node = await fakeNode(unknown);
    const client = new RaftallyClient({ urls: [node.url], token: async () => "t", discoverMs: 0 });
    expect(await failure(client.increment("k"))).toMatchObject({ name: "Refused", code: "TOKEN_REQUIRED" });
    expect(node.asked).toHaveLength(1);
  });

  it("that throws, hangs or returns a malformed token makes a write fail with Unavailable, unsent", async () => {
    const node = await fakeNode(counted("1"));
    const broken = (): Promise<string> => Promise.reject(new Error("the vault is closed"));
    for (const token of [broken, () => "se cret", () => new Promise<string>(() => undefined)]) {
      const client = new RaftallyClient({ urls: [node.url], token, discoverMs: 0, timeoutMs: 150 });
      const error = await failure(client.increment("k"));
      expect(error).toBeInstanceOf(Unavailable);
      expect(String(error)).toContain("the token function failed");
      expect(String(error)).not.toContain("se cret");
    }
    expect(node.asked).toEqual([]);
  });
});
