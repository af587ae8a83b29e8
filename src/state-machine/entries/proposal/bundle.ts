/**
 * A bundle is a group of requests that arrived together. The front end encodes its commands once, as the items that the
 * log will hold. The leader builds a log entry by concatenating bundles, and only the state machine decodes them.
 */

import { NEWEST_VERSION } from "../../../base/index.ts";
import { hasPer } from "../../features/counters/period-choice.ts";
import { WireWriter } from "../../storage/encoding/wire-writer.ts";
import type { PayloadHead } from "../../types.ts";
import { definitionOf, distinctChanges } from "../operations/all.ts";
import type { BundleTag } from "../operations/bundle-tags.ts";
import { decodePayload, encodePayloadWith, payloadFormat, writeItem } from "../operations/codec.ts";
import { addsData } from "./admission.ts";
import type { Combined } from "./combiner.ts";

export interface Bundle extends Omit<Combined, "items"> {
  /** The encoded items, one after the other. */
  readonly data: Uint8Array;
  readonly items: number;
  /** If set, the bundle is refused at once while no leader is known, instead of waiting for a leader. */
  readonly failFast?: true;
  /** If set, a follower forwards the bundle to the leader instead of responding with a redirect. */
  readonly forward?: true;
  /** If set, the callers may be clients of a Sentinel, so a sick follower refuses the bundle instead of forwarding it. */
  readonly canFailOver?: true;
  /** If set, `data` holds scripts for the leader to run, and never enters the log. Their effects become one item. */
  readonly isScript?: true;
  /** The version of the access rules that authorized the commands. The leader checks it, and it does not enter the log. */
  readonly accessVersion?: number | undefined;
}

const scratch = new WireWriter();

export function encodeBundle(combined: Combined): Bundle {
  scratch.clear();
  for (const item of combined.items) writeItem(scratch, item);
  return { ...combined, items: combined.items.length, data: scratch.take() };
}

/**
 * Encodes a log entry that holds the items of `bundles`, in order. See `encodePayload` for the other fields.
 * @param tags - identify the bundles that followers have forwarded.
 */
export function joinBundles(
  head: PayloadHead,
  bundles: readonly Bundle[],
  tags: readonly BundleTag[] = [],
): Uint8Array {
  const count = bundles.reduce((sum, { items }) => sum + items, 0);
  const writeItems = (out: WireWriter): void => {
    for (const { data } of bundles) out.raw(data);
  };
  return encodePayloadWith(head, count, writeItems, tags);
}

/** Counts the items of a bundle that add data (see `addsData`). This decodes the bundle, so it is too slow for every write. */
export function countGrowingItems(bundle: Bundle): number {
  // Any periods will do, but without them the release of a hold in the current period would decode as invalid.
  const periods = new Map(bundle.periods?.map((per) => [per, { name: per, until: 0 }]));
  const head = { format: payloadFormat(NEWEST_VERSION), elapsed: 0, time: 0, periods };
  const { items } = decodePayload(joinBundles(head, [bundle]));
  return items.filter((item) => item.kind !== "command" || addsData(item.command.operation)).length;
}

/** Whether a bundle may change one of these counters. This decodes the bundle, so it is too slow for every write. */
export function mayChange(bundle: Bundle, keys: ReadonlySet<string>): boolean {
  return decodePayload(joinBundles({ elapsed: 0 }, [bundle])).items.some((item) => {
    // A change to the current period decodes as invalid here, because its key is not known yet.
    if (item.kind !== "command") return item.kind === "invalid" || keys.has(item.key);
    const { operation } = item.command;
    const { keysRead, writesKeysRead } = definitionOf(operation);
    if (writesKeysRead) return keysRead(operation).some((key) => keys.has(key));
    return distinctChanges(operation).some((change) => hasPer(change) || keys.has(change.key));
  });
}
