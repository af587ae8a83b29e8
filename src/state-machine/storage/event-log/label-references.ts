/**
 * Two labels of 20 bytes would make an event 40% larger. Only the first event with a label therefore has its text, and later events of
 * the chain have a *reference* to that event, which the label's sum remembers. Events are removed newest first, so it outlives them.
 */

import { defined, NAMED_LABELS_MAX } from "../../../base/index.ts";
import type { Labels } from "../../labels.ts";
import type { Chain } from "./chains.ts";

/** A number is a reference. It counts from 1, and from the start of the chain, so that it is small if the label is old. */
export type LoggedLabels = readonly (string | number)[];

/** Returns the reference that the label has. If it has none, remembers `own`, and returns undefined. */
export type ShareLabel = (label: string, own: number) => number | undefined;

export function toLoggedLabels(
  chain: Chain,
  serial: number,
  labels: Labels,
  share: ShareLabel,
): LoggedLabels {
  // After a clock reset, a chain can get new events although `keepEvents` has dropped those with the text.
  if (chain.count !== chain.length) return labels;
  const first = (serial - chain.first) * NAMED_LABELS_MAX + 1;
  // A settlement can add labels to those of its hold. The references of any further labels would belong to the next event.
  return labels.map((label, at) => (at < NAMED_LABELS_MAX ? (share(label, first + at) ?? label) : label));
}

/** @param read - returns the labels of the event with this serial. */
export function resolveLabels(
  chain: Chain,
  labels: LoggedLabels,
  read: (serial: number) => LoggedLabels | undefined,
): Labels {
  return labels.map((label) => {
    if (typeof label === "string") return label;
    const text = read(chain.first + Math.floor((label - 1) / NAMED_LABELS_MAX))?.[
      (label - 1) % NAMED_LABELS_MAX
    ];
    return defined(
      typeof text === "string" ? text : undefined,
      "events: a reference leads to a label's text",
    );
  });
}
