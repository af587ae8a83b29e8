import { setImmediate } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { Access } from "../../src/dashboard/live/access.ts";
import { Writer } from "../../src/dashboard/live/writer.ts";
import { configurationOf, sceneView } from "./status-snapshots.ts";

const VIEW = sceneView({ configuration: configurationOf(["n1"]), nodes: { n1: { role: "leader" } } });

it.each([
  ["is skipped if the tab has slept until the idempotency key expired", 1, 1],
  ["reports no double count if the tab sleeps for an hour during the resend", 2, 2],
])(
  "the dashboard's deduplication check, which resends a retried increment, %s",
  async (_, sleepsAt, expected) => {
    vi.useFakeTimers({ toFake: ["Date"] });
    onTestFinished(() => void vi.useRealTimers());
    let sent = 0;
    const respond: typeof fetch = async (url) => {
      if (String(url).endsWith("/v1/cluster")) return Response.json(VIEW.leader?.statusSnapshot?.status);
      if (++sent === sleepsAt) vi.setSystemTime(Date.now() + 3_600_000);
      const body = { key: "k", value: sent, revision: sent, changed: true, index: 1, term: 1 };
      return Response.json(body, { headers: { "idempotency-replayed": String(sent === 1) } });
    };
    const writer = new Writer({ get: () => VIEW, subscribe: () => () => {} }, new Access(() => [], respond));
    await writer.increment("k", 1n);
    await setImmediate();
    expect([sent, writer.totals.countedTwice]).toEqual([expected, 0]);
  },
);
