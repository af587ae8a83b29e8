/** Compares the encoder, the decoder and the fingerprints with those of the releases since 0.2.0, on extreme values. */

import * as fc from "fast-check";
import { describe, expect, it, type TestContext } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import { needsOfOperation } from "../../../src/node/access/index.ts";
import { fingerprintOf } from "../../../src/state-machine/entries/operations/all.ts";
import { encodeOutcome } from "../../../src/state-machine/entries/retries/outcome-codec.ts";
import * as machine from "../../../src/state-machine/index.ts";
import { mutateBytes } from "../../fuzz/bytes.ts";
import { mutateMsgpack } from "../../fuzz/msgpack.ts";
import { requires } from "../../support/capability.ts";
import { ownSeed, rangeEnds, slowCases } from "../../support/cases.ts";
import { RELEASE_0_2, RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, releasesSince } from "../../support/released.ts";
import { importRelease } from "../../support/released-paths.ts";
import { sample } from "../../support/sample.ts";
import { anyBillingCommand, leaderPeriods } from "../generators/billing-commands.ts";
import { anyCommand, WIDE } from "../generators/commands.ts";
import {
  extremeBillingCommand,
  extremeBillingOutcome,
  extremeCommand,
  extremeLimiterCommand,
  extremeOperation,
  extremeOutcome,
  extremePayload,
  extremePlanCommand,
  extremeProposingCommand,
} from "../generators/extreme-commands.ts";
import type { MemoryTable } from "../kits/memory-table.ts";
import { packOperation, unpackOperation } from "../kits/operation-bytes.ts";
import { loadFirstVersion } from "./first-version.ts";

/** With the functions that the releases export from their index. */
const current = { ...machine, encodeOutcome, packOperation, unpackOperation };

const SEED = ownSeed(20_261_225);

function load(context: TestContext): Promise<typeof current & { MemoryTable: typeof MemoryTable }> {
  requires(context, "history");
  return importRelease(RELEASE_0_2, ["src/state-machine/index.ts"]);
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
    // The expiry of a refusal's limit is the only one that the release calls `ends`.
    field?.inMs === undefined ? (RELEASED_NAMES.get(name) ?? name) : "ends",
    name === "kind" ? (RELEASED_NAMES.get(field) ?? field) : renamed(field),
  ]);
  return Object.fromEntries(fields);
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

describe("the current encoder of log entries", () => {
  it("writes the same bytes as release 0.2.0 for random entries with extreme values", async (context) => {
    const released = await load(context);
    await fc.assert(
      fc.property(extremePayload, (payload) => {
        expect(hex(current.encodePayload(payload))).toBe(hex(released.encodePayload(renamed(payload))));
      }),
      { seed: SEED, numRuns: slowCases(3_000) },
    );
  });

  it.for([15, 16, 65_535, 65_536])(
    "writes the same bytes as release 0.2.0 for an entry of %i items, at a size boundary of MessagePack arrays",
    async (length, context) => {
      const released = await load(context);
      const items = Array.from(
        { length },
        (_, at) => ({ kind: "run", key: `${at}`, by: 1n, count: at }) as const,
      );
      const payload = { elapsed: 0, items };
      expect(hex(current.encodePayload(payload)) === hex(released.encodePayload(payload))).toBe(true);
    },
  );
});

describe("the current decoder of log entries", () => {
  /** The release throws for the whole entry where this program finds an invalid item. */
  function decoded(program: typeof current, bytes: Uint8Array): unknown {
    try {
      const payload = program.decodePayload(bytes);
      // Damage can add the field of the author, which the release ignores. It changes no result in these formats.
      for (const item of payload.items)
        if (item.kind === "command") Reflect.deleteProperty(item.command, "author");
      return payload.items.some(({ kind }) => kind === "invalid") ? "refused" : payload;
    } catch (error) {
      if (error instanceof program.MalformedBytes) return "refused";
      throw error;
    }
  }

  it("accepts the same intact or damaged entries as release 0.2.0, and reads the same commands", async (context) => {
    const released = await load(context);
    const prng = new Prng(SEED);
    const entries = sample(extremePayload, { seed: SEED, numRuns: slowCases(3_000) }).map((payload) =>
      Buffer.from(current.encodePayload({ ...payload, format: payload.format && 2 })),
    );
    let accepted = 0;
    for (const entry of entries) {
      const other = prng.pick(entries);
      const cut = entry.subarray(0, prng.between(0, entry.length - 1));
      for (const bytes of [entry, cut, mutateBytes(entry, prng, other), mutateMsgpack(entry, prng, other)]) {
        // Whether msgpackr exhausts the stack on deeply nested arrays varies from call to call.
        if (bytes.includes(Buffer.alloc(1_000, 0x91))) continue;
        const ours = decoded(current, bytes);
        // The release does not know format 3.
        if (((ours as machine.Payload).format ?? 1) >= 3) continue;
        expect(renamed(ours), hex(bytes)).toStrictEqual(decoded(released, bytes));
        if (ours !== "refused") accepted++;
      }
    }
    expect(accepted).toBeGreaterThan(entries.length / 4);
  });
});

