import { describe, expect, it } from "vitest";
import {
  Authenticator,
  EVERYTHING,
  hashOfToken,
  type Identified,
  operatorToken,
} from "../../../src/node/access/index.ts";
import { local } from "../../api/kits/credentials.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { advanceClock } from "../../support/clock.ts";

const OPERATOR = operatorToken("a secret of the cluster");

async function setting(service: MemoryService, name: string, value: object | undefined): Promise<void> {
  const text = value === undefined ? undefined : JSON.stringify(value);
  await service.write({ operation: { kind: "setting", name, value: text } });
}

function authenticatorFor(service: MemoryService): Authenticator {
  return new Authenticator(service, [OPERATOR]);
}

function rightsOf(caller: Identified): unknown {
  return caller === "unknown" || "kind" in caller ? caller : caller.permissions;
}

describe("while authentication is not required", () => {
  it("a client with an unknown token or without a token has all permissions", async () => {
    const authenticator = authenticatorFor(new MemoryService());
    expect(rightsOf(await authenticator.identify(local()))).toBe(EVERYTHING);
    expect(rightsOf(await authenticator.identify(local("proxy-token")))).toBe(EVERYTHING);
  });

  it("only the operator token and tokens with the operate permission count as operators", async () => {
    const service = new MemoryService();
    await setting(service, "token:ops", { hash: hashOfToken("ops"), may: { operate: [""] } });
    await setting(service, "token:shop", { hash: hashOfToken("shop"), may: { count: [""] } });
    const authenticator = authenticatorFor(service);
    const isOperator = async (token: string | undefined): Promise<unknown> =>
      ((await authenticator.identify(local(token))) as { isOperator?: boolean }).isOperator;
    expect([await isOperator(undefined), await isOperator("shop")]).toEqual([false, false]);
    expect([await isOperator("ops"), await isOperator(OPERATOR)]).toEqual([true, true]);
  });
});

it("a lookup by token recognises a token that was just created, even while authentication is not required", async () => {
  const service = new MemoryService();
  const authenticator = authenticatorFor(service);
  await authenticator.identify(local());
  await setting(service, "token:new", { hash: hashOfToken("new"), may: {} });
  expect(await authenticator.find(local("new"))).toMatchObject({ token: "new" });
  expect(await authenticator.find(local("proxy-token"))).toMatchObject({ token: undefined });
});

it("stops accepting the old operator token after the cluster secret is rotated", async () => {
  const authenticator = authenticatorFor(new MemoryService());
  expect(await authenticator.identify(local(OPERATOR))).toMatchObject({ isOperator: true });
  const next = operatorToken("the next secret of the cluster");
  authenticator.trust([next]);
  expect(await authenticator.identify(local(OPERATOR))).toMatchObject({ isOperator: false });
  expect(await authenticator.identify(local(next))).toMatchObject({ isOperator: true });
});

