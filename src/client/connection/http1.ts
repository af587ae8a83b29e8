/**
 * Keeps the `fetch` of Node.js on HTTP/1.1, where a timeout closes its connection. In HTTP/2, a timeout ends only its stream,
 * so after a load balancer's failover every retry would use the dead connection for another two minutes.
 */

import { type Dispatcher, isStandardFetch, readGlobalDispatcher } from "./global-dispatcher.ts";

/** Wraps the global dispatcher, because a new agent would lose its proxy, mocks and certificate authorities. */
const HTTP1: Dispatcher = {
  dispatch(options, handler) {
    // The `fetch` of the packages undici 6 and 7 has a handler of version 1.
    const dispatcher = readGlobalDispatcher("onConnect" in handler ? 1 : 2);
    return dispatcher?.dispatch({ ...options, allowH2: false }, handler);
  },
  /** `fetch` passes its body as text to a mock. */
  get isMockActive() {
    return readGlobalDispatcher(2)?.isMockActive;
  },
};

/**
 * A wrapper may have its own dispatcher, as in `fetch(url, { dispatcher: proxy, ...init })`, which ours must not replace. A
 * wrapper therefore gets ours only once the global agent has been seen with a connection to the origin. That is in time for
 * the retry of a first request that has used HTTP/2.
 * @param send - by default, the global `fetch` at the time of each request.
 */
export function withoutHttp2(send?: typeof fetch): typeof fetch {
  const origins = new Set<string>();
  const usesGlobalDispatcher = (url: string): boolean => {
    const isStandard = isStandardFetch() && (send === undefined || send === fetch);
    const dispatcher = readGlobalDispatcher(2);
    if (dispatcher === undefined) return false;
    if (isStandard) return true;
    const { origin } = new URL(url);
    // A global proxy or mock has no statistics, and a program sets one for all its requests.
    if (!origins.has(origin) && (dispatcher.stats === undefined || origin in dispatcher.stats))
      origins.add(origin);
    return origins.has(origin);
  };
  return (input, init) => {
    const isNeeded = typeof input === "string" && input.startsWith("https:") && usesGlobalDispatcher(input);
    // Browsers require fetch to be called on the global object.
    return (send ?? fetch)(input, isNeeded ? ({ ...init, dispatcher: HTTP1 } as RequestInit) : init);
  };
}
