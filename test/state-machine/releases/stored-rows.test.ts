/** Row IDs and bytes are part of the digest, so these must stay as release 0.5.0 has written them. */

import { expect, it } from "vitest";
import { applyPayload, type Operation } from "../../../src/state-machine/index.ts";
import { PERIODS } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import { PLANS } from "../../../src/state-machine/storage/rules/plan-rows.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { item, WIDE } from "../generators/commands.ts";
import {
  check,
  DAY_MS,
  putOverride,
  putPolicy,
  START_MS,
  withProposals,
} from "../generators/limiter-commands.ts";
import { assign, putGrant, putPlan } from "../generators/plan-commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";

const SUBJECT = { policy: "tokens", subject: "x" };
const JANUARY = { at: START_MS, ifClosed: "current" } as const;

/** Each operation has the days since the start. */
const HISTORY: readonly (readonly [number, Operation])[] = [
  [0, putPolicy("tokens", { max: 5n, unit: "month", lateMs: DAY_MS, notifyAt: [100] })],
  [0, putPlan("pro", { tokens: { max: 10n } })],
  [0, assign("x", { plan: "pro", zone: "UTC", next: { plan: undefined, from: START_MS + 90 * DAY_MS } })],
  [0, putOverride("tokens", "y", { max: 2n ** 60n, anchor: "2026-01-05" })],
  [0, { ...putGrant("tokens", "x", "\ufeffa", 3n), expiry: { afterMs: DAY_MS } }],
  [0, putGrant("tokens", "x", "b", 2n ** 60n)],
  [0, check({ ...SUBJECT, cost: 15n })],
  [30, { ...check({ ...SUBJECT, ...JANUARY, cost: 11n, event: "late" }), isUsage: true }],
  [30, { ...check({ ...SUBJECT, cost: 4n, event: "held" }), hold: { afterMs: DAY_MS } }],
];

it("stores the rows of policies, periods, plans and grants in the same bytes as release 0.5.0", () => {
  const table = new MemoryTable();
  for (const [days, given] of HISTORY) {
    const time = START_MS + days * DAY_MS;
    const operation = given.kind === "limit" ? withProposals(table, given, time, true) : given;
    applyPayload(table, { format: 5, elapsed: 1, time, items: [item(operation)] }, WIDE);
  }
  const sets = [
    [table.rows(RULES), ["policies", "tokens:1"]],
    [table.rows(PLANS), ["plans", "subjects"]],
    [table.rows(PERIODS), ["tokens:1", "tokens:1:x:2026-01", ":plans", ":notices"]],
  ] as const;
  const lines = sets.flatMap(([rows, names]) =>
    names.flatMap((set) =>
      rows
        .page(set, "", 100)
        .map(({ id, values: [bytes] }) => `${set} ${encodeURI(id)} ${Buffer.from(bytes).toString("base64")}`),
    ),
  );
  expect(lines).toMatchInlineSnapshot(`
    [
      "policies tokens mQGcBMPAwAUAwMDAzgUmXADAkWSRkstCebp1k1AAAAEBw5GSy0J5unWTUAAAzgUmXACYkJABAAAAAMtCebp1k1AAAAHD",
      "tokens:1 :x lZGTy0J5unWTUAAAA6NVVEPAwMCjVVRD",
      "tokens:1 :y kpGUy0J5unWTUAAABMCqMjAyNi0wMS0wNZXTEAAAAAAAAADAwMCqMjAyNi0wMS0wNQ==",
      "plans pro kwKRkqZ0b2tlbnORCgE=",
      "subjects :x k6Nwcm+Ry0J5121Y0AAAo1VUQw==",
      "tokens:1 :live%200000000000000000%20x kA==",
      "tokens:1 :plan-2 kQE=",
      "tokens:1 :plan-2%201 lMtCebp1k1AAAALACg==",
      "tokens:1 x:#79 kZLLQnm3baqAAACnMjAyNi0wMQ==",
      "tokens:1 x:#80 kZLLQnnBZ/zAAACnMjAyNi0wMg==",
      "tokens:1 x:$ lJGXoWKzMTE1MjkyMTUwNDYwNjg0Njk3NrMxMTUyOTIxNTA0NjA2ODQ2OTczy0J5unWTUAAABsDCmacyMDI2LTAyAQDLQnnEHX/QAAAAAACSoWIBkaYxMDAgMTCRkqcyMDI2LTAyAMI=",
      "tokens:1 x:+b l6FiszExNTI5MjE1MDQ2MDY4NDY5NzazMTE1MjkyMTUwNDYwNjg0Njk3NstCebp1k1AAAAbAwg==",
      "tokens:1 x:+%EF%BB%BFa l5GlPe+7v2EDAMtCebp1k1AAAAXLQnm6x/kQAADC",
      "tokens:1 x:=2026-01 mMtCebdtqoAAAMtCecFn/MAAAMtCecFn/MAAAMtCebdtqoAAAMtCecFn/MAAAAAAFg==",
      "tokens:1 x:=2026-02 mMtCecFn/MAAAMtCecprHcAAAMtCecprHcAAAMtCecFn/MAAAMtCecprHcAAAAAAEg==",
      "tokens:1 y:max kQE=",
      "tokens:1 y:max%201 lMtCebp1k1AAAATA0xAAAAAAAAAA",
      "tokens:1:x:2026-01 %02draw%201 kpGlPe+7v2ED",
      "tokens:1:x:2026-01 %02ledger macyMDI2LTAxBQDLQnm6dZNQAAAAAAGSoWICkaYxMDAgMTA=",
      "tokens:1:x:2026-01 late kacyMDI2LTAy",
      ":plans x:max kQE=",
      ":plans x:max%201 lMtCebp1k1AAAAPAAg==",
      ":notices 0000000000000002 l8tCecQdf9AAAKZ0b2tlbnOheKcyMDI2LTAyCwpk",
    ]
  `);
});
