import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Command,
  encodePayload,
  type Item,
  mayRestrictAccess,
} from "../../../../src/state-machine/index.ts";
import { cases, ownSeed } from "../../../support/cases.ts";
import { anyItem, keyed, periodsAt, setting } from "../../generators/commands.ts";

const anyOther = fc.array(
  anyItem.filter((item) => item.kind === "run" || item.command.operation.kind !== "setting"),
);
const anyEnvelope = fc.constantFrom<Omit<Command, "operation">>(
  {},
  { idempotency: keyed("k") },
  { idempotency: keyed("k"), tenant: "acme" },
);

it.each([
  ["deletes an API token is flagged as possibly restricting access", true, setting("token:shop", undefined)],
  [
    "replaces an API token with a long name is flagged as possibly restricting access",
    true,
    setting(`token:${"x".repeat(64)}`, "replaced"),
  ],
  ["sets the anonymous permissions is flagged as possibly restricting access", true, setting("access", "{}")],
  [
    "conditionally replaces the anonymous permissions is flagged as possibly restricting access",
    true,
    setting("access", "{}", { ifValue: "1" }),
  ],
  [
    "first sets the anonymous permissions is flagged as possibly restricting access",
    true,
    { kind: "setting", name: "access", value: "{}", ifAbsent: true } as const,
  ],
  [
    "only creates an API token is not flagged as restricting access",
    false,
    { kind: "setting", name: "token:shop", value: "{}", ifAbsent: true } as const,
  ],
  ["changes the backup setting is not flagged as restricting access", false, setting("backup", "{}")],
  [
    "increments a counter named access is not flagged as restricting access",
    false,
    { kind: "add", key: "access", by: 0x9201920dn } as const,
  ],
])("a log entry that %s", async (_, expected, operation) => {
  await fc.assert(
    fc.property(anyOther, anyEnvelope, anyOther, (before, envelope, after) => {
      const items: Item[] = [...before, { kind: "command", command: { operation, ...envelope } }, ...after];
      const entry = encodePayload({ format: 4, elapsed: 0, time: 1, periods: periodsAt(1), items });
      expect(mayRestrictAccess(entry)).toBe(expected);
    }),
    { seed: ownSeed(20_261_226), numRuns: cases(60) },
  );
});
