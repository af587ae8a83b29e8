/**
 * A node responds to a backup request only after its snapshot, which takes over 5 minutes from about 50 million events.
 * `fetch` waits no longer than that for the headers, so the node's health limits the wait instead.
 */

import type { NodeClient } from "../client/index.ts";

const PROBE_INTERVAL_MS = 30_000;
const UNHEALTHY_MINUTES = 5;

/**
 * Wraps the global dispatcher, because a new agent would lose its proxy and certificate authorities. The timeout for the
 * body remains, and ends a download that stalls for 5 minutes. Like the client, it avoids HTTP/2, which keeps a dead connection.
 */
const WITHOUT_HEADERS_TIMEOUT = {
  dispatch(options: object, handler: object): unknown {
    const dispatcher = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2"));
    return dispatcher.dispatch({ ...options, headersTimeout: 0, allowH2: false }, handler);
  },
};

/** Returns a `fetch` that waits for the headers until `node` has not passed `probe` for 5 minutes. */
export function fetchWhileHealthy(node: Pick<NodeClient, "probe">, probe: "readyz" | "livez"): typeof fetch {
  return async (input, init) => {
    const unhealthy = new AbortController();
    const settled = new AbortController();
    const reason = new Error(`the node has not passed /${probe} for ${UNHEALTHY_MINUTES} minutes`);
    const deadline = setTimeout(() => unhealthy.abort(reason), UNHEALTHY_MINUTES * 60_000);
    const probing = setInterval(async () => {
      const options = { signal: settled.signal, timeoutMs: PROBE_INTERVAL_MS };
      const response = await node.probe(probe, options).catch(() => undefined);
      if (response?.status === 200 && !settled.signal.aborted) deadline.refresh();
    }, PROBE_INTERVAL_MS);
    const signal = init?.signal ? AbortSignal.any([init.signal, unhealthy.signal]) : unhealthy.signal;
    try {
      return await fetch(input, { ...init, signal, dispatcher: WITHOUT_HEADERS_TIMEOUT } as RequestInit);
    } finally {
      settled.abort();
      clearTimeout(deadline);
      clearInterval(probing);
    }
  };
}
