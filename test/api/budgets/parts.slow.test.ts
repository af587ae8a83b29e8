/** Invoices that are divided by a named label, in listings and in webhooks. */

import { describe, expect, it, onTestFinished } from "vitest";
import { WebhookSender } from "../../../src/api/index.ts";
import { until } from "../../support/until.ts";
import { Receiver } from "../../support/webhook-receiver.ts";
import { BudgetBench } from "../kits/budget-kit.ts";
import { AS_OPERATOR } from "../kits/kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const BY_KEY = "/v1/usage?policy=tokens&groupBy=labels.key";

interface Row {
  readonly key: string;
  readonly used: number;
  readonly parts: readonly { readonly label: string | null; readonly used: number }[];
  readonly nextParts?: string;
}

const sum = (parts: Row["parts"]): number => parts.reduce((total, { used }) => total + used, 0);

async function readFurtherParts(api: BudgetBench, { key, nextParts }: Row): Promise<Row["parts"]> {
  if (nextParts === undefined) return [];
  const rows = (await api.get(`${BY_KEY}&partsAfter=${nextParts}`))["usage"] as [Row];
  expect(rows).toMatchObject([{ key }]);
  return [...rows[0].parts, ...(await readFurtherParts(api, rows[0]))];
}

describe("a usage row that is divided by a name", () => {
  it("has a part for each value, and the part null for the rest, but no holds", async () => {
    const api = await BudgetBench.start();
    await api.spend("k2", 5);
    await api.record("a", 7, { labels: { key: "k1", model: "large" } });
    await api.record("refund", -2, { labels: { key: "k1" } });
    await api.spend("k3", 9, { event: "open", hold: "5m" });
    expect([await api.parts("key"), await api.parts("model")]).toEqual([
      { k1: 5, k2: 5 },
      { large: 7, null: 3 },
    ]);
  });

  it("continues after 1,000 values, even for a shortened subject or an earlier period, and all pages add up", async () => {
    const api = await BudgetBench.start();
    const subject = "x".repeat(600);
    await api.useKeys(2_100, subject);
    await api.record("bare", 50, { subject, labels: { key: null } });
    await api.passTo("2030-02-05T00:00:00Z");
    await api.record("later", 3, { subject, labels: { key: "z" } });
    await api.useKeys(1_001);
    const rows = (await api.usage("&since=2030-01-01T00:00:00Z&groupBy=labels.key")) as unknown as Row[];
    const all = await Promise.all(
      rows.map(async (row) => [...row.parts, ...(await readFurtherParts(api, row))]),
    );
    expect(all.map((parts) => new Set(parts.map(({ label }) => label)).size)).toEqual([1_001, 2_101, 1]);
    expect(all.map(sum)).toEqual([1_001, 2_150, 3]);
    expect(all[1]?.at(-1)).toEqual({ label: null, used: 50 });
  });

  it("shows its further parts only to a token that may read its subject, and only for its policy and name", async () => {
    const api = await BudgetBench.start();
    await api.put("other", { max: 1, per: "month" });
    await api.useKeys(1_001);
    const [row] = await api.usage("&groupBy=labels.key");
    const path = `${BY_KEY}&partsAfter=${row?.["nextParts"]}`;
    const others = [path.replace("labels.key", "labels.a"), path.replace("labels.key", "day"), `${path}x`];
    for (const other of [...others, path.replace("tokens", "other")])
      expect(await api.refusal("GET", other)).toBe("INVALID_QUERY");
    const tokens = await api.tokens({ read: ["tokens:acme:"] }, { read: ["tokens:globex:"] });
    for (const target of [path, `${path}&subject=globex`, `${BY_KEY}&subject=acme`])
      expect(await api.statuses(tokens, "GET", target)).toEqual([200, 403]);
  });

  it.for(["labels", "labels.", "labels.Key", "key"])(
    "cannot be requested with groupBy=%s",
    async (groupBy) => {
      const api = await BudgetBench.start();
      expect(await api.refusal("GET", `/v1/usage?policy=tokens&groupBy=${groupBy}`)).toBe("INVALID_QUERY");
    },
  );
});

describe("a webhook", () => {
  const listWebhooks = (api: BudgetBench) => api.ok("GET", "/v1/webhooks", undefined, AS_OPERATOR);

  async function start(webhook: object) {
    const api = await BudgetBench.start({ lateEvents: "3d" });
    api.service.onEntry = () => queueMicrotask(() => api.service.cluster.publish());
    const receiver = await Receiver.start();
    receiver.secret = String(
      (await api.ok("POST", "/v1/webhooks", { url: receiver.url, ...webhook }, AS_OPERATOR))["secret"],
    );
    const errors: unknown[] = [];
    const sender = new WebhookSender(api.service, (error) => errors.push(error), 2);
    onTestFinished(() => {
      sender.close();
      expect(errors).toEqual([]);
    });
    const receive = async (): Promise<Fields & Row> =>
      (await until(() => receiver.accepted[0], "a message")).data as Fields & Row;
    return { api, receiver, receive };
  }

  it("with groupBy gets each period divided by that name", async () => {
    const { api, receive } = await start({ groupBy: "labels.key" });
    await api.record("a", 7, { label: "large", labels: { key: "k1" } });
    await api.record("bare", 2, { labels: { key: null } });
    await api.passTo("2030-02-05T00:00:00Z");
    const [row] = await api.usage("&period=previous&groupBy=labels.key");
    expect(await receive()).toEqual({ policy: "tokens", groupBy: "labels.key", ...row });
    expect(await listWebhooks(api)).toMatchObject({ webhooks: [{ groupBy: "labels.key" }] });
  });

  it("gets parts that add up beyond 1,000 values, and a cursor for the values in its part null", async () => {
    const { api, receive } = await start({ groupBy: "labels.key" });
    await api.useKeys(1_200);
    await api.record("bare", 50, { labels: { key: null } });
    await api.passTo("2030-02-05T00:00:00Z");
    const row = await receive();
    expect(row.parts.slice(1_000)).toEqual([{ label: null, used: 250, otherLabels: 200 }]);
    expect([sum(row.parts), sum(await readFurtherParts(api, row))]).toEqual([row.used, 250]);
  });

  it("sends a parked period by its new groupBy, and the history records each change", async () => {
    const { api, receiver, receive } = await start({});
    const update = (groupBy: string) => api.ok("PATCH", "/v1/webhooks/default", { groupBy }, AS_OPERATOR);
    receiver.respond = ({ data }) => ("groupBy" in data ? 204 : 400);
    await api.record("a", 7, { label: "large", labels: { key: "k1" } });
    await api.passTo("2030-02-05T00:00:00Z");
    await until(
      async () => ((await listWebhooks(api))["webhooks"] as Fields[])[0]?.["parked"] === 1,
      "parking",
    );
    await expect(update("day")).rejects.toThrow("INVALID_BODY");
    await update("labels.key");
    expect((await receive()).parts).toEqual([{ label: "k1", used: 7 }]);
    expect(await update("label")).toMatchObject({ groupBy: "label" });
    const changes = (await api.changes("?kind=webhook", AS_OPERATOR)) as { after: Fields }[];
    expect(changes.map(({ after }) => after["groupBy"])).toEqual([undefined, "labels.key", undefined]);
  });

  it("gets the notice of a budget", async () => {
    const { api, receive } = await start({});
    await api.budget("key=k1", 10, [50]);
    await api.spend("k1", 6);
    expect(await receive()).toMatchObject({
      kind: "budget",
      budget: "key=k1",
      percent: 50,
      used: 6,
      limit: 10,
    });
  });
});
