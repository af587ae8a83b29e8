import { beforeEach, describe, expect, it, vi } from "vitest";
import { OPERATOR } from "../kits/kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const DEFAULT = { max: 2, window: "1h", adopt: true };
const TEXT = { ...DEFAULT, subjects: "text" };
const IP = { ...TEXT, subjects: "ip" };
const [FIRST, SECOND, NETWORK] = ["2001:db8::1", "2001:DB8:0:0:a::2%eth0", "2001:db8:0:0::/64"];
const [FIRST_KEY, NETWORK_KEY] = ["p:2001%3Adb8%3A%3A1:", "p:2001%3Adb8%3A0%3A0%3A%3A/64:"];
const AS_OPERATOR = { Authorization: `Bearer ${OPERATOR}` };

const call = (subject: string) => ({ policy: "p", subject });
const url = (subject: string): string => `/v1/policies/p/subjects/${encodeURIComponent(subject)}`;

let api: UsageBench;
beforeEach(async () => {
  api = new UsageBench();
  await api.put("p", IP);
  return () => api.service.telemetry.close();
});

async function recreate(policy: object): Promise<void> {
  await api.ok("DELETE", "/v1/policies/p", undefined, AS_OPERATOR);
  await api.ok("PUT", "/v1/policies/p", policy, AS_OPERATOR);
}

it("IPv6 addresses of one /64 network share one rate limit, which is read and reset through any of them and reported under the network", async () => {
  await api.limit(call(FIRST));
  expect(await api.admitted(call(SECOND), 2)).toBe(1);
  for (const other of ["2001:db8:0:1::1", `${FIRST}\n`, "acme:1"])
    expect(await api.limit(call(other))).toMatchObject({ used: 1 });
  expect(await api.get(url(SECOND))).toMatchObject({ subject: NETWORK, used: 2 });
  expect(await api.get("/v1/limit/activity")).toMatchObject({ subjects: [{ subject: NETWORK, refused: 1 }] });
  expect(await api.ok("POST", `${url(FIRST)}/reset`)).toMatchObject({ subject: NETWORK, used: 0 });
  expect(await api.admitted(call(SECOND), 3)).toBe(2);
});

it("applies the override of an IPv4 address to its IPv4-mapped IPv6 form, and deletes it through that form", async () => {
  await api.ok("PUT", url("127.0.0.1"), { max: 0 });
  expect(await api.admitted(call("::ffff:127.0.0.1"), 1)).toBe(0);
  expect(await api.ok("DELETE", url("::ffff:7f00:1"))).toEqual({ changed: true });
});

it("counts a usage event once, in the billing period of the /64 network, if it is sent for two IPv6 addresses of that network", async () => {
  await recreate({ max: 9, per: "month", subjects: "ip" });
  expect(await api.ok("PATCH", url(FIRST), { anchor: "2030-01-05" })).toMatchObject({ subject: NETWORK });
  const events = [SECOND, FIRST].map((subject) => ({ ...call(subject), event: "a" }));
  expect(await api.ok("POST", "/v1/usage", { events })).toMatchObject({
    results: [{ status: "counted" }, { status: "duplicate" }],
  });
  expect(await api.get(url(NETWORK))).toMatchObject({ used: 1, resetAt: "2030-02-05T00:00:00.000Z" });
});

it("POLICY_CONFLICT refuses an IP policy's override for a range such as 10.0.0.0/8, and switching a policy between IP and text subjects", async () => {
  for (const network of ["10.0.0.0/8", "2001:db8::/48"])
    expect(await api.refusal("PUT", url(network), { max: 0 })).toBe("POLICY_CONFLICT");
  expect(await api.refusal("PUT", "/v1/policies/p", TEXT)).toBe("POLICY_CONFLICT");
  await recreate(TEXT);
  expect(await api.refusal("PATCH", "/v1/policies/p", { subjects: "ip" })).toBe("POLICY_CONFLICT");
  await api.ok("PUT", url("10.0.0.0/8"), { max: 0 });
});

