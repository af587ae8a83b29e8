/** `GET /v1/changes` with hundreds of records. */

import { expect, it } from "vitest";
import { REASON_HEADER } from "../../../src/base/index.ts";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const SUBJECT = "/v1/subjects/acme";

it("listing the changes stops a search that matches nothing for a long time, and continues it at its cursor", async () => {
  const api = await CreditBench.start();
  await api.grant("g", 5);
  const override = { kind: "override", policy: "tokens", subject: "busy" } as const;
  for (let max = 1n; max <= 2_500n; max++)
    await api.service.write({ operation: { ...override, settings: { max } } });
  const { changes, next } = await api.get("/v1/changes?kind=grant");
  expect(changes).toEqual([]);
  expect(await api.get(`/v1/changes?kind=grant&cursor=${next}`)).toEqual({
    changes: [expect.objectContaining({ id: 2 })],
  });
});

it("an erasure removes the subject's records, however many, and leaves one record without its name", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.put("api", { max: 5, window: "1m" });
  await api.ok("PUT", "/v1/plans/free", { limits: { tokens: { max: 10 } } });
  await api.record("e", 7);
  await api.put("tokens/subjects/other", { max: 1 });
  const others = await api.changes();
  for (let max = 1; max <= 450; max++) await api.ok("PUT", ACME, { max });
  for (let at = 0; at < 250; at++) await api.increment(`tokens:acme:own-${at}`, {});
  expect(
    await api.ok("DELETE", `${SUBJECT}?force=true`, undefined, {
      [REASON_HEADER]: encodeURIComponent("request 12"),
    }),
  ).toMatchObject({
    done: true,
    plans: false,
  });
  const [{ id, at, ...erasure } = {}, ...rest] = await api.changes();
  expect(erasure).toEqual({
    by: null,
    reason: "request 12",
    kind: "erasure",
    policies: [],
    before: null,
    after: { forced: true },
  });
  expect(rest).toEqual(others);
  expect(await api.ok("DELETE", SUBJECT)).toMatchObject({ changed: false });
  expect(await api.changes("?kind=erasure")).toHaveLength(1);
});
