import { expect, it } from "vitest";
import { refuseUnknownZone } from "../../src/node/peer-writes.ts";
import { Combiner, encodeBundle, type Operation } from "../../src/state-machine/index.ts";

function refusalOf(operation: Operation): string | undefined {
  const combiner = new Combiner();
  combiner.add({ operation });
  return refuseUnknownZone(encodeBundle(combiner.take()))?.code;
}

it.each<[string, (per: string) => Operation]>([
  ["an add", (per) => ({ kind: "add", key: "a", by: 1n, per })],
  ["a release", (per) => ({ kind: "resolveHold", key: "a", id: "cart", confirms: false, per })],
  ["a resize", (per) => ({ kind: "resizeHold", key: "a", id: "cart", by: 2n, per })],
])(
  "when a follower forwards %s for a per-period counter, the leader accepts known time zones and refuses an unknown one with UPGRADE_PENDING",
  (_, inPeriod) => {
    const periods = ["day utc", "hour europe/berlin", "day mars/olympus"];
    expect(periods.map((per) => refusalOf(inPeriod(per)))).toEqual([undefined, undefined, "UPGRADE_PENDING"]);
  },
);
