import type { Quota } from "./current-period.ts";
import { splitKey, UNITS } from "./periods.ts";
import { useRead } from "./use-read.ts";

const POLL_MS = 10_000;

/** The state of a quota's past period. Undefined for any other key. */
export function useEnded(key: string, quota: Quota | undefined): "ended" | "closed" | undefined {
  const { localMs = Infinity, per = "day", anchor } = splitKey(key).period ?? {};
  // Names with different anchors are not in the order of their periods.
  const isPast =
    quota &&
    key !== quota.key &&
    (localMs <= quota.period.localMs || (per === quota.period.per && anchor !== quota.period.anchor));
  const [{ data: isClosed }] = useRead({
    id: isPast ? key : undefined,
    intervalMs: POLL_MS,
    async read({ usage }, options) {
      // A name has the start by the local clock. After a change of anchor, the real start can be a period later.
      const at = new Date(localMs + UNITS[per].ms + 3 * UNITS.day.ms);
      const range = { since: new Date(localMs - UNITS.day.ms), at };
      const query = { policy: quota?.policy ?? "", subject: quota?.subject, ...range, ...options };
      for await (const row of usage.list({ ...query, onWarning: () => undefined }))
        if (row.key === key) return row.closed;
      return false;
    },
  });
  return isPast ? (isClosed ? "closed" : "ended") : undefined;
}
