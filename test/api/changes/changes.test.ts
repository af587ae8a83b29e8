/** `GET /v1/changes`, and the requests that add to it. */

import { describe, expect, it } from "vitest";
import { ROUTES } from "../../../src/api/routes/all.ts";
import { DAY_MS, NEWEST_VERSION, REASON_HEADER } from "../../../src/base/index.ts";
import { encodePayload, payloadFormat } from "../../../src/state-machine/index.ts";
import { ACME, CreditBench } from "../kits/credit-kit.ts";
import { AS_OPERATOR, expectRefusal, type Headers } from "../kits/kit.ts";
import { type Fields, START } from "../kits/limit-kit.ts";

const SUBJECT = "/v1/subjects/acme";
const PRO = "/v1/plans/pro";
const iso = (time: number): string => new Date(time).toISOString();
const because = (reason: string): Headers => ({ [REASON_HEADER]: encodeURIComponent(reason) });

/** Has the policies `tokens` and `api`, the plans `free` and `pro`, and 7 tokens that acme has used. */
async function start(): Promise<CreditBench> {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.put("api", { max: 5, window: "1m" });
  await api.ok("PUT", "/v1/plans/free", { limits: { tokens: { max: 10 } } });
  await api.ok("PUT", PRO, { limits: { tokens: { max: 500 } } });
  await api.record("e", 7);
  return api;
}

type Case = readonly [name: string, method: string, path: string, body: object | undefined, record: object];

const CASES: readonly Case[] = [
  [
    "an edit of a policy",
    "PATCH",
    "/v1/policies/tokens",
    { max: 200 },
    { kind: "policy", policies: ["tokens"], before: { max: 100, per: "month" }, after: { max: 200 } },
  ],
  [
    "the deletion of a policy",
    "DELETE",
    "/v1/policies/api",
    undefined,
    { kind: "policy", before: { window: "1m" }, after: null, subjects: 0 },
  ],
  [
    "an edit of a plan",
    "PUT",
    PRO,
    { limits: { api: { max: 9 } } },
    { kind: "plan", name: "pro", policies: ["tokens", "api"], after: { limits: { api: { max: 9 } } } },
  ],
  ["an override", "PUT", ACME, { max: 600 }, { kind: "override", before: null, after: { max: 600 } }],
  [
    "an assignment",
    "PATCH",
    SUBJECT,
    { plan: "pro" },
    { subject: "acme", before: {}, after: { plan: "pro" } },
  ],
  ["a grant", "PUT", `${ACME}/grants/g`, { amount: 5 }, { kind: "grant", after: { id: "g", amount: 5 } }],
  ["a reset", "POST", `${ACME}/reset`, undefined, { kind: "reset", before: { used: 7 }, after: { used: 0 } }],
];

describe.for(CASES)("%s", ([, method, path, body, record]) => {
  it("has one record with its first author, however often and by whomever it is repeated", async () => {
    const api = await start();
    const [ann = {}, bob = {}] = await api.tokens({ policies: [""] }, { policies: [""] });
    const earlier = await api.changes("", ann);
    api.service.time += 1_330;
    const key = { "Idempotency-Key": "k" };
    await api.ok(method, path, body, { ...ann, ...key, ...because("ticket 7: 50% für Zoë") });
    const retry = await api.send(method, path, body, { ...bob, ...key, ...because("other") });
    expect(retry.headers.get("idempotency-replayed")).toBe("true");
    await api.ok(method, path, body, bob);
    const [latest, ...rest] = await api.changes("", bob);
    expect(rest).toEqual(earlier);
    expect(latest).toMatchObject({
      ...record,
      at: iso(START + 1_330),
      by: "t0",
      reason: "ticket 7: 50% für Zoë",
    });
  });

  it("is accepted with a reason before cluster version 12, and has no record", async () => {
    const api = await start();
    const earlier = await api.changes();
    api.service.logVersion = 11;
    api.service.about = { clusterVersion: 11 };
    await api.ok(method, path, body, because("early"));
    expect(await api.changes()).toEqual(earlier);
  });
});

