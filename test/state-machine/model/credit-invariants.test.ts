import { expect, it } from "vitest";
import { defined, InvariantViolation } from "../../../src/base/index.ts";
import { OpenAccount } from "../../../src/state-machine/features/books/account.ts";
import type { Account, Grant, Ledger } from "../../../src/state-machine/features/books/types.ts";
import { applyPayload, type Operation } from "../../../src/state-machine/index.ts";
import { PERIODS } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { item, WIDE } from "../generators/commands.ts";
import { check, DAY_MS, putPolicy, START_MS, withProposals } from "../generators/limiter-commands.ts";
import { putGrant } from "../generators/plan-commands.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { CREDIT_INVARIANTS, checkingCredits } from "./credit-invariants.ts";

type Damage = (account: OpenAccount) => void;

/** The allowance has paid 10, the grant `a` all its 5, and `b` 2 of its 5. `c` is unused. */
function storeDamaged(damage: Damage): void {
  const table = new MemoryTable();
  const apply = (operation: Operation): unknown =>
    applyPayload(table, { format: 6, elapsed: 1, time: START_MS, items: [item(operation)] }, WIDE);
  apply(putPolicy("tokens", { max: 10n, unit: "month" }));
  for (const id of ["a", "b", "c"]) apply(putGrant("tokens", "x", id, 5n));
  apply(withProposals(table, check({ policy: "tokens", subject: "x", cost: 17n }), START_MS, true));
  const [rows, policy] = [
    table.rows(PERIODS),
    defined(table.rows(RULES).policy("tokens"), "test: the policy exists"),
  ];
  const account = new OpenAccount(rows, { policy, subject: "x" });
  damage(account);
  checkingCredits(table, () => {
    account.store({ putRow: (...row) => rows.replace({ ...table.totals() }, ...row) });
  });
}

const inAccount =
  (change: (account: Account) => Partial<Account>): Damage =>
  (account) =>
    void Object.assign(account, change(account));
const inLedger =
  (fields: Partial<Ledger>): Damage =>
  (account) =>
    account.putLedger({ ...defined(account.ledger, "test: a ledger exists"), ...fields });
const inGrants = (fields: Partial<Grant>): Damage =>
  inAccount(({ grants }) => ({ grants: grants.map((grant) => ({ ...grant, ...fields })) }));
const spans = (...times: number[]) => times.map((time) => ({ first: time, last: time, amount: 1n }));

const DAMAGES: readonly (readonly [label: string, invariant: string, damage: Damage])[] = [
  ["a negative overage", "no amount of a ledger is negative", inLedger({ overage: -1n })],
  ["a negative amount of credit used", "no amount of a ledger is negative", inLedger({ granted: -1n })],
  [
    "more overage before a reset than in total",
    "the overage before a reset is a part of the overage",
    inLedger({ resetOverage: 1n }),
  ],
  [
    "more credit used after a period's end than in total",
    "spilled credit is a part of granted",
    inLedger({ spilledGranted: 8n }),
  ],
  [
    "overage time spans that do not add up",
    "the spans add up to the debt",
    inLedger({ overage: 2n, overages: spans(1) }),
  ],
  [
    "overage time spans out of order",
    "the spans are ordered and not empty",
    inLedger({ overage: 2n, overages: spans(2, 1) }),
  ],
  [
    "a charge to an unknown grant",
    "each draw takes something from a known grant",
    inLedger({ lastDraw: { id: "d", amount: 2n } }),
  ],
  ["charges that do not add up to the credit used", "the draws add up to granted", inLedger({ granted: 6n })],
  ["a grant with a negative balance", "a grant has between 0 and its amount left", inGrants({ left: -1n })],
  [
    "a grant with a balance above its amount",
    "a grant has between 0 and its amount left",
    inGrants({ left: 6n }),
  ],
  [
    "a grant balance that disagrees with the charges",
    "a grant has spent what the ledgers have drawn",
    inGrants({ left: 3n }),
  ],
  [
    "a charge that disagrees with its grant's balance",
    "a grant has spent what the ledgers have drawn",
    inLedger({ lastDraw: { id: "c", amount: 2n } }),
  ],
  [
    "voided grants listed as usable",
    "an account lists exactly the grants that can pay",
    inGrants({ isVoided: true }),
  ],
  [
    "a usable grant missing from its list",
    "an account lists exactly the grants that can pay",
    inAccount(({ grants }) => ({ grants: grants.slice(0, 1) })),
  ],
  [
    "grants listed in the wrong order",
    "grants are listed by expiry and age",
    inAccount(({ grants }) => ({ grants: grants.toReversed() })),
  ],
  [
    "a grant that outlasts the policy's latest recorded expiry",
    "the policy knows the latest expiry",
    inGrants({ expiresAt: START_MS + DAY_MS }),
  ],
  [
    "usage in a billing period that does not exist",
    "an account's ledger belongs to a period",
    inLedger({ name: "1999-01" }),
  ],
  [
    "two reservations of credit for one period",
    "a period has at most one claim",
    inAccount(() => ({ claims: [0n, 1n].map((room) => ({ name: "1999-01", room })) })),
  ],
];

it("the invariant checker accepts an intact credit account", () => {
  expect(() => storeDamaged(inLedger({}))).not.toThrow();
});

it.for(DAMAGES)(
  "the invariant checker throws for a prepaid credit account with %s",
  ([, invariant, damage]) => {
    expect(() => storeDamaged(damage)).toThrow(invariant);
  },
);

it("every credit invariant has a test case that violates it", () => {
  expect(new Set(DAMAGES.map(([, invariant]) => invariant))).toEqual(new Set(CREDIT_INVARIANTS));
});

it("storing a credit grant with a negative balance throws InvariantViolation", () => {
  const overdraw: Damage = (account) =>
    account.putGrant({ ...defined(account.grant("b"), "test: b exists"), left: -1n });
  expect(() => storeDamaged(overdraw)).toThrow(InvariantViolation);
});