describe("the record stored for an idempotent retry", () => {
  it("has the same request hash (fingerprint) as in release 0.2.0, for random operations", async (context) => {
    const released = await load(context);
    const periods = new Map(["day utc", "hour asia/tokyo"].map((per) => [per, { name: "1", until: 1 }]));
    const valid = extremeOperation
      .filter((operation) => current.commandProblem({ operation }) === undefined)
      .map((operation) => current.unpackOperation(current.packOperation(operation)));
    await fc.assert(
      fc.property(valid, (operation) => {
        const table = new released.MemoryTable();
        const command = { operation, idempotency: { kind: "key", key: "k" } } as const;
        const payload = { format: 2, elapsed: 0, periods, items: [{ kind: "command", command }] } as const;
        released.applyPayload(table, renamed(payload), { ...WIDE, ...{ membersRemoved: 1 } });
        expect(fingerprintOf(operation)).toBe(table.outcome("k")?.fingerprint);
      }),
      { seed: SEED, numRuns: slowCases(3_000) },
    );
  });

  it("encodes random command results to the same bytes as release 0.2.0", async (context) => {
    const released = await load(context);
    await fc.assert(
      fc.property(extremeOutcome, ([outcome, operation]) => {
        const theirs = released.encodeOutcome(renamed(outcome), renamed(operation));
        expect(hex(current.encodeOutcome(outcome, operation))).toBe(hex(theirs));
      }),
      { seed: SEED, numRuns: slowCases(3_000) },
    );
  });
});

it("release 0.2.0 fails to decode a command that has a tenant, instead of misreading it", async (context) => {
  const released = await load(context);
  const command = { operation: { kind: "openSession" }, tenant: "acme" } as const;
  const bytes = current.encodePayload({ format: 2, elapsed: 0, items: [{ kind: "command", command }] });
  expect(() => released.decodePayload(bytes)).toThrow("neither a run nor a command");
});

describe("release 0.3.0", () => {
  type Program = typeof current & {
    fingerprintOf: typeof fingerprintOf;
    needsOfOperation: typeof needsOfOperation;
  };
  const ours: Program = { ...current, fingerprintOf, needsOfOperation };

  async function loadThird(context: TestContext): Promise<Program> {
    requires(context, "history");
    return importRelease(RELEASE_0_3, [
      "src/state-machine/index.ts",
      "src/state-machine/entries/operations/all.ts",
      "src/node/access/permissions.ts",
    ]);
  }

  /** Extreme commands are often invalid, so half of the commands have ordinary values. */
  const command = fc.oneof(extremeCommand, extremeBillingCommand, anyCommand, anyBillingCommand);
  const payload = fc
    .tuple(extremePayload, fc.array(command, { maxLength: 2 }), fc.boolean())
    .map(([head, commands, hasPeriods]): machine.Payload => {
      const items = commands.map((one) => ({ kind: "command", command: one }) as const);
      return hasPeriods
        ? { ...head, format: 3, periods: leaderPeriods(100), items }
        : { ...head, items: [...head.items, ...items] };
    });

  async function expectSame<T>(
    context: TestContext,
    arbitrary: fc.Arbitrary<T>,
    observe: (program: Program, value: T) => unknown,
  ): Promise<void> {
    const released = await loadThird(context);
    await fc.assert(
      fc.property(arbitrary, (value) => {
        expect(observe(ours, value)).toStrictEqual(observe(released, value));
      }),
      { seed: SEED, numRuns: slowCases(2_000) },
    );
  }

  it("encodes random log entries to the same bytes as the current code", (context) =>
    expectSame(context, payload, (program, one) => hex(program.encodePayload(one))));

  it("decodes random intact and damaged log entries to the same commands or errors as the current code", async (context) => {
    const released = await loadThird(context);
    const decode = (program: Program, bytes: Uint8Array): unknown => {
      try {
        const { items, ...head } = program.decodePayload(bytes);
        // The reason of an invalid item is not stored, and may be reworded.
        return { ...head, items: items.map((item) => (item.kind === "invalid" ? item.kind : item)) };
      } catch (error) {
        if (error instanceof program.MalformedBytes) return "malformed";
        throw error;
      }
    };
    const prng = new Prng(SEED);
    const entries = sample(payload, { seed: SEED, numRuns: slowCases(2_000) }).map((one) =>
      Buffer.from(current.encodePayload(one)),
    );
    for (const entry of entries) {
      const other = prng.pick(entries);
      for (const bytes of [entry, mutateBytes(entry, prng, other), mutateMsgpack(entry, prng, other)]) {
        // The release knows neither the formats 4 and 5 nor their operations, which have the tags 17 to 34.
        const isNewer = bytes[1] === 4 || bytes[1] === 5 || /9[1-9a-f](1[1-9a-f]|2[0-2])/.test(hex(bytes));
        if (bytes.includes(Buffer.alloc(1_000, 0x91)) || (bytes !== entry && isNewer)) continue;
        expect(decode(ours, bytes), hex(bytes)).toStrictEqual(decode(released, bytes));
      }
    }
  });

  it("gives a command the same fingerprint and required permissions as the current code", (context) =>
    expectSame(context, command, (program, one) => {
      if (program.commandProblem(one) !== undefined) return "refused";
      const operation = program.unpackOperation(program.packOperation(one.operation));
      return [program.fingerprintOf(operation), program.needsOfOperation(operation)];
    }));

  it("merges and encodes commands into the same bytes as the current code", (context) =>
    expectSame(context, fc.array(command, { maxLength: 5 }), (program, commands) => {
      const combiner = new program.Combiner();
      for (const one of commands) if (program.commandProblem(one) === undefined) combiner.add(one);
      const bundle = program.encodeBundle(combiner.take());
      const tag = { sender: 7, seq: 300, firstItem: 0 };
      return [bundle, hex(program.joinBundles({ format: 3, elapsed: 1, time: 2 }, [bundle], [tag]))];
    }));

  it("encodes random command results to the same bytes as the current code, both for storage and for passing between threads", (context) =>
    expectSame(context, extremeBillingOutcome, (program, [outcome, operation]) => {
      const { records, text } = program.packOutcomes([
        { kind: "command", outcome: { ...outcome, replayed: false } },
      ]);
      return [hex(program.encodeOutcome(outcome, operation)), hex(new Uint8Array(records)), text];
    }));
});

