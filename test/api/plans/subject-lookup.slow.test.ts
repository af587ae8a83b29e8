/** The search for subjects, their refusals and `raftally subject`, on a real node. */

import { afterAll, beforeAll, expect, it } from "vitest";
import { RaftallyClient, type Rights } from "../../../src/client/index.ts";
import { startTestNode, type TestNode } from "../../../src/testing/index.ts";
import { raftally } from "../../cli/terminal.ts";
import { CUSTOMER_NOW, createCustomer } from "../../support/customer.ts";

let node: TestNode;
let client: RaftallyClient;
let tokens = 0;

beforeAll(async () => {
  node = await startTestNode({ now: CUSTOMER_NOW });
  client = await createCustomer(node);
  await client.policies.put("ip", { max: 1, window: "1d", algorithm: "bucket", subjects: "ip" });
  await client.subjects.update("x-plan", { plan: "pro" });
  await client.policies.override("api", "x-override", { max: 1 });
  await client.grants.put("tokens", "x-grant", "g", { amount: 1 });
  await client.limit({ policy: "ip", subject: "x-bucket" });
  await client.limit({ policy: "tokens", subject: "x-Ü:%" });
  await client.limit({ policy: "api", subject: "x-refused", cost: 61 });
  await client.increment("api:x-plain");
  await client.setAccess({});
}, 120_000);
afterAll(() => node.stop());

const run = (line: string, token = node.token) =>
  raftally(line.split(" "), { RAFTALLY_URL: node.url, RAFTALLY_TOKEN: token });

async function search(text: string, may: Rights = { read: [""] }): Promise<string[]> {
  const { token } = await client.createToken(`t${tokens++}`, may);
  const { subjects } = await new RaftallyClient({ urls: [node.url], token, discoverMs: 0 }).subjects.search(
    text,
  );
  return subjects.map(({ subject }) => subject);
}

it.each([
  [{ read: [""] }, ["x-bucket", "x-grant", "x-override", "x-plan", "x-refused", "x-Ü:%"]],
  [{ policies: ["ap"] }, ["x-override", "x-refused"]],
  [{ read: ["tokens:x-p", "api:x-override:"] }, ["x-override", "x-plan"]],
  [{ read: ["tokens:x-:", "tokens:x-grant:2030"], write: [""] }, []],
])(
  "a subject search by a token with the permissions %j returns only the subjects whose keys those prefixes cover",
  async (may, found) => {
    expect(await search("-", may)).toEqual(found);
  },
);

it("searches subject names case-insensitively, without matching a key's escapes or period suffix", async () => {
  expect([await search("ü:"), await search("3A"), await search("2030")]).toEqual([["x-Ü:%"], [], []]);
});

it.for([
  ["2001:db8::7", "2001:db8:0:0::/64"],
  ["[2001:DB8:0:0:1::8]:443", "2001:db8:0:0::/64"],
  ["::ffff:10.0.0.7", "10.0.0.7"],
] as const)("a search for the address %s finds %s, in which it is counted", async ([address, counted]) => {
  await client.limit({ policy: "ip", subject: address });
  expect(await search(address)).toEqual([counted]);
  expect(await search(address, { read: ["api:"] })).toEqual([]);
});

it("raftally subject shows a bucket's rule as it was written, with the subject's own max", async () => {
  await client.policies.put("mail", { max: 500, window: "1h", algorithm: "bucket", burst: 3 });
  await client.policies.override("mail", "sender", { max: 900 });
  expect((await run("subject nobody")).out).toMatch(/^mail +500 +1h +3 +policy +0 +0 +3 /m);
  expect((await run("subject sender")).out).toMatch(/^mail +900 +1h +3 +override /m);
  await client.policies.delete("mail");
});

it("finds a subject that has only budgets, but not by the name of a budget", async () => {
  await client.policies.update("tokens", { labels: ["key"] });
  for (const name of ["key=zebra", "total"]) await client.budgets.put("tokens", "thrifty", name, { max: 1 });
  await client.policies.update("tokens", { labels: null });
  expect([await search("rift"), await search("zebra")]).toEqual([["thrifty"], []]);
  expect(await search("rift", { read: ["tokens:acme:"] })).toEqual([]);
});

