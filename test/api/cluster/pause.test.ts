import { describe, expect, it, onTestFinished } from "vitest";
import { WebhookSender } from "../../../src/api/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { PAUSED_SETTING } from "../../../src/state-machine/index.ts";
import { memoryCluster } from "../../client/memory-cluster.ts";
import { until } from "../../support/until.ts";
import { Receiver } from "../../support/webhook-receiver.ts";
import { AS_OPERATOR, type Bench, expectRefusal, get, INCREMENT, makeBench, post } from "../kits/kit.ts";

const RESTORED_FROM = "2030-03-01T00:00:00.000Z";
const PAUSE = { kind: "setting", name: PAUSED_SETTING, value: String(Date.parse(RESTORED_FROM)) } as const;

async function startPaused(): Promise<Bench> {
  const bench = makeBench();
  const value = JSON.stringify({ hash: hashOfToken("ops"), may: { read: [""], write: [""], operate: [""] } });
  await bench.service.write({ operation: { kind: "setting", name: "token:ops", value } });
  await bench.service.write({ operation: PAUSE });
  return bench;
}

/** Starts a sender that has one notice to deliver. */
async function startSender(isPaused: boolean) {
  const { client, service } = memoryCluster();
  service.onEntry = () => queueMicrotask(() => service.cluster.publish());
  const receiver = await Receiver.start();
  await client.policies.put("tokens", { max: 100, per: "month", notifyAt: [80] });
  receiver.secret = (await client.webhooks.add(receiver.url)).secret;
  await client.usage.record({ policy: "tokens", subject: "ada", by: 90, event: "e1" });
  if (isPaused) await service.write({ operation: PAUSE });
  const sender = new WebhookSender(service, (error) => expect.fail(String(error)), 2);
  onTestFinished(() => sender.close());
  return { service, receiver };
}

describe("a paused cluster", () => {
  it.for([
    ["POST", INCREMENT],
    ["POST", "/v1/sessions"],
    ["GET", "/v1/counters/hits"],
    ["GET", "/v1/counters?consistency=stale"],
    ["GET", "/v1/watch"],
    ["GET", "/v1/cluster"],
    ["GET", "/v1/permissions"],
    ["GET", "/v1/tokens"],
    ["GET", "/v1/backup"],
    ["GET", "/v1/backup/log"],
    ["GET", "/metrics"],
    ["DELETE", "/v1/pause"],
  ] as const)(
    "refuses %s %s without a token, and even with a token that has operate",
    async ([method, path]) => {
      const { api, service } = await startPaused();
      const { index } = service;
      for (const headers of [{}, { Authorization: "Bearer ops" }]) {
        const problem = await expectRefusal(await api.request(path, { method, headers }), "NO_LEADER");
        expect(problem["paused"]).toBe(true);
      }
      expect(service.index).toBe(index);
    },
  );

  it("is ready, serves the operator, and reports the time of its state", async () => {
    const bench = await startPaused();
    expect((await get(bench, "/readyz")).status).toBe(200);
    expect((await post(bench, INCREMENT, { headers: AS_OPERATOR })).status).toBe(200);
    const status = await (await get(bench, "/v1/cluster", AS_OPERATOR)).json();
    expect(status).toMatchObject({ paused: { restoredFrom: RESTORED_FROM } });
  });

  it("serves everybody after DELETE /v1/pause, which only an operator may repeat", async () => {
    const bench = await startPaused();
    const resume = (headers = {}) => bench.api.request("/v1/pause", { method: "DELETE", headers });
    expect((await resume(AS_OPERATOR)).status).toBe(200);
    bench.service.cluster.publish();
    expect(await (await post(bench, INCREMENT)).json()).toMatchObject({ value: 1 });
    expect(await (await get(bench, "/v1/cluster")).json()).not.toHaveProperty("paused");
    expect((await resume(AS_OPERATOR)).status).toBe(200);
    await expectRefusal(await resume(), "TOKEN_REQUIRED");
  });

  it("sends a webhook only after the resume", async () => {
    const paused = await startSender(true);
    // The paused cluster's sender has had longer than this one needs.
    const running = await startSender(false);
    await until(() => running.receiver.accepted.length === 1, "a running cluster delivers the notice");
    expect(paused.receiver.accepted).toEqual([]);
    await paused.service.write({ operation: { ...PAUSE, value: undefined } });
    await until(() => paused.receiver.accepted.length === 1, "the resumed cluster delivers the notice");
  });
});