describe.each(rangeEnds(releasesSince(RELEASE_0_4)))("release $version", (release) => {
  async function loadLimiter(
    context: TestContext,
  ): Promise<typeof current & { fingerprintOf: typeof fingerprintOf }> {
    requires(context, "history");
    return importRelease(release, [
      "test/state-machine/kits/operation-bytes.ts",
      "src/state-machine/index.ts",
      "src/state-machine/entries/operations/all.ts",
    ]);
  }

  const operations = (...others: fc.Arbitrary<machine.Command>[]): machine.Operation[] =>
    sample(fc.oneof(extremeLimiterCommand, extremeProposingCommand, ...others), {
      seed: SEED,
      numRuns: slowCases(2_000),
    })
      .filter((command) => current.commandProblem(command) === undefined)
      .map(({ operation }) => operation);

  it("decodes the limiter operations of its cluster version as the current code does, and rejects newer operations", async (context) => {
    const released = await loadLimiter(context);
    const firstVersion = await loadFirstVersion(context);
    for (const operation of operations(extremePlanCommand)) {
      const bytes = current.packOperation(operation);
      // A seat is a hold with the latest expiry, which a release without seats decodes too.
      const known =
        operation.kind === "limit" && operation.hold ? { ...operation, hold: { afterMs: 1 } } : operation;
      if (firstVersion({ operation: known }) > release.clusterVersion)
        expect(() => released.unpackOperation(bytes)).toThrow(released.MalformedBytes);
      else {
        expect(hex(bytes)).toBe(hex(released.packOperation(operation)));
        expect(released.unpackOperation(bytes)).toStrictEqual(current.unpackOperation(bytes));
      }
    }
  });

  it("computes the same idempotency fingerprint for a limiter request as the current code, unless the request has a newer option", async (context) => {
    const released = await loadLimiter(context);
    const firstVersion = await loadFirstVersion(context);
    const newest = Math.max(release.clusterVersion, RELEASE_0_5.clusterVersion);
    for (const operation of release === RELEASE_0_4 ? operations() : operations(extremePlanCommand)) {
      const request = operation.kind === "assignment" ? { ...operation, anchors: undefined } : operation;
      if (request.kind !== "limit" && firstVersion({ operation: request }) > newest) continue;
      const hasIfClosed = operation.kind === "limit" && operation.limits.some(({ ifClosed }) => ifClosed);
      const isNew =
        release === RELEASE_0_4 && (hasIfClosed || "patch" in operation || "newPeriod" in operation);
      expect(fingerprintOf(operation) !== released.fingerprintOf(operation)).toBe(isNew);
    }
  });
});
