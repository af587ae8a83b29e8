import { describe, expect, it, vi } from "vitest";
import type { NodeRefusal } from "../../../src/node/service/index.ts";
import { CreditBench } from "../kits/credit-kit.ts";
import { expectRefusal } from "../kits/kit.ts";

const NO_LEADER: NodeRefusal = { kind: "failed", code: "NO_LEADER", detail: "no leader", retryAfterMs: 100 };
const SUBJECTS = 450;

interface Request {
  readonly method: string;
  readonly path: string;
  /** Stores more than one log entry can change. */
  prepare(api: CreditBench): Promise<void>;
  /** The number of counters that the request has yet to change. */
  countLeft(api: CreditBench): Promise<number>;
}

async function recordOverage(api: CreditBench): Promise<void> {
  const events = Array.from({ length: SUBJECTS }, (_, at) => ({
    policy: "tokens",
    subject: `s${at}`,
    event: "e",
    by: 150,
  }));
  await api.ok("POST", "/v1/usage", { events });
}

const REQUESTS: Readonly<Record<string, Request>> = {
  "an erasure": {
    method: "DELETE",
    path: "/v1/subjects/acme?force=true",
    async prepare(api) {
      for (let at = 0; at < SUBJECTS; at++) await api.increment(`tokens:acme:x${at}`, {});
    },
    async countLeft(api) {
      return Number((await api.get("/v1/sum?prefix=tokens:acme:"))["sum"]);
    },
  },
  "apply-expiry": {
    method: "POST",
    path: "/v1/policies/tokens/apply-expiry",
    async prepare(api) {
      await recordOverage(api);
      await api.put("tokens", { max: 100, per: "month", lateEvents: "3d", expires: "400d" });
    },
    async countLeft(api) {
      return Number((await api.ok("POST", "/v1/policies/tokens/apply-expiry?dryRun=true"))["updated"]);
    },
  },
  "a rebill": {
    method: "POST",
    path: "/v1/policies/tokens/rebill",
    async prepare(api) {
      await recordOverage(api);
      for (const max of [1_000, 100]) {
        api.service.time += 60_000;
        await api.put("tokens", { max, per: "month", lateEvents: "3d" });
      }
    },
    async countLeft(api) {
      return (await api.usage("&limit=1000")).filter(({ overage }) => overage === 0).length;
    },
  },
};

describe.each(Object.entries(REQUESTS))("%s that needs several log entries", (_, request) => {
  const { method, path, countLeft } = request;

  async function start(): Promise<CreditBench> {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await request.prepare(api);
    expect(await countLeft(api)).toBe(SUBJECTS);
    return api;
  }

  it("is refused, and changes nothing, if its first write fails", async () => {
    const api = await start();
    api.service.instead = NO_LEADER;
    await expectRefusal(await api.send(method, path), "NO_LEADER");
    api.service.instead = undefined;
    expect(await countLeft(api)).toBe(SUBJECTS);
  });

  it.each(["instead", "refuseReads"] as const)(
    "has an unknown outcome if the leader is lost after its first write, and a repeat completes it (%s)",
    async (failure) => {
      const api = await start();
      api.service.onEntry = () => {
        api.service[failure] = NO_LEADER;
      };
      await expectRefusal(await api.send(method, path), "OUTCOME_UNKNOWN", /NO_LEADER/);
      api.service.onEntry = undefined;
      api.service[failure] = undefined;
      expect(await countLeft(api)).toBeLessThan(SUBJECTS);
      await api.ok(method, path);
      expect(await countLeft(api)).toBe(0);
    },
  );

  it("forwards its other writes instead of redirecting, if another node leads after the first", async () => {
    const api = await start();
    const { service } = api;
    const write = service.write.bind(service);
    vi.spyOn(service, "forward").mockImplementation(write);
    vi.spyOn(service, "write")
      .mockResolvedValue({ kind: "redirect", leader: service.id, url: "http://127.0.0.1:4001" })
      .mockImplementationOnce(write);
    await api.ok(method, path);
    expect(await countLeft(api)).toBe(0);
  });
});
