/** The labels of a settlement. The work is done by then, so a label that a node would refuse must not leave it unbilled. */

import { LABEL_NAME, LABEL_VALUE_BYTES_MAX, NAMED_LABELS_MAX } from "../../base/index.ts";
import { isLabelValue, type Labels, mergeLabels } from "../budgets/labels.ts";
import type { SettleOptions, Ticket } from "./reservation-types.ts";

interface SettledLabels {
  readonly label: string | undefined;
  readonly labels: Labels | undefined;
  /** The options that are left out, as `label` or `labels.NAME`. */
  readonly dropped: readonly string[];
}

/** Adds the valid labels of `given` to those of the ticket, which an expired hold has lost. */
export function findSettledLabels(ticket: Ticket, given: SettleOptions): SettledLabels {
  const isLabelValid = given.label === undefined || isLabelValue(given.label);
  const label = (isLabelValid ? given.label : undefined) ?? ticket.label;
  let { labels } = ticket;
  const add = (name: string, value: string | null): boolean => {
    if (!LABEL_NAME.test(name)) return false;
    const merged = mergeLabels(labels, { [name]: value });
    if (Object.keys(merged ?? {}).length > NAMED_LABELS_MAX) return false;
    labels = merged;
    return true;
  };
  const names: string[] = [];
  for (const [name, value] of Object.entries(given.labels ?? {})) {
    if (value === undefined) continue;
    if (!((value === null || isLabelValue(value)) && add(name, value))) names.push(name);
  }
  // The policy may list the name, and would then refuse a settlement that omits it.
  for (const name of names) if (!Object.hasOwn(labels ?? {}, name)) add(name, null);
  const dropped = [...(isLabelValid ? [] : ["label"]), ...names.map((name) => `labels.${name}`)];
  return { label, labels, dropped };
}

/** The message omits the values, which may be API keys. */
export function droppedLabelsError(dropped: readonly string[]): TypeError {
  return new TypeError(
    `settle() recorded the call without ${dropped.join(", ")}: a call can have ${NAMED_LABELS_MAX} names that match ` +
      `${LABEL_NAME}, and a value must be 1 to ${LABEL_VALUE_BYTES_MAX} bytes of printable text`,
  );
}
