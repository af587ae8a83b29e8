/**
 * The logged events of one counter form a *chain*: a skip list that runs backwards. Link number `level` is the serial of the
 * latest earlier event whose ordinal in the chain is a multiple of 16 ** `level`. An event has the links of the levels of which its
 * own ordinal is such a multiple, so an append changes no other event, and a search reads at most 15 events on each level.
 */

import { type Hash52, hash52 } from "../../../base/index.ts";
import type { Sum } from "../../types.ts";
import { wireInt64 } from "../encoding/wire.ts";
import { type MapTable, mapTable } from "../tables/map-rows.ts";

/** An append changes the chain in place, because a copy for each event would live long enough to burden the collector. */
export interface Chain {
  readonly key: string;
  /** The serial of the first event. It tells the chain from that of a deleted counter with the same key. */
  readonly first: number;
  length: number;
  /** These two include the counter's dropped events and those from before cluster version 6, which come first in its statement. */
  count: number;
  amount: Amount;
  /** The day of the last event, and the amount that the day's subtotal lacks (see subtotals.ts). */
  day: number;
  dayAmount: Amount;
  /** The numbers of rows with subtotals. */
  days: number;
  labels: number;
  /** The links of all levels, as seen from the next event. */
  readonly links: number[];
  /** The subtotals of the first labels, which have no rows (see subtotals.ts). */
  readonly firstLabels: LabelSubtotal[];
  /** The hash after the latest append; 0 during an append, and for a chain that was read from the disk. */
  hash: Hash52;
}

/** A non-negative safe integer, or else a decimal string. This avoids retaining a new bigint for each event. */
type Amount = number | string;

type LabelSubtotal = [label: string, amount: bigint];

const FAN_OUT = 16;
const CHAIN_BYTES = 256;
const LABEL_BYTES = 160;

export const CHAINS: MapTable<Chain> = mapTable<Chain>({
  name: "event_chains",
  format: 5,
  // `numbers` is a list in text, because the amounts can exceed 64 bits. Any first labels follow as JSON.
  schema:
    "CREATE TABLE event_chains (key TEXT PRIMARY KEY, numbers TEXT NOT NULL, hash INTEGER NOT NULL) STRICT, WITHOUT ROWID;",
  columns: ["key", "numbers"],
  count: ({ eventChains = 0 }) => eventChains,
  cacheShare: 1 / 8,
  encode: (chain) => [chain.key, listParts(chain).slice(2).join(" ") + encodeLabels(chain.firstLabels)],
  decode([key, text]) {
    if (typeof key !== "string" || typeof text !== "string") return undefined;
    const numbers = /^-?\d+ -?\d+(?: \d+)+/.exec(text)?.[0];
    const firstLabels = numbers && decodeLabels(text.slice(numbers.length));
    if (!numbers || !firstLabels) return undefined;
    const fields = numbers.split(" ");
    const [amount = 0, dayAmount = 0] = fields.slice(0, 2).map(BigInt).map(toAmount);
    const [first = 0, length = 0, count = 0, day = 0, days = 0, labels = 0, ...links] = fields
      .slice(2)
      .map(Number);
    return { key, first, length, count, amount, day, dayAmount, days, labels, links, firstLabels, hash: 0 };
  },
  bytes: ({ firstLabels }) => CHAIN_BYTES + LABEL_BYTES * firstLabels.length,
  hash(chain) {
    if (chain.hash !== 0) return chain.hash;
    const parts = listParts(chain);
    for (const [label, amount] of chain.firstLabels) parts.push(label, toAmount(amount));
    return hash52(parts);
  },
});

function encodeLabels(labels: readonly LabelSubtotal[]): string {
  return labels.length === 0
    ? ""
    : JSON.stringify(labels.map(([label, amount]) => [label, toAmount(amount)]));
}

/** Returns undefined if the text is damaged. */
function decodeLabels(text: string): LabelSubtotal[] | undefined {
  if (text === "") return [];
  try {
    const pairs = JSON.parse(text) as readonly (readonly [unknown, string | number])[];
    return pairs.map(([label, amount]) => [String(label), BigInt(amount)]);
  } catch {
    return undefined;
  }
}

function listParts(chain: Chain): (string | number)[] {
  const { key, amount, dayAmount, first, length, count, day, days, labels, links } = chain;
  const parts = ["event_chains", key, amount, dayAmount, first, length, count, day, days, labels];
  for (const link of links) parts.push(link);
  return parts;
}

function toAmount(amount: bigint): Amount {
  const number = wireInt64(amount);
  return typeof number === "number" && number >= 0 ? number : `${amount}`;
}

export function addAmount(amount: Amount, by: bigint): Amount {
  return toAmount(BigInt(amount) + by);
}

export function startChain(key: string, first: number, { count, amount }: Sum): Chain {
  return {
    key,
    first,
    length: 0,
    count,
    amount: toAmount(amount),
    day: 0,
    dayAmount: 0,
    days: 0,
    labels: 0,
    links: [],
    firstLabels: [],
    hash: 0,
  };
}

/** The number of levels on which an event lies. @param ordinal - 1 for the first event of a chain. */
export function countLevels(ordinal: number): number {
  return ordinal % FAN_OUT === 0 ? 1 + countLevels(ordinal / FAN_OUT) : 1;
}

/** Returns the serial of the earliest event that matches. Every event after a matching one must match too. */
export function searchChain(
  chain: Chain,
  readLinks: (serial: number) => readonly number[],
  matches: (serial: number, ordinal: number) => boolean,
): number | undefined {
  let links: readonly number[] = chain.links;
  let ordinal: number = chain.length + 1;
  const ordinalAt = (level: number): number => ordinal - 1 - ((ordinal - 1) % FAN_OUT ** level);
  for (let found: number | undefined; ;) {
    const level = links.findLastIndex((serial, at) => matches(serial, ordinalAt(at)));
    if (level < 0) return found;
    found = links[level] as number;
    [links, ordinal] = [readLinks(found), ordinalAt(level)];
  }
}
