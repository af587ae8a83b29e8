/** A very short `lateEvents` for a policy that has usage, which is more likely a typo than a wish. */

import { expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";

const POLICY = "/v1/policies/tokens";

it.for([
  { per: "month", before: "3d", after: "3s", status: 400 },
  { per: "month", before: undefined, after: "23h", status: 400 },
  { per: "month", before: undefined, after: "1d", status: 200 },
  { per: "month", before: "1h", after: "1h", status: 200 },
  { per: "month", before: "1h", after: "2h", status: 200 },
  { per: "year", before: "3d", after: "1d", status: 200 },
  { per: "day", before: "3d", after: "1h", status: 200 },
  { per: "day", before: "3d", after: "30m", status: 400 },
])(
  "lateEvents from $before to $after in a used policy per $per gets $status",
  async ({ per, before, after, status }) => {
    for (const [method, rest] of [
      ["PUT", { max: 100, per }],
      ["PATCH", {}],
    ] as const) {
      const api = await CreditBench.start({ per, lateEvents: before });
      await api.record("e", 5);
      const body = { ...rest, lateEvents: after };
      expect((await api.send(method, `${POLICY}?dryRun=true`, body)).status).toBe(status);
      expect((await api.send(method, POLICY, body)).status).toBe(status);
      expect((await api.get(POLICY))["lateEvents"]).toBe(status === 200 ? after : before);
      expect(await api.ok(method, POLICY, { ...body, force: true })).toMatchObject({ lateEvents: after });
    }
  },
);

it("a policy without usage takes any lateEvents", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  expect(await api.patch("tokens", { lateEvents: "1s" })).toMatchObject({ lateEvents: "1s" });
});

it("last month still takes a late event after the typo was refused", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.record("e", 5);
  await api.passTo("2030-02-01T12:00:00Z");
  await api.send("PATCH", POLICY, { lateEvents: "3s" });
  await api.passTo("2030-02-01T13:00:00Z");
  expect(await api.record("late", 1, { at: "2030-01-31T00:00:00Z" })).toMatchObject({ status: "counted" });
});