it("a subject search that matches 201 names ranks the exact match first, and a narrower search finds names at the end of the sort order", async () => {
  const names = ["b", ...Array.from({ length: 100 }, (_, at) => [`ab${at}`, `b${at}`]).flat()];
  await client.usage.record(names.map((subject) => ({ policy: "tokens", subject, event: "e" })));
  const { subjects, more } = await client.subjects.search("b");
  expect([subjects[0]?.subject, subjects.length, more]).toEqual(["b", 20, true]);
  expect(await search("99")).toEqual(["ab99", "b99"]);
});

it("listing a plan's 1,001 subjects returns all of them across pages, and a restricted token gets only those that it may see", async () => {
  await client.plans.put("many", { limits: { jobs: { max: 1 } } });
  const names = Array.from({ length: 1_001 }, (_, at) => `m:${at}`).sort();
  for (let at = 0; at < names.length; at += 100)
    await Promise.all(
      names.slice(at, at + 100).map((name) => client.subjects.update(name, { plan: "many" })),
    );
  await client.subjects.update("later", { next: { plan: "many", from: "2040-01-01T00:00:00Z" } });
  expect((await run("plan subjects many")).out.trim().split("\n")).toEqual(names);
  const { token } = await client.createToken("some", { customers: ["jobs:m%3A100", "api:"] });
  expect((await run("plan subjects many --json", token)).out.trim()).toBe(
    '{"subject":"m:100"}\n{"subject":"m:1000"}',
  );

  const get = async (query: string) => {
    const headers = { Authorization: `Bearer ${token}` };
    return (await (await fetch(`${node.url}/v1/subjects?${query}`, { headers })).json()) as Record<
      string,
      unknown
    >;
  };
  const { next, ...first } = await get("plan=many&limit=1");
  expect([first, await get(`plan=many&cursor=${next}`)]).toEqual([
    { subjects: [{ subject: "m:100" }], more: true },
    { subjects: [{ subject: "m:1000" }], more: false },
  ]);
  for (const query of ["plan=pro", "plan=unknown"])
    expect(await get(query)).toMatchObject({ code: "PLAN_NOT_FOUND" });
  for (const query of [
    `plan=pro&cursor=${next}`,
    "plan=many&cursor=x",
    "plan=many&search=m",
    "limit=1",
    "plan=",
  ])
    expect(await get(query)).toMatchObject({ code: "INVALID_QUERY" });
});

it("after 11 refused checks of an IPv6 address, another address of its network lists the latest 10, and the time of the dropped one as since", async () => {
  const check = { policy: "ip", subject: "fd00::1" };
  await client.limit({ ...check, cost: 2 });
  const [dropped] = (await client.subjects.refusals("fd00::2")).refusals;
  for (let cost = 3; cost <= 12; cost++) await client.limit({ ...check, cost });
  const { refusals, since } = await client.subjects.refusals("fd00::2");
  expect([refusals.length, since]).toEqual([10, dropped?.at]);
});

it("lists only the usage periods that end after the since parameter", async () => {
  const query = { policy: "tokens", subject: "acme", since: "2030-02-01T00:00:00Z" };
  expect((await client.usage.page(query)).usage.map(({ used }) => used)).toEqual([10_500n, 52_600n]);
  await expect(client.usage.page({ ...query, period: "previous" })).rejects.toMatchObject({
    code: "INVALID_QUERY",
  });
});

it("raftally subject prints a subject's limits, grants, periods and refusals", async () => {
  const { out } = await run("subject acme");
  for (const line of [
    /tokens +3000 +2400 +50000 +10$/m,
    /^tokens +50000 .*2030-04-01T00:00/m,
    /order-7 +live +5000 +2400/,
    /2030-02 +2030-03-01T\S+ +10500 .* 500 +true/,
    /2030-02 +@<b>a,"b" +11000/,
    /2030-03-01 +1230/,
    /embeddings +\d/,
  ])
    expect(out).toMatch(line);
  expect((await run("subject CME")).error).toContain("acme");
  const { token } = await client.createToken("support", { policies: ["tokens:"] });
  expect(JSON.parse((await run("subject acme --json", token)).out)).toMatchObject({
    plan: "pro",
    refusals: [{ cost: 3_000 }],
    grants: [{ id: "order-7" }],
    periods: [],
  });
});

it("GET of a subject shows a token bucket's burst as the limit, with the refill time at the override's rate, or 0 if the override has max: 0", async () => {
  await client.policies.put("bursts", { max: 60, window: "1h", algorithm: "bucket", burst: 10 });
  const read = async (max: number) => {
    await client.policies.override("bursts", "globex", { max });
    return (await client.subjects.get("globex")).limits.find(({ policy }) => policy === "bursts");
  };
  expect([await read(0), await read(120)]).toMatchObject([
    { limit: 0n, source: "override" },
    { limit: 10n, window: "5m", source: "override" },
  ]);
});