it("a policy that is re-created with or without subjects: ip counts per network or per address accordingly, and still replays earlier retries", async () => {
  const keyed = async () => [
    // `network` follows the current policy, and is not part of the remembered outcome.
    { ...(await api.limit(call(FIRST), { "Idempotency-Key": "check" })), network: undefined },
    (await api.ok("PUT", url(FIRST), { max: 7 }, { "Idempotency-Key": "override" }))["changed"],
  ];
  const original = await keyed();
  for (const policy of [TEXT, IP]) {
    await recreate(policy);
    await api.limit(call(FIRST));
    expect(await keyed()).toEqual(original);
  }
  expect(await api.counters()).toEqual({ [`${FIRST_KEY}window`]: 1, [`${NETWORK_KEY}window`]: 2 });
});

it("a token for one IPv6 address gets 403 if the policy counts that address's whole /64 network", async () => {
  const may = { limit: [FIRST_KEY], policies: [FIRST_KEY] };
  const created = await api.send("POST", "/v1/tokens", { name: "t", may }, AS_OPERATOR);
  const headers = { Authorization: `Bearer ${((await created.json()) as { token: string }).token}` };
  await api.ok("PUT", "/v1/access", { anyone: {} }, AS_OPERATOR);
  for (const policy of [IP, TEXT, IP]) {
    await recreate(policy);
    for (const [method, path, body] of [
      ["POST", "/v1/limit", call(FIRST)],
      ["PUT", url(FIRST), { max: 9 }],
      ["GET", url(FIRST)],
      ["POST", `${url(FIRST)}/reset`],
    ] as const)
      expect((await api.send(method, path, body, headers)).status, path).toBe(policy === IP ? 403 : 200);
  }
});

describe.each([
  ["203.0.113.7", "203.0.113.7"],
  ["[::ffff:203.0.113.7]", "203.0.113.7"],
  [`[${FIRST}]`, NETWORK],
])("the subject %s with a port", (address, network) => {
  const at = (port: number) => call(`${address}:${port}`);
  const segment = `${address}:1`.replaceAll(":", "%3A");

  it("shares the limit of its address, which is read and reset through any port", async () => {
    expect(await api.limit(at(1))).toMatchObject({ used: 1, network });
    expect([await api.admitted(call(network), 1), await api.admitted(at(2), 1)]).toEqual([1, 0]);
    expect(await api.get(url(at(3).subject))).toMatchObject({ used: 2 });
    await api.ok("POST", `${url(at(4).subject)}/reset`);
    expect(await api.admitted(at(5), 3)).toBe(2);
  });

  it("counts by itself under a policy for text, and follows a policy that is re-created", async () => {
    for (const policy of [TEXT, IP, TEXT]) {
      await recreate(policy);
      expect((await api.limit(at(1)))["network"]).toBe(policy === IP ? network : undefined);
    }
    expect(await api.counters()).toEqual({
      [`p:${segment}:window`]: 2,
      [`p:${network.replaceAll(":", "%3A")}:window`]: 1,
    });
  });

  it("counts as its address in /v1/calls, right after its policy for text was re-created for IP addresses", async () => {
    await recreate(TEXT);
    await api.limit(at(1));
    await recreate(IP);
    const calls = [{ path: "/v1/limit", body: at(1) }];
    expect(await api.ok("POST", "/v1/calls", { calls })).toMatchObject({
      results: [{ body: { used: 1, network } }],
    });
  });

  it("counts as its address at a starting node, whose state still lacks the policy", async () => {
    const read = api.service.read.bind(api.service);
    vi.spyOn(api.service, "read").mockImplementation((query, consistency) => {
      const isBehind = query.kind === "rules" && consistency === "stale";
      return read(isBehind ? { ...query, subjects: [{ policy: "missing" }] } : query, consistency);
    });
    expect(await api.limit(at(1))).toMatchObject({ used: 1, network });
  });

  it("counts a retry once, and settles a hold where it was made", async () => {
    await recreate({ max: 9, per: "month", subjects: "ip" });
    for (const port of [1, 2]) await api.limit(at(port), { "Idempotency-Key": "k" });
    await api.limit({ ...at(1), cost: 5, event: "a", hold: "1m" });
    expect(await api.get(url(network))).toMatchObject({ used: 1, held: 5 });
    await api.ok("POST", "/v1/usage", { ...at(1), event: "a", by: 3 });
    expect(await api.get(url(network))).toMatchObject({ used: 4, remaining: 5 });
  });

  it("keeps its stored usage and override readable and removable, and can get a plan", async () => {
    await recreate({ max: 9, per: "month", subjects: "ip" });
    const { subject } = at(1);
    const key = `p:${segment}:${new Date(api.service.time).toISOString().slice(0, 7)}`;
    await api.ok("POST", `/v1/counters/${encodeURIComponent(key)}/increment`, { by: 4 });
    await api.ok("PUT", url(subject), { max: 7 });
    await api.ok("PUT", "/v1/plans/pro", { limits: { p: { max: 20 } } });
    await api.ok("PATCH", `/v1/subjects/${encodeURIComponent(subject)}`, { plan: "pro" });
    expect(await api.get(`/v1/subjects/${encodeURIComponent(subject)}`)).toMatchObject({ plan: "pro" });
    expect(await api.get(`/v1/usage?policy=p&subject=${encodeURIComponent(subject)}`)).toMatchObject({
      usage: [{ subject, used: 4 }],
    });
    expect(await api.get(url(subject))).toMatchObject({ subject, override: { max: 7 } });
    expect(await api.ok("DELETE", url(subject))).toEqual({ changed: true });
    await api.ok("DELETE", `/v1/subjects/${encodeURIComponent(subject)}?force=true`);
    expect(await api.counters()).toEqual({});
  });

  it("needs a permission for both spellings", async () => {
    const prefixes = [`p:${segment}:`, `p:${network.replaceAll(":", "%3A")}:`];
    await api.ok("PUT", "/v1/access", { anyone: {} }, AS_OPERATOR);
    const statuses = [];
    for (const [number, own] of [prefixes.slice(0, 1), prefixes.slice(1), prefixes].entries()) {
      const body = { name: `t${number}`, may: { limit: own, policies: own } };
      const created = await api.send("POST", "/v1/tokens", body, AS_OPERATOR);
      const headers = { Authorization: `Bearer ${((await created.json()) as { token: string }).token}` };
      statuses.push((await api.send("POST", "/v1/limit", at(1), headers)).status);
      statuses.push((await api.send("GET", url(at(1).subject), undefined, headers)).status);
    }
    expect(statuses).toEqual([403, 403, 403, 403, 200, 200]);
  });
});