it("a dry run, a refusal, usage and the reset of a rate limit add no record", async () => {
  const api = await start();
  await api.limit({ policy: "api", subject: "203.0.113.7" });
  const earlier = await api.changes();
  await api.patch("tokens?dryRun=true", { max: 1 });
  await api.ok("PATCH", `${SUBJECT}?dryRun=true`, { plan: "pro" });
  expect(await api.refusal("PATCH", SUBJECT, { plan: "gold" })).toBe("PLAN_NOT_FOUND");
  expect(await api.refusal("DELETE", `${ACME}/grants/none`)).toBe("GRANT_NOT_FOUND");
  await api.record("f", 1);
  await api.ok("POST", "/v1/policies/api/subjects/203.0.113.7/reset");
  expect(await api.changes()).toEqual(earlier);
});

describe.for([
  { version: 13, isRecorded: true },
  { version: 12, isRecorded: false },
])("in cluster version $version, the reset of a short limit", ({ version, isRecorded }) => {
  async function startShortLimits(): Promise<CreditBench> {
    const api = await start();
    await api.put("daily", { max: 5, per: "day" });
    await api.put("login", { max: 1, window: "1m", blockFor: "1h" });
    api.service.logVersion = version;
    api.service.about = { clusterVersion: version };
    return api;
  }

  it.for(["api", "daily", "login"])(`with a reason is recorded: ${isRecorded} (%s)`, async (policy) => {
    const api = await startShortLimits();
    await api.limit({ policy, subject: "ada" });
    for (const reason of ["ticket 7", "again"])
      await api.ok("POST", `/v1/policies/${policy}/subjects/ada/reset`, undefined, because(reason));
    const records = [
      { reason: "again", before: { used: 0 }, after: { used: 0 } },
      { reason: "ticket 7", policies: [policy], subject: "ada", before: { used: 1 }, after: { used: 0 } },
    ];
    expect(await api.changes("?kind=reset")).toMatchObject(isRecorded ? records : []);
  });

  it(`without a reason is recorded if it lifts a block: ${isRecorded}`, async () => {
    const api = await startShortLimits();
    for (const subject of ["ada", "eve", "eve"]) await api.limit({ policy: "login", subject });
    for (const subject of ["ada", "eve", "eve"])
      await api.ok("POST", `/v1/policies/login/subjects/${subject}/reset`);
    const record = { subject: "eve", before: { blockedUntil: iso(START + 3_600_000) } };
    expect(await api.changes("?kind=reset")).toMatchObject(isRecorded ? [record] : []);
  });

  it(`that is not enforced is recorded if it lifts a block that would return: ${isRecorded}`, async () => {
    const api = await startShortLimits();
    for (const subject of ["eve", "eve"]) await api.limit({ policy: "login", subject });
    await api.patch("login", { enforce: false });
    await api.ok("POST", "/v1/policies/login/subjects/eve/reset");
    expect(await api.changes("?kind=reset")).toHaveLength(isRecorded ? 1 : 0);
  });
});

describe("the header Raftally-Reason", () => {
  it.for([
    ["a stray percent sign", "50% off"],
    ["a line break", "a%0Ab"],
    ["half of a surrogate pair", "%ED%A0%80"],
    ["unencoded bytes", "caf\u00e9"],
    ["201 characters", "x".repeat(201)],
  ])("is refused with %s, even in a dry run", async ([, reason = ""]) => {
    const api = await start();
    for (const query of ["", "?dryRun=true"])
      await expectRefusal(
        await api.send("PUT", ACME + query, { max: 1 }, { [REASON_HEADER]: reason }),
        "INVALID_HEADER",
      );
    expect(await api.changes("?kind=override")).toEqual([]);
  });

  it.for([
    ["200 characters outside the basic plane", "😀".repeat(200), "😀".repeat(200)],
    ["spaces and a byte order mark at its ends", "\ufeff a b ", "a b"],
    ["only spaces", "  ", undefined],
  ])("is accepted with %s", async ([, given = "", stored]) => {
    const api = await start();
    await api.ok("PUT", ACME, { max: 1 }, because(given));
    expect((await api.changes())[0]?.["reason"]).toBe(stored);
  });

  it("is declared by each route that changes a rule, a subject, a token or a webhook", () => {
    const recorded = /^\/v1\/(?:policies|plans|subjects|tokens|access|webhooks|databases|pause)\b(?!.*gate$)/;
    const writes = ROUTES.filter(({ method, path }) => method !== "GET" && recorded.test(path));
    const lacking = writes.filter(
      ({ headers }) => !headers?.parameters?.some(({ name }) => name === REASON_HEADER),
    );
    expect(writes.length).toBeGreaterThan(20);
    expect(lacking.map(({ id }) => id)).toEqual([]);
  });
});

