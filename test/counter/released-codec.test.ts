/** Compares the encoder, the decoder and the fingerprints with those of the latest release, on extreme values. */

import { join } from "node:path";
import fc from "fast-check";
import { afterAll, describe, expect, it, type TestContext } from "vitest";
import * as current from "../../src/counter/index.ts";
import { requires } from "../support/capability.ts";
import { cases } from "../support/cases.ts";
import { checkOutRelease, SECOND_RELEASE } from "../support/released.ts";
import { extremePayload } from "./extreme-commands.ts";

const SEED = 20_261_225;

let checkout: ReturnType<typeof checkOutRelease> | undefined;
afterAll(() => checkout?.remove());

function load<Module = typeof current>(context: TestContext, file: string = "index.ts"): Promise<Module> {
  requires(context, "history");
  checkout ??= checkOutRelease(SECOND_RELEASE.commit);
  return import(join(checkout.folder, "src/counter", file));
}

/** The release's names for fields and kinds of operations. */
const RELEASED_NAMES = new Map([
  ["expiry", "end"],
  ["expire", "end"],
  ["expiresAt", "ends"],
  ["keepExpiry", "keepEnd"],
  ["ifExpiry", "ifEnd"],
  ["resolveHold", "settle"],
  ["id", "member"],
  ["confirms", "keeps"],
  ["order", "places"],
  ["read", "look"],
  ["idempotency", "once"],
]);

/** A deep copy of the value, with the release's names. */
function renamed<T>(value: T): T {
  if (Array.isArray(value)) return value.map(renamed) as T;
  if (typeof value !== "object" || value === null || value instanceof Map || value instanceof Uint16Array)
    return value;
  const fields = Object.entries(value).map(([name, field]) => [
    RELEASED_NAMES.get(name) ?? name,
    name === "kind" ? (RELEASED_NAMES.get(field) ?? field) : renamed(field),
  ]);
  return Object.fromEntries(fields);
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

describe("the encoder", () => {
  it("writes the same bytes as the release", async (context) => {
    const released = await load(context);
    fc.assert(
      fc.property(extremePayload, (payload) => {
        expect(hex(current.encodePayload(payload))).toBe(hex(released.encodePayload(renamed(payload))));
      }),
      { seed: SEED, numRuns: cases(3_000) },
    );
  });

  it.for([15, 16, 65_535, 65_536])("writes %i items as the release does", async (length, context) => {
    const released = await load(context);
    const items = Array.from(
      { length },
      (_, at) => ({ kind: "run", key: `${at}`, by: 1n, count: at }) as const,
    );
    const payload = { elapsed: 0, items };
    expect(hex(current.encodePayload(payload)) === hex(released.encodePayload(payload))).toBe(true);
  });
});
