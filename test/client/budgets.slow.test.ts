/** Named labels and budgets in the client, against the real API and state machine. */

import { describe, expect, it } from "vitest";
import type { Labels, RaftallyClient, Reservation, UsageRow } from "../../src/client/index.ts";
import { OPERATOR } from "../api/kits/kit.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const ACME = { policy: "spend", subject: "acme" };
const WEB = { project: "web", key: "k1" };

/** The quota is 1,000, and the budget `project=web` is 600. */
async function start(): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  await cluster.client.policies.put("spend", { max: 1_000, per: "month", labels: ["project", "key"] });
  await cluster.client.budgets.put("spend", "acme", "project=web", { max: 600 });
  return cluster;
}

function reserve(client: RaftallyClient, cost: number, labels: Labels, event = "c1"): Promise<Reservation> {
  return client.reserve([{ ...ACME, cost }], { hold: "5m", event, labels });
}

/** Holds expire with the next log entry. */
async function wait({ client, service }: MemoryCluster, ms: number): Promise<void> {
  service.time += ms;
  await client.increment("tick");
}

async function readParts(client: RaftallyClient, name: string): Promise<UsageRow["parts"]> {
  const [row] = await Array.fromAsync(client.usage.list({ policy: "spend", groupBy: `labels.${name}` }));
  return row?.parts;
}

describe("client.budgets", () => {
  it("keeps an omitted notifyAt, and removes it with null", async () => {
    const { client } = await start();
    const notified = [];
    for (const notifyAt of [[80], undefined, null])
      notified.push((await client.budgets.put("spend", "acme", "total", { max: 9, notifyAt })).notifyAt);
    expect(notified).toEqual([[80], [80], undefined]);
  });

  it("stores a budget whose name needs escapes, accepts it back as it is listed, and deletes it", async () => {
    const { client } = await start();
    const name = "key=a/b?c%";
    const max = 2n ** 62n;
    const stored = await client.budgets.put("spend", "acme", name, { max, notifyAt: [80] });
    expect(stored).toEqual({ name, max, notifyAt: [80], changed: true });
    await client.limit({ ...ACME, cost: 7, labels: { project: null, key: "a/b?c%" } });
    const { budgets } = await client.budgets.page("spend", "acme", { name });
    expect(budgets).toEqual([{ name, max, notifyAt: [80], used: 7n, held: 0n, remaining: max - 7n }]);
    for (const listed of budgets)
      expect(await client.budgets.put("spend", "acme", name, listed)).toMatchObject({ changed: false });
    expect(await client.budgets.delete("spend", "acme", name)).toEqual({ changed: true });
    expect(await client.budgets.delete("spend", "acme", name)).toEqual({ changed: false });
  });

  it("changes nothing in a dry run, and records the reason of a real change", async () => {
    const { client } = await start();
    await client.budgets.put("spend", "acme", "total", { max: 1 }, { dryRun: true });
    await client.budgets.delete("spend", "acme", "project=web", { dryRun: true });
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ name: "project=web" }]);
    await client.budgets.put("spend", "acme", "total", { max: 1 }, { reason: "ticket 7" });
    const { changes } = await client.changes.page({ kind: "budget", limit: 1 });
    expect(changes).toMatchObject([{ name: "total", reason: "ticket 7", after: { max: 1n } }]);
  });

  it("lists all pages of a subject's budgets, and pages through those of all subjects", async () => {
    const { client, connect, fetch } = await start();
    await client.budgets.put("spend", "acme", "key=k1", { max: 1 });
    await client.budgets.put("spend", "zeta", "total", { max: 5 });
    const inShortPages = connect({
      token: OPERATOR,
      fetch: (url, init) => fetch(`${url}`.replace("limit=1000", "limit=1"), init),
    });
    expect(await inShortPages.budgets.list("spend", "acme")).toHaveLength(2);
    const first = await client.budgets.page("spend", "acme", { limit: 1 });
    const last = await client.budgets.page("spend", "acme", { cursor: first.cursor });
    expect(last).toMatchObject({ budgets: [{ name: "project=web" }], cursor: undefined });
    const { cursor } = await client.budgets.ofPolicy("spend", { limit: 1 });
    expect((await client.budgets.ofPolicy("spend", { cursor })).budgets).toEqual([
      { subject: "acme", name: "project=web", max: 600n },
      { subject: "zeta", name: "total", max: 5n },
    ]);
  });

  it.each([
    ["a name that would address the subject", "..", { max: 1 }, "INVALID_KEY"],
    ["a missing max", "total", {}, "INVALID_BODY"],
    ["an unknown field", "total", { max: 1, notify: [80] }, "INVALID_BODY"],
  ])("refuses %s without a request", async (_, name, settings, code) => {
    const { client, sent } = memoryCluster();
    expect(await failure(client.budgets.put("spend", "acme", name, settings as never))).toMatchObject({
      code,
    });
    expect(sent).toEqual([]);
  });
});