describe("an assignment that a later one has outdated", () => {
  async function startOutdated(): Promise<CreditBench> {
    const api = await start();
    await api.ok("PATCH", SUBJECT, { plan: "pro", asOf: "2030-01-02T00:00:00Z" });
    await api.ok("PATCH", SUBJECT, { plan: "pro", asOf: "2030-01-09T00:00:00Z" });
    return api;
  }

  async function expectOneRecord(api: CreditBench, request: object, record: object): Promise<void> {
    const earlier = await api.changes();
    for (const _ of [1, 2]) expect(await api.ok("PATCH", SUBJECT, request)).toMatchObject({ changed: false });
    expect(await api.changes()).toEqual([expect.objectContaining({ ...record, outdated: true }), ...earlier]);
  }

  it("is recorded once if it changes the plan of an earlier time", async () => {
    const asOf = "2030-01-05T00:00:00.000Z";
    const record = { asOf, before: { plan: "pro" }, after: { plan: "free" } };
    await expectOneRecord(await startOutdated(), { plan: "free", asOf }, record);
  });

  it("is recorded once if it only ends a period", async () => {
    const api = await startOutdated();
    const asOf = "2030-01-05T00:00:00.000Z";
    await expectOneRecord(api, { plan: "pro", anchor: asOf, newPeriod: true, asOf }, { newPeriod: true });
    expect(await api.usage("&at=2030-01-02T00:00:00Z")).toMatchObject([{ end: asOf }]);
  });

  it("has no record if it changes neither", async () => {
    const api = await startOutdated();
    const earlier = await api.changes();
    await api.ok("PATCH", SUBJECT, { plan: "pro", asOf: "2030-01-05T00:00:00Z" });
    expect(await api.changes()).toEqual(earlier);
  });
});

it("repeating an assignment has a record if it takes the zone from an override", async () => {
  const api = await start();
  const assignment = { plan: "pro", zone: "Europe/Berlin" };
  await api.ok("PATCH", SUBJECT, assignment);
  await api.ok("PUT", ACME, { zone: "Asia/Tokyo" });
  for (const _ of [1, 2]) await api.ok("PATCH", SUBJECT, assignment);
  expect((await api.changes("?subject=acme&limit=3")).map(({ kind }) => kind)).toEqual([
    "assignment",
    "override",
    "assignment",
  ]);
});

