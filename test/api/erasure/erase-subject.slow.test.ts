/** The time starts on 10 January 2030. With `lateEvents` of 3 days, January closes on 4 February. */

import { describe, expect, it, onTestFinished, vi } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

const SUBJECT = "/v1/subjects/acme";
const at = (day: string): string => `2030-${day}T00:00:00.000Z`;

/** The latest `invoicedTo` that is accepted. */
const soon = ({ service }: CreditBench): string => new Date(service.time + 2_000).toISOString();

/** Returns the reasons for which the erasure is refused, after checking that a refusal changes nothing. */
async function refusals(api: CreditBench, invoicedTo?: string): Promise<unknown[]> {
  const parameter = invoicedTo === undefined ? "" : `&invoicedTo=${invoicedTo}`;
  const { digest } = api.service;
  const preview = await api.ok("DELETE", `${SUBJECT}?dryRun=true&force=true${parameter}`);
  const discarded = preview["discarded"] as Fields[];
  for (const dryRun of discarded.length > 0 ? [true, false] : []) {
    const response = await api.send("DELETE", `${SUBJECT}?dryRun=${dryRun}${parameter}`);
    const { code, detail } = (await response.json()) as Fields;
    expect([response.status, code]).toEqual([409, "SUBJECT_ACTIVE"]);
    for (const one of discarded) expect(detail).toContain(`${one["detail"]} ${one["remedy"]}`);
  }
  if (discarded.length === 0) await api.ok("DELETE", `${SUBJECT}?dryRun=true${parameter}`);
  expect(api.service.digest).toBe(digest);
  return discarded.map(({ reason }) => reason);
}

/** Runs `act` just before the first step of the next erasure. */
function beforeFirstStep({ service }: CreditBench, act: () => Promise<unknown>): void {
  const write = service.write.bind(service);
  vi.spyOn(service, "write").mockImplementationOnce(async (command) => {
    await act();
    return await write(command);
  });
}

/** Makes each log entry take a second of the request's time. */
function slowDownEntries({ service }: CreditBench): void {
  let nowMs = performance.now();
  const now = vi.spyOn(performance, "now").mockImplementation(() => nowMs);
  onTestFinished(() => now.mockRestore());
  service.onEntry = () => {
    nowMs += 1_000;
  };
}

