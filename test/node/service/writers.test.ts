import { expect, it } from "vitest";
import { NEWEST_VERSION } from "../../../src/base/index.ts";
import { ClusterWatch, createWriters } from "../../../src/node/service/index.ts";
import {
  applyPayload,
  type Bundle,
  countGrowingItems,
  decodePayload,
  joinBundles,
  LIMITS,
  packOutcomes,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";

const ADD = { operation: { kind: "add", key: "a", by: 1n } } as const;
const DELETE = { operation: { kind: "delete", key: "b" } } as const;
const ACCESS_VERSION = 7;

/** Sends an increment and a delete together, in each way that a front end can, to a leader that lacks disk space. */
async function writeBoth(refuses: (bundle: Bundle) => boolean) {
  const bundles: Bundle[] = [];
  const cluster = new ClusterWatch(() => ({ clusterVersion: NEWEST_VERSION }) as never);
  const writers = createWriters(cluster, (bundle, onResult) => {
    bundles.push(bundle);
    if (refuses(bundle)) return onResult({ kind: "failed", code: "DISK_FULL", detail: "", retryAfterMs: 0 });
    const outcomes = applyPayload(
      new MemoryTable(),
      decodePayload(joinBundles({ elapsed: 1 }, [bundle])),
      LIMITS,
    );
    onResult({ kind: "applied", outcomes: packOutcomes(outcomes), index: 1, term: 1 });
  });
  const results = await Promise.all(
    [ADD, DELETE].flatMap((command) => [
      writers.write(command, ACCESS_VERSION),
      writers.forward(command, ACCESS_VERSION),
      writers.writeNow([command], ACCESS_VERSION),
    ]),
  );
  return { bundles, kinds: results.map(({ kind }) => kind) };
}

it("resubmits a delete on its own, with its original authorization, if its batch got DISK_FULL because of an increment", async () => {
  const { bundles, kinds } = await writeBoth((bundle) => countGrowingItems(bundle) > 0);
  expect(kinds).toEqual(["failed", "failed", "failed", "applied", "applied", "applied"]);
  expect(bundles.map(({ commands }) => commands)).toEqual([2, 2, 2, 1, 1, 1]);
  expect(new Set(bundles.map(({ accessVersion }) => accessVersion))).toEqual(new Set([ACCESS_VERSION]));
});

it("if a delete gets DISK_FULL in a batch and again when it is resubmitted on its own, it fails without a third attempt", async () => {
  const { bundles, kinds } = await writeBoth(() => true);
  expect(new Set(kinds)).toEqual(new Set(["failed"]));
  expect(bundles).toHaveLength(6);
});