it("a policy keeps its list of labels in a put that omits it, and loses it with null", async () => {
  const { client } = await start();
  expect((await client.policies.put("spend", { max: 5, per: "month" })).labels).toEqual(["project", "key"]);
  expect((await client.policies.update("spend", { labels: ["key"] })).labels).toEqual(["key"]);
  expect((await client.policies.put("spend", { max: 5, per: "month", labels: null })).labels).toBeUndefined();
});

describe("a check with labels", () => {
  it("is refused by their budget without an event, and reports the least remaining", async () => {
    const { client } = await start();
    await client.limit({ ...ACME, cost: 550, labels: WEB });
    expect(await client.waitForLimit({ ...ACME, cost: 51 }, { labels: WEB, waitMs: 0 })).toMatchObject({
      allowed: false,
      limit: 1_000n,
      remaining: 50n,
      budget: { name: "project=web", allowed: false, max: 600n, used: 550n, held: 0n, remaining: 50n },
    });
  });

  it("satisfies a listed name with null, but not with undefined", async () => {
    const { client } = await start();
    expect((await client.limit({ ...ACME, labels: { project: "web", key: null } })).allowed).toBe(true);
    const omitted = client.limit({ ...ACME, labels: { project: "web", key: undefined } });
    expect(await failure(omitted)).toMatchObject({ code: "POLICY_CONFLICT" });
  });

  it("accepts equal labels in each limit of a list, and refuses different ones", async () => {
    const { client } = await start();
    await client.policies.put("api", { max: 9, window: "1m" });
    const check = (labels: Labels) =>
      client.limit([{ policy: "api", subject: "acme", labels }, ACME], { labels: WEB });
    expect((await check({ key: "k1", project: "web" })).limits?.[1]?.budget?.used).toBe(1n);
    for (const labels of [{ ...WEB, key: "k2" }, { key: "k1" }, { ...WEB, model: "large" }])
      expect(await failure(check(labels))).toMatchObject({ code: "INVALID_BODY", attempts: [] });
  });

  it.each([
    ["a Map", new Map([["project", "web"]])],
    ["a list", ["project"]],
    ["a function as a value", { project: () => "web" }],
  ])("is refused without a request for %s", async (_, labels) => {
    const error = await failure(memoryCluster().client.limit({ ...ACME, labels: labels as never }));
    expect(error).toMatchObject({ code: "INVALID_BODY", attempts: [] });
  });

  it("keeps its own labels in a shared request, in which an invalid label fails only its own call", async () => {
    const { connect, client: operator, sent } = await start();
    const client = connect({ token: OPERATOR, shareRequests: true });
    const projects = Array.from({ length: 60 }, (_, at) => ["web", "app", "x".repeat(65)][at % 3]);
    const send = (project: string | undefined, at: number) => {
      const labels = { project, key: null };
      return at % 2
        ? client.limit({ ...ACME, labels })
        : client.usage.record({ ...ACME, event: `${at}`, labels });
    };
    await Promise.all(projects.map(() => client.limit({ ...ACME, cost: 0 })));
    sent.length = 0;
    const outcomes = await Promise.allSettled(projects.map(send));
    expect(sent.map(({ line }) => line)).toContain("POST /v1/calls");
    const codes = outcomes.map((outcome) =>
      outcome.status === "rejected" ? outcome.reason.code : "counted",
    );
    expect(codes).toEqual(projects.map((_, at) => (at % 3 === 2 ? "INVALID_BODY" : "counted")));
    expect(await readParts(operator, "project")).toEqual([
      { label: "app", used: 20n },
      { label: "web", used: 20n },
    ]);
  });
});

