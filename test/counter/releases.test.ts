/** Compares this program with the codec and the state machine of each release. */

import { join } from "node:path";
import fc from "fast-check";
import { afterAll, describe, expect, it, type TestContext } from "vitest";
import * as current from "../../src/counter/index.ts";
import { requires } from "../support/capability.ts";
import { cases } from "../support/cases.ts";
import { checkOutRelease, RELEASES } from "../support/released.ts";
import { anyHistory, anyItem, periodsAt, SMALL } from "./commands.ts";

const SEED = 20_261_225;

/** A series has another form in memory in each release. The digest covers its effects. */
function comparable(outcome: current.ItemOutcome): unknown {
  return outcome.kind === "series" ? outcome.kind : outcome;
}

describe.each(RELEASES)("release $commit", ({ commit, clusterVersion }) => {
  const format = current.payloadFormat(clusterVersion);
  let checkout: ReturnType<typeof checkOutRelease> | undefined;
  afterAll(() => checkout?.remove());

  function load(context: TestContext): Promise<typeof current> {
    requires(context, "history");
    checkout ??= checkOutRelease(commit);
    return import(join(checkout.folder, "src/counter/index.ts"));
  }

  function passesGate(item: current.Item): boolean {
    return item.kind === "run" || current.requiredVersion(item.command.operation) <= clusterVersion;
  }

  /** The entry that a leader of this program proposes in a cluster of the release's version. */
  function entryWith(items: readonly current.Item[], elapsed: number, time: number): current.Payload {
    return format === undefined
      ? { elapsed, items }
      : { format, elapsed, time, periods: periodsAt(time), items };
  }

  it("decodes exactly the commands that the version gate lets through", async (context) => {
    const released = await load(context);
    const reads = (payload: current.Payload): boolean => {
      try {
        expect(released.decodePayload(current.encodePayload(payload))).toEqual(payload);
        return true;
      } catch {
        return false;
      }
    };
    fc.assert(
      fc.property(anyItem, (item) => reads(entryWith([item], 1, 1)) === passesGate(item)),
      { seed: SEED, numRuns: cases(5_000) },
    );
  });

  it("gives the same results and digests as this program for the same entries", async (context) => {
    const released = await load(context);
    fc.assert(
      fc.property(anyHistory, (history) => {
        const [ours, theirs] = [new current.MemoryTable(), new released.MemoryTable()];
        for (const { items, elapsed, time = 1 } of history) {
          const entry = current.encodePayload(entryWith(items.filter(passesGate), elapsed, time));
          const outcomes = current.applyPayload(ours, current.decodePayload(entry), SMALL);
          const expected = released.applyPayload(theirs, released.decodePayload(entry), SMALL);
          expect(outcomes.map(comparable)).toEqual(expected.map(comparable));
          expect(ours.totals()).toMatchObject(theirs.totals());
        }
      }),
      { seed: SEED, numRuns: cases(300) },
    );
  });
});