describe("an erasure without force", () => {
  it("is refused while the subject has a plan or is scheduled to get one, and succeeds once the plan has ended", async () => {
    const api = await CreditBench.start();
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 500 } } });
    await api.ok("PATCH", SUBJECT, { next: { plan: "pro", from: at("01-20") } });
    expect(await refusals(api)).toEqual(["plan"]);
    await api.ok("PATCH", SUBJECT, { plan: "pro", next: { plan: null, from: at("01-20") } });
    expect(await refusals(api)).toEqual(["plan"]);
    api.goTo(at("01-20"));
    expect(await api.ok("DELETE", SUBJECT)).toMatchObject({ changed: true, plans: true, done: true });
    expect(await api.get("/v1/plans/pro")).toMatchObject({ subjects: 0 });
    expect(api.service.search("acme")).toEqual([]);
  });

  it("is refused while a grant is live, but not for an expired or voided grant", async () => {
    const api = await CreditBench.start();
    await api.grant("trial", 10, at("01-20"));
    await api.grant("paid", 10);
    await api.ok("DELETE", `${ACME}/grants/paid`);
    expect(await refusals(api)).toEqual(["credit"]);
    api.goTo(at("01-20"));
    expect(await api.ok("DELETE", SUBJECT)).toMatchObject({ policies: [{ policy: "tokens", grants: 2 }] });
    expect(api.service.search("acme")).toEqual([]);
  });

  it("is refused until the last period has closed, and invoicedTo is later than its closing", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await api.record("e", 5);
    expect(await refusals(api, soon(api))).toEqual(["open"]);
    await api.passTo("2030-02-03T23:59:59Z");
    expect(await refusals(api, soon(api))).toEqual(["open"]);
    await api.passTo(at("02-05"));
    expect(await refusals(api)).toEqual(["unbilled"]);
    // A job whose checkpoint is the closing time has yet to read the period.
    expect(await api.usage(`&closedTo=${at("02-04")}`)).toEqual([]);
    expect(await refusals(api, at("02-04"))).toEqual(["unbilled"]);
    expect(await refusals(api, "2030-02-04T00:00:00.001Z")).toEqual([]);
  });

  it("finds one unbilled period behind hundreds of billed ones", async () => {
    const api = await CreditBench.start({ per: "hour", lateEvents: "400d" });
    for (let hour = 0; hour < 250; hour++)
      await api.record(`e${hour}`, 1, { at: new Date(api.service.time - hour * 3_600_000).toISOString() });
    await api.passTo("2031-03-01T00:00:00Z");
    expect(await refusals(api, "2031-02-14T13:00:00Z")).toEqual(["unbilled"]);
    expect(await refusals(api, "2031-02-14T13:00:01Z")).toEqual([]);
  });

  it("needs an invoicedTo that reaches the end of a period without lateEvents", async () => {
    const api = await CreditBench.start();
    await api.check(5);
    expect(await refusals(api, soon(api))).toEqual(["open"]);
    api.goTo(at("02-02"));
    expect(await refusals(api)).toEqual(["unbilled"]);
    expect(await refusals(api, at("01-31"))).toEqual(["unbilled"]);
    expect(await refusals(api, at("02-01"))).toEqual([]);
  });

  it("refuses an invoicedTo more than 2 s ahead", async () => {
    const api = await CreditBench.start();
    const later = new Date(api.service.time + 2_001).toISOString();
    expect(await api.refusal("DELETE", `${SUBJECT}?invoicedTo=${later}`)).toBe("INVALID_QUERY");
  });

  it("is refused for a late event that a period without lateEvents has got after invoicedTo", async () => {
    const api = await CreditBench.start();
    await api.record("e", 5);
    await api.passTo(at("02-03"));
    expect(await refusals(api, at("02-02"))).toEqual([]);
    await api.record("late", 5, { at: at("01-20") });
    expect(await refusals(api, at("02-02"))).toEqual(["unbilled"]);
    expect(await refusals(api, soon(api))).toEqual([]);
  });

  it("names the overage, and names a time only if it has seen all unbilled periods", async () => {
    const api = await CreditBench.start({ max: 1, per: "hour", lateEvents: "400d" });
    const preview = async (parameter = "") =>
      ((await api.ok("DELETE", `${SUBJECT}?dryRun=true&force=true${parameter}`))["discarded"] as Fields[])[0];
    for (let hour = 0; hour < 150; hour++)
      await api.record(`e${hour}`, hour ? 1 : 4_322, {
        at: new Date(api.service.time - hour * 3_600_000).toISOString(),
      });
    await api.passTo("2031-03-01T00:00:00Z");
    expect((await preview())?.["remedy"]).not.toContain("2031");
    expect(await preview("&invoicedTo=2031-02-14T00:00:00Z")).toMatchObject({
      detail: expect.stringContaining("4321"),
      remedy: expect.stringContaining("2031-02-14T13:00:00"),
    });
  });

  it.for([
    "api:acme:balance",
    "api:acme:slots",
    "api:acme:",
    "tokens:acme:window",
    "tokens:acme:2030-01:x",
    "tokens:acme:z",
  ])("is refused for the application's counter %s, which the preview names", async (key) => {
    const api = await CreditBench.start({ per: "hour" });
    await api.put("api", { max: 5, window: "1h" });
    await api.limit({ policy: "api", subject: "acme" });
    for (let hour = 1; hour < 120; hour++)
      await api.record(`e${hour}`, 1, { at: new Date(api.service.time - hour * 3_600_000).toISOString() });
    expect(await refusals(api, soon(api))).toEqual([]);
    await api.increment(key, {});
    expect(await refusals(api, soon(api))).toEqual(["counters"]);
    const { discarded } = await api.ok("DELETE", `${SUBJECT}?force=true&invoicedTo=${soon(api)}`);
    expect(discarded).toMatchObject([{ detail: expect.stringContaining(`${key} `) }]);
    expect(api.service.search("acme")).toEqual([]);
  });

  it("is refused for a reservation, for an event from the future, and for a counter that no check has stored", async () => {
    for (const use of [
      (api: CreditBench) => api.reserve("r", 5),
      (api: CreditBench) => api.limit({ policy: "tokens", subject: "acme", event: "e", at: at("02-02") }),
      (api: CreditBench) => api.increment("tokens:acme", { per: "month" }),
    ]) {
      const api = await CreditBench.start({ lateEvents: "3d" });
      await use(api);
      expect(await refusals(api, soon(api))).toEqual(["open"]);
    }
  });

  it("is refused for the unbilled period of a deleted policy", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await api.record("e", 5);
    await api.ok("DELETE", "/v1/policies/tokens");
    api.goTo(at("02-05"));
    expect(await refusals(api)).toEqual(["unbilled"]);
    await api.ok("DELETE", `${SUBJECT}?invoicedTo=${at("02-05")}`);
    expect(api.service.search("acme")).toEqual([]);
  });

  it("is not prevented by windows, blocks, slots, seats or another subject's usage, and then needs no invoicedTo", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await api.record("e", 5, { subject: "acme2" });
    await api.put("login", { max: 1, window: "1h", blockFor: "1d" });
    await api.put("seats", { max: 5, algorithm: "concurrent" });
    expect(await api.admitted({ policy: "login", subject: "acme" }, 2)).toBe(1);
    await api.limit({ policy: "seats", subject: "acme", event: "ann", hold: "forever" });
    const { policies } = await api.ok("DELETE", SUBJECT);
    expect(policies).toEqual(["login", "seats"].map((policy) => ({ policy, counters: 1, grants: 0 })));
    expect(await api.admitted({ policy: "login", subject: "acme" }, 2)).toBe(1);
    expect(await api.usage()).toMatchObject([{ subject: "acme2", used: 5 }]);
  });

  it("stops with SUBJECT_ACTIVE, and keeps the usage, if an event arrives after its checks", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await api.put("tokens/subjects/acme", { max: 5 });
    beforeFirstStep(api, () => api.record("e", 5));
    expect(await api.refusal("DELETE", SUBJECT)).toBe("SUBJECT_ACTIVE");
    expect(await api.usage()).toMatchObject([{ subject: "acme", used: 5, limit: 5 }]);
  });

  it("has an unknown outcome if the subject is used after another policy's data is gone", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await api.put("api", { max: 5, window: "1h" });
    await api.limit({ policy: "api", subject: "acme" });
    await api.put("tokens/subjects/acme", { max: 5 });
    beforeFirstStep(api, () => api.record("e", 5));
    const response = await api.send("DELETE", SUBJECT);
    expect(await response.json()).toMatchObject({ status: 409, code: "SUBJECT_ACTIVE", outcome: "unknown" });
    expect(await api.ok("GET", "/v1/policies/api/subjects/acme")).toMatchObject({ used: 0 });
    expect(await (await api.send("DELETE", SUBJECT)).json()).toMatchObject({ outcome: "not-applied" });
  });
});

