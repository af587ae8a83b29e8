/**
 * Resolves the host names of peers. A lookup cannot be canceled, and libuv runs only two at a time in the whole
 * process, so the dials of one name share the lookup in flight. Results are not cached, because a peer may move.
 */

import dns from "node:dns";
import type { LookupFunction } from "node:net";
import type { TransportHandlers } from "./types.ts";

const SLOW_LOOKUP_MS = 3_000;

/** The callbacks that wait for each host name. All dials use the same lookup options. */
const pending: Map<string, Parameters<LookupFunction>[2][]> = new Map();
/** The names that were reported as slow, and have had no fast lookup since. */
const reported: Set<string> = new Set();

export type OnNotice = TransportHandlers["onNotice"];

export function sharedLookup(onNotice: OnNotice | undefined): LookupFunction {
  return (host, options, callback) => {
    if (pending.has(host)) return void pending.get(host)?.push(callback);
    const callbacks = [callback];
    const wasReported = reported.delete(host);
    const timer = setTimeout(() => {
      reported.add(host);
      const detail = `The DNS lookup takes more than ${SLOW_LOOKUP_MS} ms. Check this machine's name servers.`;
      if (!wasReported) onNotice?.({ event: "slowLookup", remote: host, detail });
    }, SLOW_LOOKUP_MS).unref();
    pending.set(host, callbacks);
    dns.lookup(host, options, (...result) => {
      clearTimeout(timer);
      pending.delete(host);
      for (const waiting of callbacks) waiting(...result);
    });
  };
}
