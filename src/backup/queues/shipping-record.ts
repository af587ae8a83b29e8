/** The file in a schedule's directory that records what `--then` or `--then-log` has accepted. */

import { hash } from "node:crypto";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { syncFolder } from "../files/index.ts";

interface StoredRecord<Content> {
  readonly content: Content;
  /** False if the command has changed, so that it may send to another place, which has none of the files. */
  readonly isSameCommand: boolean;
}

export class ShippingRecord<Content> {
  readonly #path: string;
  /** A hash, because a command may contain a password. */
  readonly #command: string;

  constructor(path: string, command: string) {
    this.#path = path;
    this.#command = hash("sha256", command);
  }

  /** Empty if there is no file. */
  readText(): string {
    return existsSync(this.#path) ? readFileSync(this.#path, "utf8").trim() : "";
  }

  /** Undefined if the file is missing or damaged. All files are then sent again. */
  read(): StoredRecord<Content> | undefined {
    try {
      const { command, content } = JSON.parse(this.readText()) as { command: string; content?: Content };
      return content === undefined ? undefined : { content, isSameCommand: command === this.#command };
    } catch {
      return undefined;
    }
  }

  /** Replaces the file atomically and durably. */
  write(content: Content): void {
    const temporary = `${this.#path}.tmp`;
    writeFileSync(temporary, `${JSON.stringify({ command: this.#command, content })}\n`, { flush: true });
    renameSync(temporary, this.#path);
    syncFolder(dirname(this.#path));
  }
}