describe("once authentication is required", () => {
  async function closed(may: object = {}): Promise<MemoryService> {
    const service = new MemoryService();
    await setting(service, "access", { may });
    return service;
  }

  it("an unknown token is rejected, and a client without a token gets the anonymous permissions", async () => {
    const authenticator = authenticatorFor(await closed({ count: ["views:"] }));
    expect(await authenticator.identify(local("wrong"))).toBe("unknown");
    expect(rightsOf(await authenticator.identify(local()))).toMatchObject({ count: ["views:"], read: [] });
  });

  it("a token has its own permissions plus those of anonymous clients", async () => {
    const service = await closed({ count: ["views:"] });
    await setting(service, "token:shop", { hash: hashOfToken("shop"), may: { count: ["stock:"] } });
    expect(await authenticatorFor(service).identify(local("shop"))).toMatchObject({
      token: "shop",
      permissions: { count: ["stock:", "views:"] },
    });
  });

  it("overlapping key prefixes of a token are merged, so that a sum counts each key once", async () => {
    const service = await closed({ read: ["shop:public:", "shop:", "news:"], count: ["a"] });
    await setting(service, "token:shop", { hash: hashOfToken("shop"), may: { read: ["shop:", "shop:x"] } });
    expect(rightsOf(await authenticatorFor(service).identify(local("shop")))).toMatchObject({
      read: ["shop:", "news:"],
      count: ["a"],
    });
  });

  it("a newly created token is accepted at once", async () => {
    const service = await closed();
    const authenticator = authenticatorFor(service);
    await authenticator.identify(local());
    await setting(service, "token:new", { hash: hashOfToken("new"), may: { read: [""] } });
    expect(await authenticator.identify(local("new"))).toMatchObject({ token: "new" });
  });

  it("a revoked token is refused within a second", async () => {
    const service = await closed();
    await setting(service, "token:old", { hash: hashOfToken("old"), may: {} });
    const authenticator = authenticatorFor(service);
    expect(await authenticator.identify(local("old"))).toMatchObject({ token: "old" });
    await setting(service, "token:old", undefined);
    advanceClock(1_000);
    expect(await authenticator.identify(local("old"))).toBe("unknown");
  });

  it("a revoked token is refused without a cache delay once the node is notified of the changed settings", async () => {
    const service = await closed();
    await setting(service, "token:old", { hash: hashOfToken("old"), may: {} });
    const authenticator = authenticatorFor(service);
    expect(await authenticator.identify(local("old"))).toMatchObject({ token: "old" });
    await setting(service, "token:old", undefined);
    expect(await authenticator.identify(local("old"))).toBe("unknown");
  });

  it("an expired token is refused", async () => {
    const service = await closed();
    await setting(service, "token:past", { hash: hashOfToken("past"), may: {}, ends: Date.now() - 1 });
    await setting(service, "token:later", { hash: hashOfToken("later"), may: {}, ends: Date.now() + 60_000 });
    const authenticator = authenticatorFor(service);
    expect(await authenticator.identify(local("past"))).toBe("unknown");
    expect(await authenticator.identify(local("later"))).toMatchObject({ token: "later" });
  });

  it("a node that cannot read its state keeps accepting its cached tokens", async () => {
    const service = await closed();
    await setting(service, "token:shop", { hash: hashOfToken("shop"), may: {} });
    const authenticator = authenticatorFor(service);
    await authenticator.identify(local("shop"));
    service.refuseReads = { kind: "failed", code: "NO_LEADER", detail: "", retryAfterMs: 1 };
    await setting(service, "token:new", { hash: hashOfToken("new"), may: {} });
    expect(await authenticator.identify(local("shop"))).toMatchObject({ token: "shop" });
    expect(await authenticator.identify(local("new"))).toMatchObject({ code: "NO_LEADER" });
  });

  it("a node that has no replicated state yet refuses clients with NO_LEADER, and authenticates them once it has", async () => {
    const service = await closed();
    const refusal = { kind: "failed", code: "NO_LEADER", detail: "", retryAfterMs: 1 } as const;
    service.refuseReads = refusal;
    const authenticator = authenticatorFor(service);
    expect([await authenticator.identify(local()), await authenticator.identify(local(), "latest")]).toEqual([
      refusal,
      refusal,
    ]);
    service.refuseReads = undefined;
    expect(rightsOf(await authenticator.identify(local(), "latest"))).toMatchObject({ read: [] });
  });

  it("a node whose state is a minute old refreshes its tokens with one linearizable read, unless the request allows stale data", async () => {
    const service = await closed();
    await setting(service, "token:shop", { hash: hashOfToken("shop"), may: {} });
    service.about = { ageMs: 60_000 };
    const authenticator = authenticatorFor(service);
    const asked = (): number =>
      service.reads.filter(({ consistency }) => consistency === "linearizable").length;
    expect([await authenticator.identify(local("shop"), "latest"), asked()]).toMatchObject([
      { token: "shop" },
      0,
    ]);
    expect([await authenticator.find(local("shop")), asked()]).toMatchObject([{ token: "shop" }, 0]);
    expect([await authenticator.identify(local("shop")), asked()]).toMatchObject([{ token: "shop" }, 1]);
    expect([await authenticator.identify(local("shop")), asked()]).toMatchObject([{ token: "shop" }, 1]);
  });

  it("1,000 concurrent unknown tokens cause at most 3 linearizable reads", async () => {
    const service = await closed();
    const authenticator = authenticatorFor(service);
    await Promise.all(Array.from({ length: 1_000 }, (_, at) => authenticator.identify(local(`guess ${at}`))));
    const asked = service.reads.filter(({ consistency }) => consistency === "linearizable");
    expect(asked.length).toBeLessThanOrEqual(3);
  });
});

it("records the last use of a known token, and nothing for an unknown token", async () => {
  const service = new MemoryService();
  await setting(service, "token:shop", { hash: hashOfToken("shop"), may: {} });
  const authenticator = authenticatorFor(service);
  const began = Date.now();
  await authenticator.identify(local("shop"));
  await authenticator.identify(local("unheard of"));
  expect([...authenticator.used.keys()]).toEqual(["shop"]);
  expect(authenticator.used.get("shop")).toBeGreaterThanOrEqual(began);
});

it("reports the latest use of each token across all threads of the node", async () => {
  const service = new MemoryService();
  await setting(service, "token:shop", { hash: hashOfToken("shop"), may: {} });
  const others = [new Map([["shop", 5]]), new Map([["till", 7]]), new Map([["till", 6]])];
  const authenticator = new Authenticator(service, [], { otherUses: async () => others });
  await authenticator.identify(local("shop"));
  expect(await authenticator.usedAtNode()).toEqual(
    new Map([
      ["shop", authenticator.used.get("shop")],
      ["till", 7],
    ]),
  );
});