describe("a reservation with labels", () => {
  it("counts in their budgets if its ticket is settled after the hold has expired, and so does a refund", async () => {
    const cluster = await start();
    const { client } = cluster;
    const labels = { ...WEB };
    const { ticket, at } = await reserve(client, 500, labels);
    labels.project = "another call's";
    await wait(cluster, 600_000);
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ held: 0n }]);
    await client.reservation(JSON.parse(JSON.stringify(ticket))).settle({ spend: 450 });
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ used: 450n, held: 0n }]);
    await client.usage.record({ ...ACME, event: "refund", by: -50, at, labels: ticket.labels });
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ used: 400n }]);
  });

  it.each([
    ["held", 0],
    ["expired", 600_000],
  ])("is settled with added, removed and undefined labels while it is %s", async (_, laterMs) => {
    const cluster = await start();
    const { client } = cluster;
    const call = await reserve(client, 5, WEB);
    await wait(cluster, laterMs);
    await call.settle({}, { labels: { model: "large", key: null, project: undefined } });
    const { events } = await client.events(call.key ?? "");
    expect(events.map(({ labels }) => labels)).toEqual([{ project: "web", model: "large" }]);
  });

  it.each<[string, object, object]>([
    ["a sixth name", { labels: { a: "1", b: "2", c: "3", d: "4" } }, { a: "1", b: "2", c: "3" }],
    ["an invalid name", { labels: { Model: "large", a: "1" } }, { a: "1" }],
    ["an empty value", { labels: { model: "", a: "1", b: "2", c: "3" } }, { a: "1", b: "2", c: "3" }],
    ["a number", { labels: { model: 4 } }, {}],
    ["a line break", { labels: { model: "large\n" } }, {}],
    ["a value of 65 bytes for a reserved name", { labels: { project: `${"é".repeat(32)}x` } }, {}],
    ["an invalid value for a reserved null", { labels: { key: "" } }, {}],
    ["a label of 65 bytes", { label: "x".repeat(65), labels: { a: "1" } }, { a: "1" }],
  ])("is billed once without %s after its hold has expired, and settle throws", async (_, options, added) => {
    const cluster = await start();
    const { client } = cluster;
    const labels = { project: "web", key: null };
    const call = await client.reserve([{ ...ACME, cost: 5 }], { hold: "5m", label: "small", labels });
    await wait(cluster, 600_000);
    for (const _attempt of [1, 2])
      await expect(call.settle({ spend: 9 }, options)).rejects.toThrow(TypeError);
    const { events } = await client.events(call.key ?? "");
    expect(events.map(({ by, label, labels }) => ({ by, label, labels }))).toEqual([
      { by: 9n, label: "small", labels: { project: "web", ...added } },
    ]);
  });

  it("sends the nulls of its ticket, and null in place of an invalid value of a new name", async () => {
    const { connect, fetch } = await start();
    const bodies: string[] = [];
    const client = connect({
      token: OPERATOR,
      fetch: (url, init) => {
        bodies.push(String(init?.body));
        return fetch(url, init);
      },
    });
    const { ticket } = await reserve(client, 5, { project: "web", key: null });
    const call = client.reservation(JSON.parse(JSON.stringify(ticket)));
    await expect(call.settle({}, { labels: { model: "" } })).rejects.toThrow(TypeError);
    expect(bodies.at(-1)).toContain('"labels":{"project":"web","key":null,"model":null}');
  });

  it("is renewed and cancelled without them, and ignores an invalid one if nothing was used", async () => {
    const { client } = await start();
    const call = await reserve(client, 600, WEB);
    expect((await call.renew()).allowed).toBe(true);
    await call.cancel();
    await (await reserve(client, 600, WEB)).settle({ spend: 0 }, { labels: { model: "" } });
    expect(await client.budgets.list("spend", "acme")).toMatchObject([{ used: 0n, held: 0n }]);
  });

  it("keeps them in a retried job whose first hold expires during the retry", async () => {
    const cluster = await start();
    const { client, service, sent } = cluster;
    await reserve(client, 500, WEB);
    sent.length = 0;
    cluster.intercept = (_, send) => {
      if (sent.length === 2) service.time += 600_000;
      return send();
    };
    expect(await reserve(client, 500, WEB)).toMatchObject({ duplicate: false, budget: { held: 500n } });
  });

  it("frees their budgets if it is settled with 0", async () => {
    const { client } = await start();
    await (await reserve(client, 600, WEB)).settle({ spend: 0 }, { labels: { model: "large" } });
    expect((await reserve(client, 600, WEB, "c2")).allowed).toBe(true);
  });

  it("cannot be resized beyond their budget", async () => {
    const { client } = await start();
    const { key = "", event } = await reserve(client, 500, WEB);
    expect(await failure(client.resize(key, { event }, { by: 601 }))).toMatchObject({
      code: "LIMIT_REACHED",
      budget: { name: "project=web", allowed: false, max: 600n },
    });
    expect((await client.resize(key, { event }, { by: 600 })).value).toBe(600n);
  });
});