describe("listing the changes", () => {
  const kinds = async (api: CreditBench, query: string, headers?: Headers): Promise<string> =>
    (await api.changes(query, headers))
      .map(({ kind, subject = "" }) => `${kind}${subject && " "}${subject}`)
      .join();

  it("selects by subject, kind and policy, and merges policies and plans into a subject's history", async () => {
    const api = await CreditBench.start();
    await api.put("tokens/subjects/acme", { max: 1 });
    await api.put("api", { max: 5, window: "1m" });
    await api.put("api/subjects/acme2", { max: 1 });
    await api.grant("g", 5);
    expect(await kinds(api, "?subject=acme")).toBe("grant acme,policy,override acme,policy");
    expect(await kinds(api, "?subject=acme&kind=override&kind=grant")).toBe("grant acme,override acme");
    expect(await kinds(api, "?kind=override")).toBe("override acme2,override acme");
    expect(await kinds(api, "?kind=policy&kind=policy")).toBe("policy,policy");
    expect(await kinds(api, "?policy=api")).toBe("override acme2,policy");
    expect(await api.refusal("GET", "/v1/changes?kind=rule")).toBe("INVALID_QUERY");
    expect(await api.refusal("GET", "/v1/changes?cursor=x")).toBe("INVALID_QUERY");
  });

  it("gives a subject's history only the plans that it has had or scheduled", async () => {
    const api = await start();
    for (const plan of ["team", "gold", "early"])
      await api.ok("PUT", `/v1/plans/${plan}`, { limits: { tokens: { max: 9 } } });
    const plans = async (subject: string): Promise<unknown[]> =>
      (await api.changes(`?subject=${subject}&kind=plan`)).map(({ name }) => name);
    api.service.logVersion = 11;
    await api.ok("PATCH", "/v1/subjects/old", { plan: "early" });
    api.service.logVersion = NEWEST_VERSION;
    await api.ok("PATCH", SUBJECT, { plan: "free" });
    await api.ok("PATCH", SUBJECT, { plan: "pro", next: { plan: "team", from: iso(START + DAY_MS) } });
    expect(await plans("acme")).toEqual(["team", "pro", "free"]);
    expect(await plans("old")).toEqual(["early"]);
    expect(await plans("new")).toEqual([]);
  });

  it("finds the changes of an IPv6 address under its network, and of a long subject under its full name", async () => {
    const api = await start();
    const long = "x".repeat(600);
    for (const subject of ["2001:db8::1", long]) await api.put(`api/subjects/${subject}`, { max: 1 });
    expect(await api.changes("?kind=override&subject=2001:db8::2")).toMatchObject([
      { subject: "2001:db8:0:0::/64" },
    ]);
    expect(await api.changes(`?kind=override&subject=${long}`)).toMatchObject([{ shortened: true }]);
  });

  it.for([1, 7, 1_000])(
    "yields each change once in pages of %i, although changes are made meanwhile",
    async (limit) => {
      const api = await CreditBench.start();
      const count = limit === 1 ? 3 : 209;
      for (let max = 1; max <= count; max++) await api.ok("PUT", ACME, { max });
      const ids: unknown[] = [];
      for (let cursor: unknown = ""; cursor !== undefined;) {
        const page = await api.get(`/v1/changes?limit=${limit}${cursor && `&cursor=${cursor}`}`);
        const changes = page["changes"] as Fields[];
        expect(changes.length).toBeGreaterThan(0);
        ids.push(...changes.map(({ id }) => id));
        cursor = page["next"];
        await api.ok("PUT", ACME, { max: 1_000 + ids.length });
      }
      expect(ids).toEqual(Array.from({ length: count + 1 }, (_, at) => count + 1 - at));
    },
  );

  it("shows a change only to a token for the whole of all its policies, and settings only to the operator", async () => {
    const api = await CreditBench.start();
    await api.put("api", { max: 5, window: "1m" });
    await api.ok("PUT", PRO, { limits: { tokens: { max: 500 }, api: { max: 9 } } });
    await api.grant("g", 5);
    await api.put("api/subjects/gone", { max: 1 });
    await api.ok("DELETE", "/v1/subjects/gone");
    const [own, support, reader, counter, admin] = await api.tokens(
      { read: ["tokens:acme:"], customers: ["tokens:acme:"] },
      { customers: ["tokens:"] },
      { read: [""] },
      { count: [""] },
      { operate: [""] },
    );
    expect(await kinds(api, "", own)).toBe("");
    expect(await kinds(api, "?subject=acme", own)).toBe("");
    expect(await kinds(api, "", support)).toBe("grant acme,policy");
    expect(await kinds(api, "", reader)).toBe("erasure,grant acme,plan,policy,policy");
    expect(await kinds(api, "?kind=token&kind=access", reader)).toBe("");
    expect(await kinds(api, "?limit=2", AS_OPERATOR)).toBe("access,token");
    expect(await kinds(api, "", admin)).toBe(`access${",token".repeat(5)}`);
    await expectRefusal(await api.send("GET", "/v1/changes", undefined, counter), "NOT_ALLOWED");
  });
});

