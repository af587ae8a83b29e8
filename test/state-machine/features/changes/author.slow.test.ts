/** The author of a command in the log, as this program and release 2.0.0 read it. */

import * as fc from "fast-check";
import { pack, unpack } from "msgpackr";
import { expect, it } from "vitest";
import * as current from "../../../../src/state-machine/index.ts";
import { requires } from "../../../support/capability.ts";
import { cases } from "../../../support/cases.ts";
import { RELEASE_2_0 } from "../../../support/released.ts";
import { importRelease } from "../../../support/released-paths.ts";
import { asRetry, command, keyed, place, setting } from "../../generators/commands.ts";

const REVOCATION = setting(`${current.TOKEN_SETTING}shop`, undefined);

/** Each kind of item, with and without a token and a tenant. */
const COMMANDS: readonly current.Command[] = [
  command(REVOCATION),
  ...[keyed("k"), place(1, 0)]
    .map((token) => command(REVOCATION, token))
    .flatMap((one) => [one, asRetry(one)])
    .flatMap((one) => [one, current.withTenant(one, "acme")]),
];

function encode(one: current.Command): Uint8Array {
  const items = [{ kind: "command", command: one }] as const;
  return current.encodePayload({ format: current.payloadFormat(11), elapsed: 0, time: 1, items });
}

const anyText = fc.option(
  fc.string({ unit: "binary", maxLength: 200 }).map((text) => text.trim()),
  { nil: undefined },
);
const anyAuthor = fc.record({ by: anyText, reason: anyText });

it("a command with any author decodes to itself, and a revocation is still found in its entry", async () => {
  await fc.assert(
    fc.property(fc.constantFrom(...COMMANDS), anyAuthor, (plain, author) => {
      const entry = encode({ ...plain, author });
      expect(current.decodePayload(entry).items).toEqual([
        { kind: "command", command: { ...plain, author } },
      ]);
      expect(current.mayRestrictAccess(entry)).toBe(true);
    }),
    { numRuns: cases(500) },
  );
});

it.for([7, "ann", [], [7, {}], [["ann"], true, "more"]])(
  "the author %j leaves its command valid",
  (author) => {
    const payload = unpack(encode({ operation: REVOCATION, author: {} }));
    payload[2][0][4] = author;
    const [item] = current.decodePayload(pack(payload)).items;
    expect(item).toEqual({
      kind: "command",
      command: { operation: REVOCATION, ...(Array.isArray(author) && { author: {} }) },
    });
  },
);

it("release 2.0.0 reads a command with an author as the same command without one, and finds its revocation", async (context) => {
  requires(context, "history");
  const released = await importRelease<typeof current>(RELEASE_2_0, ["src/state-machine/index.ts"]);
  for (const plain of COMMANDS) {
    const entry = encode({ ...plain, author: { by: "ann", reason: "ticket 7" } });
    expect(released.decodePayload(entry)).toEqual(released.decodePayload(encode(plain)));
    expect(released.mayRestrictAccess(entry)).toBe(true);
  }
});
