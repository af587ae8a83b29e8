/** What the client must know about the runtime that it runs in. */

const { navigator } = globalThis as { readonly navigator?: { readonly userAgent?: string } };

/**
 * Cloudflare Workers cancel the I/O and the timers of a request together with the request. No call may wait for another
 * call there, because the other call may never finish.
 */
export const ISOLATES_REQUESTS: boolean = navigator?.userAgent === "Cloudflare-Workers";

/** Whether this is a web page of another origin than the node at `base`. The node's CORS policy then restricts the headers. */
export function isCrossOrigin(base: string): boolean {
  const { location } = globalThis as { readonly location?: { readonly origin: string } };
  return location !== undefined && location.origin !== new URL(base).origin;
}
