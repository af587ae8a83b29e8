/** Tracks the page's event streams by URL: whether each is open, and which node serves it. */

import type { PictureMember } from "../../client/index.ts";
import type { LinkState } from "./view.ts";

export interface Connection {
  readonly state: LinkState;
  /** When the page first tried to connect, Unix ms. */
  readonly firstAttemptAtMs: number;
  /** When the connection broke, Unix ms. Undefined if it is open or was never established. */
  readonly brokeAtMs: number | undefined;
  /**
   * The node that last sent its own status snapshot from this URL. That need not be the node that advertises the URL.
   */
  readonly responder: { readonly id: string; readonly atMs: number } | undefined;
}

export class Connections {
  readonly #byUrl = new Map<string, Connection>();

  get(url: string): Connection | undefined {
    return this.#byUrl.get(url);
  }

  setState(
    url: string,
    state: LinkState,
    nowMs: number,
    responder: Connection["responder"] = this.get(url)?.responder,
  ): void {
    const before = this.get(url);
    const broke = before?.state === "live" ? nowMs : before?.brokeAtMs;
    const brokeAtMs = state === "live" ? undefined : broke;
    this.#byUrl.set(url, {
      state,
      firstAttemptAtMs: before?.firstAttemptAtMs ?? nowMs,
      brokeAtMs,
      responder,
    });
  }

  forget(url: string): void {
    this.#byUrl.delete(url);
  }

  /** Returns a URL at which the node `id` was the last to respond, trying the `preferred` URLs first. */
  findUrl(id: string, preferred: readonly string[]): string | undefined {
    return [...preferred, ...this.#byUrl.keys()].find((url) => this.get(url)?.responder?.id === id);
  }
}

/** Whether the member `id`, and no other member, advertises `url`. All names of the loopback address count as equal. */
export function isAdvertisedUrl(url: string, id: string, members: readonly PictureMember[]): boolean {
  const normalize = (text: string): string => text.replace(/\/\/(?:localhost|\[::1\])(?=:|$)/, "//127.0.0.1");
  const advertisers = members.filter(({ api }) => normalize(api) === normalize(url));
  return advertisers.length === 1 && advertisers[0]?.id === id;
}
