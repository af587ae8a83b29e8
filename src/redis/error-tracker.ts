/**
 * Finds the errors among a connection's replies, and matches them to their commands. Replies are searched only if their text
 * may contain an error, so successful commands cost almost nothing.
 */

import type { ErrorKind } from "./plan.ts";

/** An error that was found when a command was planned. `command` is the name that the client sent. */
export interface Fault {
  readonly kind: ErrorKind | undefined;
  readonly command: string;
}

/** The faults that a reply may contain, by their text. */
export type Faults = ReadonlyMap<string, Fault>;

export type OnErrorReply = (command: string, message: string, fault: Fault | undefined) => void;

interface Queued {
  readonly name: string;
  readonly faults: Faults | undefined;
}

export class ErrorTracker {
  readonly #onError: OnErrorReply;
  #queued: Queued[] = [];

  constructor(onError: OnErrorReply) {
    this.#onError = onError;
  }

  queued(name: string, faults?: Faults): void {
    this.#queued.push({ name, faults });
  }

  /** @param text - the replies to all queued commands but the last `remaining`. */
  replied(text: string, remaining: number): void {
    const count = this.#queued.length - remaining;
    if (text.startsWith("-") || text.includes("\n-")) this.#search(text, count);
    this.#queued = this.#queued.slice(count);
  }

  #search(text: string, count: number): void {
    let at = 0;
    for (const command of this.#queued.slice(0, count)) at = this.#readReply(text, at, command);
    // SUBSCRIBE has several replies, and a protocol error has no command.
    while (at < text.length) at = this.#readReply(text, at, { name: "", faults: undefined });
  }

  /** Reports the errors in one reply, including those inside it, and returns where the reply ends. */
  #readReply(text: string, start: number, { name, faults }: Queued): number {
    let at = start;
    for (let values = 1; values > 0 && at < text.length; values--) {
      const end = text.indexOf("\r\n", at);
      if (end < 0) return text.length;
      const type = text[at] ?? "";
      const line = text.slice(at + 1, end);
      at = end + 2;
      if (type === "-") this.#onError(name, line, faults?.get(line));
      else if (line === "-1") continue;
      else if ("$=".includes(type)) at += Number(line) + 2;
      else if ("*~>%".includes(type)) values += Number(line) * (type === "%" ? 2 : 1);
    }
    return at;
  }
}