describe("a new rate limit without subjects", () => {
  beforeEach(() => recreate(DEFAULT));

  it("counts an IPv6 client by its network, and blocks the mapped form of a blocked address", async () => {
    await api.limit(call(FIRST));
    await api.ok("PUT", url("203.0.113.7"), { max: 0 });
    expect([await api.admitted(call(SECOND), 2), await api.admitted(call("::ffff:203.0.113.7"), 1)]).toEqual([
      1, 0,
    ]);
    await api.ok("PUT", "/v1/plans/pro", { limits: { p: {} } });
    expect(await api.refusal("PATCH", `/v1/subjects/${FIRST}`, { plan: "pro" })).toBe("PLAN_CONFLICT");
    await api.ok("PATCH", "/v1/subjects/7::42", { plan: "pro" });
  });

  it("keeps IDs and ports apart", async () => {
    for (const subject of ["7::42", "7::43", "2001::42", "2001::43", "10.0.0.1:5432", "10.0.0.1:5433"])
      expect(await api.limit(call(subject)), subject).toMatchObject({ used: 1 });
  });

  it.for([DEFAULT, TEXT, IP])("keeps the mode of %j through a PUT without the field", async (policy) => {
    await recreate(policy);
    const { subjects, subjectMode } = await api.put("p", { ...DEFAULT, max: 3 });
    expect([subjects, subjectMode]).toEqual([
      policy === IP ? "ip" : undefined,
      Reflect.get(policy, "subjects") ?? "auto",
    ]);
  });

  it("replays its creation", async () => {
    const create = () => api.send("PUT", "/v1/policies/q", DEFAULT, { "Idempotency-Key": "k" });
    await create();
    expect((await create()).headers.get("idempotency-replayed")).toBe("true");
  });
});