it("raftally subject prints the running period and the 12 before it", async () => {
  await client.policies.put("daily", { max: 9, per: "day" });
  const days = Array.from({ length: 21 }, (_, day) => new Date(Date.UTC(2030, 2, 21 - day)));
  await client.usage.record(
    days.map((at) => ({ policy: "daily", subject: "initech", event: at.toISOString(), at })),
  );
  expect((await run("subject initech")).out.match(/(?<=^daily:initech:)\S+(?= +2030)/gm)).toEqual(
    days.slice(0, 13).map((at) => at.toISOString().slice(0, 10)),
  );
});

const SPEND = "limit P S --cost 90";
const GRANT = "grant add P S order 100";

it.each([
  ["a full fixed window is logged with the cause 'rate'", "fixed", "rate", "--max 100 --window 1h", [SPEND]],
  [
    "an empty token bucket is logged with the cause 'rate'",
    "bucket",
    "rate",
    "--max 100 --window 30d --algorithm bucket",
    [SPEND],
  ],
  [
    "a used-up monthly quota is logged with the cause 'allowance'",
    "quota",
    "allowance",
    "--max 100 --per month",
    [SPEND],
  ],
  [
    "spent prepaid credit is logged with the cause 'credit'",
    "prepaid",
    "credit",
    "--max 0 --per month",
    [GRANT, SPEND],
  ],
  [
    "a prepaid policy without grants is logged with the cause 'credit'",
    "unpaid",
    "credit",
    "--max 0 --per month",
    [],
  ],
  [
    "a used-up quota and top-up is logged with the cause 'credit'",
    "topped-up",
    "credit",
    "--max 5 --per month",
    [GRANT, SPEND],
  ],
  [
    "an overage cap is logged with the cause 'overage'",
    "capped",
    "overage",
    "--max 50 --per month --max-overage 40",
    [SPEND],
  ],
  [
    "fully reserved credit is logged with the cause 'holds'",
    "reserved",
    "holds",
    "--max 0 --per month",
    [GRANT, `${SPEND} --event e --hold 1h`],
  ],
  [
    "a used-up quota with a small hold is logged with the cause 'allowance'",
    "small-hold",
    "allowance",
    "--max 100 --per month",
    [SPEND, "limit P S --event e --hold 1h"],
  ],
  [
    "occupied slots is logged with the cause 'concurrency'",
    "slots",
    "concurrency",
    "--max 100 --algorithm concurrent",
    [`${SPEND} --event e --hold 1h`],
  ],
  [
    "a lockout is logged with the cause 'blocked'",
    "login",
    "blocked",
    "--max 100 --window 1h --block-for 1h",
    [SPEND],
  ],
  [
    "a limit below the cost is logged with the cause 'tooLarge'",
    "tiny",
    "tooLarge",
    "--max 19 --per month",
    [],
  ],
  [
    "a budget is logged with the cause 'budget'",
    "budgeted",
    "budget",
    "--max 100 --per month",
    ["budget set P S total 15"],
  ],
  ["a window with max 0 is logged with the cause 'disabled'", "off", "disabled", "--max 0 --window 1h", []],
  [
    "an override of max 0, despite credit, is logged with the cause 'disabled'",
    "suspended",
    "disabled",
    "--max 5 --per month",
    [GRANT, "policy override P S --max 0"],
  ],
])("a limit check that is refused by %s", async (_, name, cause, rule, steps) => {
  const runNamed = (line: string) => run(line.replace(/\b[PS]\b/g, name));
  for (const line of [`policy set P ${rule}`, ...steps])
    expect(await runNamed(line)).toMatchObject({ exitCode: 0 });
  expect((await runNamed("limit P S --cost 20")).error).toBeMessage(`limit explains ${name}`, "20");
  await expect.poll(() => client.subjects.refusals(name)).toMatchObject({ refusals: [{ cause }] });
  const { out } = await runNamed("subject S");
  expect(/^Refused by.*/m.exec(out)?.[0]).toBeMessage(`subject explains ${name}`, "20");
  if (name === "prepaid") expect(out).toMatch(/^prepaid +0 .* 10 +- +true$/m);
});