it("no record has the secret or the hash of a token, or a webhook's secret, path or query", async () => {
  const api = await CreditBench.start();
  const send = async (method: string, path: string, body?: object): Promise<Fields> => {
    const response = await api.send(method, path, body, AS_OPERATOR);
    expect(response.ok).toBe(true);
    return (await response.json()) as Fields;
  };
  const { token } = await send("POST", "/v1/tokens", { name: "shop", may: { read: ["a"] }, tenant: "x" });
  const { answer } = (await api.service.read({ kind: "settings" }, "stale")) as { answer: Fields };
  const { hash } = JSON.parse((answer["settings"] as Map<string, string>).get("token:shop") ?? "");
  const first = await send("POST", "/v1/webhooks", {
    url: "https://hooks.example:8443/private-path?key=private-key",
  });
  const second = await send("POST", "/v1/webhooks/default/rotate");
  await send("PATCH", "/v1/webhooks/default", { url: "https://hooks.example:8443/private-other" });
  await send("DELETE", "/v1/webhooks/default");
  await send("DELETE", "/v1/tokens/shop");
  expect(await api.changes("?kind=token&kind=webhook", AS_OPERATOR)).toMatchObject([
    {
      kind: "token",
      by: "operator",
      name: "shop",
      before: { may: { read: ["a"] }, tenant: "x" },
      after: null,
    },
    { kind: "webhook", name: "default", after: null },
    { after: { urlChanged: true } },
    { after: { previousSecretUntil: expect.any(String) } },
    { before: null, after: { host: "hooks.example:8443" } },
    { kind: "token", before: null },
  ]);
  for (const secret of [token, hash, first["secret"], second["secret"], "private-"]) {
    expect(secret).toMatch(/.{8}/);
    expect(api.service.search(secret)).toEqual([]);
  }
});

it("an erasure finds a subject of which only the history is left", async () => {
  const api = await start();
  await api.put("api/subjects/leaver", { max: 1 });
  await api.ok("DELETE", "/v1/policies/api");
  expect(await api.changes("?subject=leaver&limit=2")).toMatchObject([
    { after: null, subjects: 1 },
    { subject: "leaver" },
  ]);
  expect(await api.ok("DELETE", "/v1/subjects/leaver")).toMatchObject({ changed: true });
  expect(api.service.search("leaver")).toEqual([]);
});

it("each record stays for 400 days, even behind the gap of an erasure, and then leaves no row", async () => {
  const api = await CreditBench.start();
  await api.put("tokens/subjects/leaver", { max: 1 });
  api.service.time += DAY_MS;
  await api.ok("PUT", ACME, { max: 1 });
  await api.ok("DELETE", "/v1/subjects/leaver");
  const countAt = async (ms: number): Promise<number> => {
    api.service.time = START + ms;
    const head = {
      format: payloadFormat(NEWEST_VERSION),
      elapsed: 0,
      time: api.service.time,
      workLimit: 10_000,
    };
    api.service.applyEntry(encodePayload({ ...head, items: [] }));
    return (await api.changes()).length;
  };
  expect(await countAt(400 * DAY_MS - 1)).toBe(3);
  expect(await countAt(400 * DAY_MS)).toBe(2);
  expect(await countAt(401 * DAY_MS - 1)).toBe(2);
  expect(await countAt(401 * DAY_MS)).toBe(0);
  expect(api.service.search(":changes")).toEqual([]);
  await api.ok("DELETE", ACME);
  expect(await countAt(801 * DAY_MS - 1)).toBe(1);
  expect(await countAt(801 * DAY_MS)).toBe(0);
});
