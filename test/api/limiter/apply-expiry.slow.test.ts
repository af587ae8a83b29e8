/** The time starts on 10 January 2030. */

import { describe, expect, it, onTestFinished, vi } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const APPLY = "/v1/policies/tokens/apply-expiry";
const at = (day: string): string => `2030-${day}T00:00:00.000Z`;
const codes = ({ warnings = [] }: Fields): unknown[] => (warnings as Fields[]).map(({ code }) => code);
const closed = (api: CreditBench): Promise<Fields> =>
  api.get(`/v1/usage?policy=tokens&closedFrom=${at("01-01")}`);

/** acme has usage in January, February and March, and it is 10 March. */
async function startWithThreeMonths(): Promise<CreditBench> {
  const api = await CreditBench.start({ lateEvents: "3d" });
  for (const month of ["01", "02", "03"]) {
    await api.passTo(at(`${month}-10`));
    await api.record(`e${month}`, 150);
  }
  return api;
}

describe("a change of a policy's expires", () => {
  it("gets the warning EXPIRES_CHANGED if it is a reduction, and deletes nothing", async () => {
    const api = await startWithThreeMonths();
    expect(codes(await api.patch("tokens", { expires: "35d" }))).toEqual(["EXPIRES_CHANGED"]);
    for (const expires of ["400d", null]) expect(codes(await api.patch("tokens", { expires }))).toEqual([]);
    await api.patch("tokens", { expires: "35d" });
    await api.passTo(at("12-01"));
    expect(Object.keys(await api.counters())).toHaveLength(3);
  });

  it("keeps the longer TTL that a direct write of cluster version 10 has given a counter", async () => {
    const api = await CreditBench.start({ expires: "40d" });
    await api.record("e", 5);
    api.service.logVersion = 10;
    await api.service.write({ operation: { kind: "expire", key: "tokens:acme:2030-01", expiry: undefined } });
    api.service.logVersion = 11;
    await api.patch("tokens", { expires: "60d" });
    expect(await api.get("/v1/counters/tokens:acme:2030-01")).not.toHaveProperty("expiresAt");
  });

  it("reaches no stored period in cluster version 10", async () => {
    const api = await CreditBench.start({ expires: "40d" });
    await api.record("e", 5);
    const before = await api.counters();
    api.service.logVersion = 10;
    await api.patch("tokens", { expires: "400d" });
    await api.passTo(at("03-12"));
    expect(await api.counters()).toEqual(before);
    await api.passTo(at("03-14"));
    expect(await api.counters()).toEqual({});
  });

  it("gets no such warning for a new policy, or if expires stays as it is", async () => {
    const api = await CreditBench.start();
    const fields = { max: 1, per: "month", expires: "400d" };
    expect(codes(await api.put("other", fields))).toEqual([]);
    expect(codes(await api.put("other", { ...fields, max: 2 }))).toEqual([]);
  });
});

