/** The `groupBy` of a usage listing or a webhook. */

import { LABEL_NAME } from "../../../base/index.ts";

const BY_NAME = "labels.";

/** Returns the NAME of `labels.NAME`, or undefined for any other text. */
export function parseGroupName(groupBy: string | undefined): string | undefined {
  const name = groupBy?.startsWith(BY_NAME) ? groupBy.slice(BY_NAME.length) : "";
  return LABEL_NAME.test(name) ? name : undefined;
}

export function formatGroupName(name: string | undefined): string | undefined {
  return name === undefined ? undefined : BY_NAME + name;
}