describe("an erasure", () => {
  it("of an unknown subject succeeds without a log entry", async () => {
    const api = await CreditBench.start();
    const { index } = api.service;
    const nothing = { changed: false, policies: [], plans: false, notices: 0, discarded: [] };
    expect(await api.ok("DELETE", SUBJECT)).toEqual({ ...nothing, done: true, missing: [] });
    expect(api.service.index).toBe(index);
  });

  it("with force discards a plan, credit and an open period, says so, and has one line in the audit log", async () => {
    const lines: object[] = [];
    const api = await CreditBench.start({ notifyAt: [1] }, { onOperated: (line) => lines.push(line) });
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 500 } } });
    await api.ok("PATCH", SUBJECT, { plan: "pro" });
    await api.grant("g", 10);
    await api.check(5);
    lines.length = 0;
    expect(await api.ok("DELETE", `${SUBJECT}?force=true`)).toMatchObject({
      policies: [{ policy: "tokens", counters: 1, grants: 1 }],
      notices: 1,
      discarded: [
        { reason: "plan" },
        { reason: "credit", policy: "tokens" },
        { reason: "open", policy: "tokens" },
      ],
    });
    expect(api.service.search("acme")).toEqual([]);
    expect(lines).toMatchObject([{ request: `DELETE ${SUBJECT}` }]);
    expect(await api.changes("?kind=erasure")).toMatchObject([{ after: { forced: true } }]);
  });

  it("gives a customer who returns in the same period another key and ID, each time", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    const rows: Fields[] = [];
    for (const day of ["01-10", "01-31", "02-03"]) {
      if (rows.length > 0) await api.passTo(at(day));
      await api.record("e", 5, { at: at("01-10") });
      rows.push(...(await api.usage(`&at=${at("01-10")}`)));
      await api.ok("DELETE", `${SUBJECT}?force=true`);
      expect(api.service.search("acme")).toEqual([]);
    }
    expect(rows[0]).toMatchObject({ key: "tokens:acme:2030-01" });
    for (const field of ["key", "id"]) expect(new Set(rows.map((row) => row[field])).size).toBe(3);
    await api.record("next", 5);
    expect(await api.usage()).toMatchObject([{ key: "tokens:acme:2030-02" }]);
  });

  it("of a large subject responds with done: false after 2 s, and repeating it removes the rest", async () => {
    const api = await CreditBench.start({ per: "hour" });
    for (let hour = 0; hour < 900; hour++) await api.increment(`tokens:acme:x${hour}`, {});
    slowDownEntries(api);
    const target = `${SUBJECT}?force=true`;
    expect(await api.ok("DELETE", target)).toMatchObject({ policies: [{ counters: 200 }], done: false });
    let requests = 1;
    while (++requests < 10 && !(await api.ok("DELETE", target))["done"]);
    expect(requests).toBeLessThan(10);
    expect(api.service.search("acme")).toEqual([]);
  });

  it("with force ends although a call stores the name again after each step", async () => {
    const api = await CreditBench.start();
    await api.check(1);
    const write = api.service.write.bind(api.service);
    vi.spyOn(api.service, "write").mockImplementation(async (command) => {
      const result = await write(command);
      if (command.operation.kind === "erase") await api.check(1);
      return result;
    });
    slowDownEntries(api);
    expect(await api.ok("DELETE", `${SUBJECT}?force=true`)).toMatchObject({ done: true });
  });

  it("with force also removes what was stored between its scan and its first step", async () => {
    const api = await CreditBench.start({ notifyAt: [50] });
    await api.check(1);
    beforeFirstStep(api, () => api.check(60));
    await api.ok("DELETE", `${SUBJECT}?force=true`);
    expect(api.service.search("acme")).toEqual([]);
  });

  it("of an IPv6 address removes its network from policies for IP addresses, and only the address from others", async () => {
    const api = await CreditBench.start({ subjects: "ip", notifyAt: [1] });
    await api.put("plain", { max: 5, window: "1h", subjects: "text" });
    for (const policy of ["tokens", "plain"])
      for (const subject of ["2001:db8::1", "2001:db8::2"]) await api.limit({ policy, subject });
    expect(await api.ok("DELETE", "/v1/subjects/2001:db8::1?force=true")).toMatchObject({
      policies: [{ policy: "plain" }, { policy: "tokens", network: "2001:db8:0:0::/64" }],
      notices: 1,
    });
    expect(Object.keys(await api.counters())).toEqual(["plain:2001%3Adb8%3A%3A2:window"]);
    expect(api.service.search("/64")).toEqual([]);
  });

  it("hides the subject's notices, and leaves the cursors and the other notices as they were", async () => {
    const api = await CreditBench.start({ notifyAt: [1] });
    for (const subject of ["acm", "acme", "acme2"]) await api.check(1, subject);
    const { notices, ...page } = await api.get("/v1/notices");
    const [first, erased, last] = notices as Fields[];
    await api.ok("DELETE", `${SUBJECT}?force=true`);
    expect(await api.get("/v1/notices")).toEqual({ ...page, notices: [first, last] });
    expect(await api.get(`/v1/notices?cursor=${erased?.["cursor"]}`)).toEqual({ ...page, notices: [last] });
  });

  it("needs the permissions customers and write for all keys, even as a dry run", async () => {
    const api = await CreditBench.start();
    await api.check(1);
    const tokens = await api.tokens(
      { customers: [""] },
      { write: [""] },
      { customers: ["tokens:"], write: [""] },
      { customers: [""], write: ["tokens:"] },
      { customers: [""], write: [""] },
    );
    for (const dryRun of [true, false])
      expect(await api.statuses(tokens, "DELETE", `${SUBJECT}?force=true&dryRun=${dryRun}`)).toEqual([
        403, 403, 403, 403, 200,
      ]);
  });
});