describe("applying a policy's expiry", () => {
  it("removes the overdue periods at once, as its dry run has said, and reports warn from that entry on", async () => {
    const api = await startWithThreeMonths();
    await api.patch("tokens", { expires: "35d" });
    const { digest } = api.service;
    expect(await api.ok("POST", `${APPLY}?dryRun=true`)).toEqual({ updated: 2, removed: 1 });
    expect([api.service.digest, codes(await closed(api))]).toEqual([digest, []]);
    expect(await api.ok("POST", APPLY)).toEqual({ updated: 2, removed: 1 });
    const report = await closed(api);
    expect(report).toMatchObject({ usage: [{ key: "tokens:acme:2030-02", overage: 50 }] });
    expect(codes(report)).toEqual(["PERIODS_EXPIRED"]);
    expect(await api.get("/v1/counters/tokens:acme:2030-03")).toMatchObject({
      value: 150,
      expiresAt: at("05-06"),
    });
    expect(await api.ok("POST", APPLY)).toEqual({ updated: 0, removed: 0 });
  });

  it("lets all rows of the periods go, including those whose counters were deleted", async () => {
    const api = await startWithThreeMonths();
    api.service.logVersion = 10;
    await api.ok("DELETE", "/v1/counters/tokens:acme:2030-01");
    api.service.logVersion = 11;
    await api.patch("tokens", { expires: "35d" });
    expect(await api.ok("POST", APPLY)).toEqual({ updated: 2, removed: 0 });
    for (const day of ["06-01", "08-01", "08-02"]) await api.passTo(at(day));
    expect(api.service.search("acme")).toEqual([]);
  });

  it.for(["400d", null])(
    "keeps the running month and its event IDs after cluster version 10 has raised expires to %s",
    async (expires) => {
      const api = await CreditBench.start({ lateEvents: "3d", expires: "34d" });
      api.service.logVersion = 10;
      await api.record("e", 5);
      await api.patch("tokens", { expires });
      expect(await api.ok("POST", APPLY)).toEqual({ updated: 1, removed: 0 });
      await api.passTo(at("12-01"));
      const report = await closed(api);
      expect([report["usage"], codes(report)]).toMatchObject([[{ used: 5 }], []]);
      expect(await api.record("e", 5, { at: at("01-10") })).toMatchObject({ status: "duplicate" });
    },
  );

  it("does not revive an expired period, whose events would count again", async () => {
    const api = await CreditBench.start({ expires: "10d" });
    await api.record("e", 5);
    await api.passTo(at("02-12"));
    await api.patch("tokens", { expires: "400d" });
    const periods = [{ subject: "acme", name: "2030-01" }];
    await api.service.write({ operation: { kind: "applyExpiry", policy: "tokens", periods } });
    expect(await api.tryRecord("e", 5, { at: at("01-10") })).toMatchObject({ status: "tooLate" });
  });

  it("reaches adopted counters that no check has stored, and leaves counters that are no periods", async () => {
    const api = new CreditBench();
    for (const name of ["2029-06", "2029-12", "2029-06~old", "total"])
      await api.increment(`tokens:acme:${name}`, {});
    await api.put("tokens", { max: 100, per: "month", lateEvents: "3d", adopt: true });
    await api.patch("tokens", { expires: "35d" });
    expect(await api.ok("POST", APPLY)).toEqual({ updated: 1, removed: 1 });
    await api.passTo(at("02-06"));
    expect(Object.keys(await api.counters())).toEqual(["tokens:acme:2029-06~old", "tokens:acme:total"]);
    expect(codes(await closed(api))).toEqual(["PERIODS_EXPIRED"]);
  });

  it("responds with a cursor after 2 s, and takes at most 200 periods in one log entry", async () => {
    const api = await CreditBench.start();
    for (let subject = 0; subject < 700; subject++) await api.check(1, `s${subject}`);
    await api.patch("tokens", { expires: "35d" });
    let nowMs = performance.now();
    const now = vi.spyOn(performance, "now").mockImplementation(() => nowMs);
    onTestFinished(() => now.mockRestore());
    api.service.onEntry = () => {
      nowMs += 1_500;
    };
    const first = await api.ok("POST", APPLY);
    expect(first).toMatchObject({ updated: 400 });
    let { next } = await api.ok("POST", `${APPLY}?cursor=${first["next"]}`);
    while (next !== undefined) ({ next } = await api.ok("POST", `${APPLY}?cursor=${next}`));
    await api.passTo(at("03-09"));
    expect(await api.counters()).toEqual({});
  });

  it("needs both policies and write for the policy's prefix, and a policy with periods", async () => {
    const api = await CreditBench.start();
    await api.put("api", { max: 1, window: "1m" });
    expect(await api.refusal("POST", "/v1/policies/api/apply-expiry")).toBe("POLICY_CONFLICT");
    expect(await api.refusal("POST", "/v1/policies/none/apply-expiry")).toBe("POLICY_NOT_FOUND");
    expect(await api.refusal("POST", `${APPLY}?cursor=YQ`)).toBe("INVALID_QUERY");
    const both = { policies: ["tokens:"], write: ["tokens:"] };
    const tokens = await api.tokens(
      { policies: [""] },
      { write: [""] },
      { ...both, write: ["tokens:a"] },
      both,
    );
    expect(await api.statuses(tokens, "POST", APPLY)).toEqual([403, 403, 403, 200]);
  });
});
