import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { listBlocks } from "../../../src/state-machine/index.ts";
import { OPERATOR } from "../kits/kit.ts";
import { UsageBench } from "../kits/usage-kit.ts";

let api: UsageBench;
beforeEach(async () => {
  api = new UsageBench();
  await api.put("login", { max: 1, window: "1m", algorithm: "sliding", blockFor: "15m" });
  return () => api.service.telemetry.close();
});

const lockOut = (subject: string) => api.admitted({ policy: "login", subject }, 2);

async function listAll(limit = 100): Promise<unknown[]> {
  const rows: unknown[] = [];
  for (let cursor = ""; ;) {
    const { subjects, next } = await api.get(`/v1/policies/login/blocked?limit=${limit}${cursor}`);
    expect((subjects as unknown[]).length).toBeLessThanOrEqual(limit);
    rows.push(...(subjects as unknown[]));
    if (next === undefined) return rows;
    cursor = `&cursor=${next}`;
  }
}

it.for([1, 2, 100])(
  "lists each blocked subject once, with its reason and end, in pages of %i",
  async (limit) => {
    for (const subject of ["eve", "mallory", "trent"]) await api.put(`login/subjects/${subject}`, { max: 0 });
    await api.put("login/subjects/vip", { max: 9 });
    await api.put("login/subjects/watched", { max: 0, enforce: false });
    await api.put("other", { max: 1, window: "1m", blockFor: "1h" });
    await api.admitted({ policy: "other", subject: "bob" }, 2);
    await api.limit({ policy: "login", subject: "bob" });
    for (const subject of ["", "a:b", "eve", "2001:db8::1", "vip", "watched"]) await lockOut(subject);
    const until = "2030-01-10T12:15:00.000Z";
    expect(await listAll(limit)).toEqual([
      ...["eve", "mallory", "trent"].map((subject) => ({ subject, reason: "override" })),
      ...["", "2001:db8:0:0::/64", "a:b"].map((subject) => ({ subject, reason: "blockFor", until })),
    ]);
  },
);

it("ends a page early on a busy node, and still lists each blocked subject once", async () => {
  const names = Array.from({ length: 300 }, (_, at) => `${at}`.padStart(3, "0"));
  for (const name of names) {
    await api.put(`login/subjects/off-${name}`, { max: 0 });
    await lockOut(`out-${name}`);
  }
  const readFirst = async () => (await api.get("/v1/policies/login/blocked?limit=1000"))["subjects"];
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  expect(await readFirst()).toHaveLength(300);
  const all = await listAll(1_000);
  now.mockImplementation(() => 25 * api.service.reads.length);
  expect(await readFirst()).toHaveLength(256);
  expect(all).toHaveLength(600);
  expect(await listAll(1_000)).toEqual(all);
});

it("omits a block that is lifted, shortened or over", async () => {
  for (const subject of ["ada", "bob"]) await lockOut(subject);
  await api.ok("POST", "/v1/policies/login/subjects/ada/reset");
  api.service.time += 120_000;
  await lockOut("cy");
  await api.patch("login", { blockFor: "1m" });
  expect(await listAll()).toEqual([{ subject: "cy", reason: "blockFor", until: "2030-01-10T12:03:00.000Z" }]);
  api.service.time += 60_000;
  await api.increment("tick", {});
  expect(await listAll()).toEqual([]);
});

it("ends a page after a number of rows, so that a policy with few blocks cannot exceed a scan's time", () => {
  const keys = ["a\u0001sliding", "b\u0001block", "b\u0001sliding", "c\u0001block"].map((key) => `p:${key}`);
  const source = { page: (_: unknown, __: string, from: string) => keys.filter((key) => key >= from) };
  const read = (after?: string) =>
    listBlocks({ kind: "subjects", blocksOf: "p", after, limit: 9, examinedMax: 2 }, source as never);
  expect([read(), read(read().last)]).toMatchObject([
    { subjects: ["b"], more: true },
    { subjects: ["c"], more: false },
  ]);
});

it("needs the customers permission for the whole policy, an existing policy and its own cursor", async () => {
  const operator = { Authorization: `Bearer ${OPERATOR}` };
  await api.ok("PUT", "/v1/access", { anyone: {} }, operator);
  const statuses = [];
  for (const may of [{ read: [""] }, { customers: ["login:ada:"] }, { customers: ["login:"] }]) {
    const created = await api.send("POST", "/v1/tokens", { name: `t${statuses.length}`, may }, operator);
    const headers = { Authorization: `Bearer ${((await created.json()) as { token: string }).token}` };
    statuses.push((await api.send("GET", "/v1/policies/login/blocked", undefined, headers)).status);
  }
  for (const path of ["none/blocked", "login/blocked?cursor=eA"])
    statuses.push((await api.send("GET", `/v1/policies/${path}`, undefined, operator)).status);
  expect(statuses).toEqual([403, 403, 200, 404, 400]);
});
