/**
 * Finds the errors among a connection's replies, and matches them to their commands. Replies are searched only if their text
 * may contain an error, so successful commands cost almost nothing.
 */

/** Receives the name of a command and the text of its error. */
export type OnErrorReply = (command: string, message: string) => void;

export class ErrorTracker {
  readonly #onError: OnErrorReply;
  /** The name of each queued command, and the number of its consecutive repetitions. */
  #names: string[] = [];
  #repeats: number[] = [];

  constructor(onError: OnErrorReply) {
    this.#onError = onError;
  }

  queued(name: string, times: number): void {
    this.#names.push(name);
    this.#repeats.push(times);
  }

  /** @param text - the replies to all queued commands but the last `remaining`. */
  replied(text: string, remaining: number): void {
    const count = this.#names.length - remaining;
    if (text.startsWith("-") || text.includes("\n-")) this.#search(text, count);
    if (remaining === 0) this.#names.length = this.#repeats.length = 0;
    else [this.#names, this.#repeats] = [this.#names.slice(count), this.#repeats.slice(count)];
  }

  #search(text: string, count: number): void {
    let at = 0;
    for (let command = 0; command < count; command++) {
      for (let left = this.#repeats[command] ?? 1; left > 0; left--)
        at = this.#readReply(text, at, this.#names[command] ?? "");
    }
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
