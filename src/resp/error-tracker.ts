/**
 * Finds the errors among a connection's replies, and matches them to their commands. Replies are searched only if their text
 * may contain an error, so successful commands cost almost nothing.
 */

/** Receives the name of a command and the text of its error. */
export type OnErrorReply = (command: string, message: string) => void;

export class ErrorTracker {
  readonly #onError: OnErrorReply;
  /** The name of each queued command. */
  #names: string[] = [];

  constructor(onError: OnErrorReply) {
    this.#onError = onError;
  }

  queued(name: string): void {
    this.#names.push(name);
  }

  /** @param text - the replies to all queued commands but the last `remaining`. */
  replied(text: string, remaining: number): void {
    const count = this.#names.length - remaining;
    if (text.startsWith("-") || text.includes("\n-")) this.#search(text, count);
    this.#names = this.#names.slice(count);
  }

  #search(text: string, count: number): void {
    let at = 0;
    for (const name of this.#names.slice(0, count)) at = this.#readReply(text, at, name);
    // SUBSCRIBE has several replies, and a protocol error has no command.
    while (at < text.length) at = this.#readReply(text, at, "");
  }

  /** Reports the errors in one reply, including those inside it, and returns where the reply ends. */
  #readReply(text: string, start: number, command: string): number {
    let at = start;
    for (let values = 1; values > 0 && at < text.length; values--) {
      const end = text.indexOf("\r\n", at);
      if (end < 0) return text.length;
      const [type = "", line] = [text[at], text.slice(at + 1, end)];
      at = end + 2;
      if (type === "-") this.#onError(command, line);
      else if (line === "-1") continue;
      else if ("$=".includes(type)) at += Number(line) + 2;
      else if ("*~>%".includes(type)) values += Number(line) * (type === "%" ? 2 : 1);
    }
    return at;
  }
}
