import { formatBytes, MEMORY_BYTES_MIN } from "../../base/index.ts";
import type { Finding } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

/** The alert RaftallyMemoryNearLimit has the same threshold. */
const USED_SHARE_MAX = 0.9;

export function memoryFindings({ status: { id }, memory }: RespondingNode): readonly Finding[] {
  if (memory === undefined) return [];
  const { usedBytes, limitBytes } = memory;
  if (usedBytes <= limitBytes * USED_SHARE_MAX && limitBytes >= MEMORY_BYTES_MIN) return [];
  const used = `${id} uses ${formatBytes(usedBytes)} of memory, and its limit is ${formatBytes(limitBytes)}.`;
  return [
    {
      code: "memory-near-limit",
      severity: "warning",
      about: id,
      what: `${used} The node is killed if it exceeds the limit of its container.`,
      todo: `Raise the limit, or lower --cache-mb if you have set it. A node needs at least ${formatBytes(MEMORY_BYTES_MIN)}.`,
      section: "Run the doctor",
    },
  ];
}
