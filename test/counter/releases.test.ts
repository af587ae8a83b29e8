/** Compares this program with the codec and the state machine of each release. */

import { join } from "node:path";
import fc from "fast-check";
import { afterAll, describe, expect, it, type TestContext } from "vitest";
import * as current from "../../src/counter/index.ts";
import { requires } from "../support/capability.ts";
import { cases } from "../support/cases.ts";
import { checkOutRelease, RELEASES } from "../support/released.ts";
import { anyBillingItem, anyHistoryOfAnyFormat, leaderPeriods } from "./billing-commands.ts";
import { anyItem, periodsAt, SMALL } from "./commands.ts";
import { MemoryTable } from "./memory-table.ts";

/** With the name that the releases use for `idsRemoved`. */
const LIMITS = { ...SMALL, membersRemoved: SMALL.idsRemoved };
const SEED = 20_261_225;

/** The remembered form of each command's outcome. The digest covers the effects of runs and series. */
function outcomeBytes(program: typeof current, table: current.WorkingSet, entry: Uint8Array): unknown[] {
  const payload = program.decodePayload(entry);
  return program.applyPayload(table, payload, LIMITS).map((outcome, at) => {
    const item = payload.items[at];
    if (outcome.kind !== "command" || item?.kind !== "command") return outcome.kind;
    return [outcome.outcome.replayed, program.encodeOutcome(outcome.outcome, item.command.operation)];
  });
}

describe.each(RELEASES)("release $commit", ({ commit, clusterVersion }) => {
  const format = current.payloadFormat(clusterVersion);
  let checkout: ReturnType<typeof checkOutRelease> | undefined;
  afterAll(() => checkout?.remove());

  async function load(context: TestContext): Promise<typeof current & { MemoryTable: typeof MemoryTable }> {
    requires(context, "history");
    checkout ??= checkOutRelease(commit, ["test/counter"]);
    const released = await import(join(checkout.folder, "src/counter/index.ts"));
    // From 0.3.0 on, the table in memory belongs to the tests.
    if ("MemoryTable" in released) return released;
    return { ...released, ...(await import(join(checkout.folder, "test/counter/memory-table.ts"))) };
  }

  function passesGate(item: current.Item): boolean {
    return item.kind === "run" || current.commandVersion(item.command) <= clusterVersion;
  }

  /** The entry that a leader of this program proposes in a cluster of the release's version. */
  function entryWith(items: readonly current.Item[], elapsed: number, time: number): current.Payload {
    return format === undefined
      ? { elapsed, items }
      : { format, elapsed, time, periods: new Map([...leaderPeriods(time), ...periodsAt(time)]), items };
  }

  it("decodes exactly the commands that the version gate lets through", async (context) => {
    const released = await load(context);
    const reads = (payload: current.Payload): boolean => {
      try {
        // A field that the release ignores would be missing from its own encoding.
        const entry = current.encodePayload(payload);
        expect(released.encodePayload(released.decodePayload(entry) as current.Payload)).toEqual(entry);
        return true;
      } catch {
        return false;
      }
    };
    fc.assert(
      fc.property(
        fc.oneof(anyItem, anyBillingItem),
        (item) => reads(entryWith([item], 1, 1)) === passesGate(item),
      ),
      { seed: SEED, numRuns: cases(5_000) },
    );
  });

  it("gives the same results and digests as this program for the same entries", async (context) => {
    const released = await load(context);
    fc.assert(
      fc.property(anyHistoryOfAnyFormat, (history) => {
        const [ours, theirs] = [new MemoryTable(), new released.MemoryTable()];
        for (const { items, elapsed, time = 1 } of history) {
          const entry = current.encodePayload(entryWith(items.filter(passesGate), elapsed, time));
          expect(outcomeBytes(current, ours, entry)).toEqual(outcomeBytes(released, theirs, entry));
          expect(ours.totals()).toMatchObject(theirs.totals());
        }
      }),
      { seed: SEED, numRuns: cases(300) },
    );
  });
});
