import fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Command,
  encodePayload,
  type Item,
  mayRestrictAccess,
} from "../../../src/state-machine/index.ts";
import { cases, ownSeed } from "../../support/cases.ts";
import { anyItem, keyed, periodsAt, setting } from "../generators/commands.ts";

const anyOther = fc.array(
  anyItem.filter((item) => item.kind === "run" || item.command.operation.kind !== "setting"),
);
const anyEnvelope = fc.constantFrom<Omit<Command, "operation">>(
  {},
  { idempotency: keyed("k") },
  { idempotency: keyed("k"), tenant: "acme" },
);

it.each([
  [true, setting("token:shop", undefined)],
  [true, setting(`token:${"x".repeat(64)}`, "replaced")],
  [true, setting("access", "{}")],
  [true, setting("access", "{}", { ifValue: "1" })],
  [true, { kind: "setting", name: "access", value: "{}", ifAbsent: true } as const],
  [false, { kind: "setting", name: "token:shop", value: "{}", ifAbsent: true } as const],
  [false, setting("backup", "{}")],
  [false, { kind: "add", key: "access", by: 0x9201920dn } as const],
])(
  "mayRestrictAccess (true if a token or the access rule may be changed or removed) returns %s for a log entry with %o",
  (expected, operation) => {
    fc.assert(
      fc.property(anyOther, anyEnvelope, anyOther, (before, envelope, after) => {
        const items: Item[] = [...before, { kind: "command", command: { operation, ...envelope } }, ...after];
        const entry = encodePayload({ format: 4, elapsed: 0, time: 1, periods: periodsAt(1), items });
        expect(mayRestrictAccess(entry)).toBe(expected);
      }),
      { seed: ownSeed(20_261_226), numRuns: cases(60) },
    );
  },
);
