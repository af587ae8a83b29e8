import type { Quota } from "./current-period.ts";
import { splitKey, UNITS } from "./periods.ts";
import { useRead } from "./use-read.ts";

const POLL_MS = 10_000;

/** The state of a quota's past period. Undefined for any other key. */
export function useEnded(key: string, quota: Quota | undefined): "ended" | "closed" | undefined {
  const { localMs = Infinity } = splitKey(key).period ?? {};
  const isPast = quota !== undefined && key !== quota.key && localMs <= quota.period.localMs;
  const [{ data: isClosed }] = useRead({
    id: isPast ? key : undefined,
    intervalMs: POLL_MS,
    async read({ usage }, options) {
      // A name has the start by the local clock, and without an anchor's time of day.
      const range = { since: new Date(localMs - UNITS.day.ms), at: new Date(localMs + 2 * UNITS.day.ms) };
      const query = { policy: quota?.policy ?? "", subject: quota?.subject, ...range, ...options };
      for await (const row of usage.list({ ...query, onWarning: () => undefined }))
        if (row.key === key) return row.closed;
      return false;
    },
  });
  return isPast ? (isClosed ? "closed" : "ended") : undefined;
}
