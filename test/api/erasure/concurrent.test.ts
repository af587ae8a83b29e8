import { setImmediate } from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { WAIT_MS_MAX } from "../../../src/api/steps/bulk-queue.ts";
import { StepSlots } from "../../../src/api/steps/step-slots.ts";
import type { NodeService } from "../../../src/node/service/index.ts";
import { CreditBench } from "../kits/credit-kit.ts";

it("concurrent erasures write 24 steps at a time, share their queries to the members, and remove only their subjects", async () => {
  const api = await CreditBench.start({ notifyAt: [1] });
  const { service } = api;
  const subjects = Array.from({ length: 60 }, (_, at) => `gone-${at}`);
  const events = [...subjects, "kept"].map((subject) => ({ policy: "tokens", subject, event: "e", by: 5 }));
  await api.ok("POST", "/v1/usage", { events });
  const kept = service.search("kept");
  const running = { writes: 0, queries: 0 };
  const peaks = { ...running };
  const observe = async <Result>(
    kind: keyof typeof running,
    work: () => Promise<Result>,
  ): Promise<Result> => {
    peaks[kind] = Math.max(peaks[kind], ++running[kind]);
    await setImmediate();
    return work().finally(() => running[kind]--);
  };
  const write = service.write.bind(service);
  vi.spyOn(service, "write").mockImplementation((command) => observe("writes", () => write(command)));
  const forgotten: string[] = [];
  const nodeService: NodeService = service;
  const queries = vi.spyOn(nodeService, "memberRefusalLogs").mockImplementation((node, { wanted }) => {
    if (node === service.id) forgotten.push(...wanted);
    return observe("queries", async () => ({ kind: "refusalLogs", threads: [] }));
  });
  const results = await Promise.all(
    subjects.map((one) => api.ok("DELETE", `/v1/subjects/${one}?force=true`)),
  );
  for (const result of results) expect(result).toMatchObject({ notices: 1, done: true, missing: [] });
  expect(peaks).toEqual({ writes: 24, queries: (await service.members()).length });
  expect(queries.mock.calls.length / peaks.queries).toBeLessThan(subjects.length);
  expect(forgotten.sort()).toEqual(subjects.toSorted());
  expect([service.search("gone-"), service.search("kept")]).toEqual([[], kept]);
});

it("a request that has waited too long for a slot is refused, and a failure frees its slot", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const slots = new StepSlots(1);
  const failing = slots.run(async () => {
    await setImmediate();
    now.mockReturnValue(WAIT_MS_MAX);
    throw new Error("lost");
  });
  const work = vi.fn(async () => "done");
  expect(await Promise.allSettled([failing, slots.run(work)])).toMatchObject([
    { status: "rejected" },
    { reason: { code: "OVERLOADED" } },
  ]);
  expect(work).not.toHaveBeenCalled();
  expect(await slots.run(work)).toBe("done");
});

it("an erasure that has removed data is not refused for its wait, because the refusal says that nothing has changed", async () => {
  const api = await CreditBench.start({ notifyAt: [1] });
  const record = (event: string) =>
    api.ok("POST", "/v1/usage", { events: [{ policy: "tokens", subject: "gone", event, by: 5 }] });
  await record("first");
  const now = vi.spyOn(performance, "now");
  onTestFinished(() => now.mockRestore());
  const service: NodeService = api.service;
  const read = service.read.bind(service);
  const others: Promise<unknown>[] = [];
  let endStall = (): void => undefined;
  const stall = new Promise<void>((resolve) => {
    endStall = resolve;
  });
  let scans = 0;
  let stalled = 0;
  vi.spyOn(service, "read").mockImplementation(async (query, ...rest) => {
    if (query.kind === "policies" && others.length > 0) {
      stalled++;
      await stall;
    }
    if (query.kind !== "inventory" || ++scans !== 2) return read(query, ...rest);
    // The second scan finds new data, and 24 other erasures take all slots meanwhile.
    await record("second");
    for (let at = 0; at < 24; at++) others.push(api.ok("DELETE", `/v1/subjects/other-${at}`));
    while (stalled < 24) await setImmediate();
    const result = await read(query, ...rest);
    void setImmediate().then(() => {
      now.mockReturnValue(performance.now() + WAIT_MS_MAX);
      endStall();
    });
    return result;
  });
  expect(await api.ok("DELETE", "/v1/subjects/gone?force=true")).toMatchObject({ changed: true });
  await Promise.all(others);
  expect(stalled).toBe(24);
});