it("a reservation without labels has the ticket of release 3, and sends no labels, which its nodes would refuse", async () => {
  const { connect, fetch } = memoryCluster();
  const bodies: unknown[] = [];
  const client = connect({
    token: OPERATOR,
    fetch: (url, init) => {
      bodies.push(init?.body);
      return fetch(url, init);
    },
  });
  await client.policies.put("spend", { max: 1_000, per: "month" });
  const { ticket, key, at } = await client.reserve([{ ...ACME, cost: 5 }], { hold: "5m", event: "c1" });
  const limits = [{ ...ACME, by: "5", kind: "period", key, at }];
  expect(ticket).toStrictEqual({ event: "c1", hold: "5m", limits });
  expect(await client.reservation(ticket).settle()).toMatchObject([{ status: "counted" }]);
  expect(bodies.join()).toContain('"event":"c1"');
  expect(bodies.join()).not.toContain("labels");
});

describe("usage that is divided by a name with 2,100 values", () => {
  /** The row has only the beginning of this subject. */
  const subject = "long".repeat(200);
  const query = { policy: "spend", groupBy: "labels.key" } as const;

  async function startWithKeys(): Promise<MemoryCluster> {
    const cluster = await start();
    for (let first = 0; first < 2_100; first += 700) {
      const keys = Array.from({ length: 700 }, (_, at) => `k${first + at}`);
      await cluster.client.usage.record(
        keys.map((key) => ({ ...ACME, subject, event: key, labels: { project: null, key } })),
      );
    }
    const labels = { project: null, key: null };
    const others = [subject, "zeta"].map((subject) => ({
      ...ACME,
      subject,
      event: "unlabelled",
      by: 9,
      labels,
    }));
    await cluster.client.usage.record(others);
    return cluster;
  }

  it("has all parts of each row in list(), and they add up to the row", async () => {
    const { client } = await startWithKeys();
    const rows = await Array.fromAsync(client.usage.list(query));
    expect(rows.map(({ parts, nextParts }) => [parts?.length, nextParts])).toEqual([
      [2_101, undefined],
      [1, undefined],
    ]);
    expect(rows[0]?.parts?.reduce((sum, { used }) => sum + used, 0n)).toBe(2_109n);
  });

  it("makes list() throw if the period is erased between two pages of its parts", async () => {
    const cluster = await startWithKeys();
    cluster.intercept = async (line, send) => {
      if (line.includes("partsAfter")) await cluster.client.subjects.erase(subject, { force: true });
      return send();
    };
    const error = await failure(Array.fromAsync(cluster.client.usage.list(query)));
    expect(error).toMatchObject({ code: "COUNTER_NOT_FOUND" });
  });
});

it("a budget's notice has the budget's name and amounts", async () => {
  const { client } = await start();
  await client.budgets.put("spend", "acme", "key=k1", { max: 100, notifyAt: [80] });
  await client.usage.record({ ...ACME, event: "a", by: 85, labels: WEB });
  expect((await client.notices.page()).notices).toMatchObject([
    { kind: "budget", budget: "key=k1", percent: 80, used: 85n, limit: 100n },
  ]);
});

it("a webhook takes the name by which it divides invoices", async () => {
  const { client } = memoryCluster();
  await client.webhooks.add("http://127.0.0.1:1/hook", { groupBy: "labels.project" });
  expect(await client.webhooks.list()).toMatchObject([{ groupBy: "labels.project" }]);
  expect(await client.webhooks.update("default", { groupBy: "label" })).toMatchObject({ groupBy: "label" });
});
