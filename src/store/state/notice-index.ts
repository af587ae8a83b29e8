/**
 * Finds a subject's notices for an erasure. No stored index has them, and reading all 100,000 for each scan would take most of its
 * time. A serial is never reused, and a notice never gets another subject, so each notice needs to be read only once.
 */

import type { Statement } from "better-sqlite3";
import { hash52 } from "../../base/index.ts";
import { decodeNotice, NOTICE_SET, NOTICES_KEPT, noticeId } from "../../state-machine/index.ts";

type Row = readonly [id: string, bytes: Uint8Array];

/** The hash of an erased subject stays in memory, and 20 bits identify nobody. */
function hashSubject(subject: string): number {
  return hash52([subject]) % 2 ** 20;
}

/** Belongs to one connection, whose state never goes back. */
export class NoticeIndex {
  readonly #prepare: (sql: string) => Statement;
  /** In ascending order. `#hashes` has the hash of each notice's subject at the same position. */
  readonly #serials: number[] = [];
  readonly #hashes: number[] = [];

  constructor(prepare: (sql: string) => Statement) {
    this.#prepare = prepare;
  }

  /** Returns at least the stored notices about this subject, oldest first. */
  find(subject: string): Row[] {
    this.#addNew();
    const read = this.#prepare("SELECT member, period FROM periods WHERE key = ? AND member = ?").raw();
    const hash = hashSubject(subject);
    const rows: Row[] = [];
    for (let at = this.#hashes.indexOf(hash); at !== -1; at = this.#hashes.indexOf(hash, at + 1)) {
      const row = read.get(NOTICE_SET, noticeId(this.#serials[at] as number)) as Row | undefined;
      if (row !== undefined) rows.push(row);
    }
    return rows;
  }

  #addNew(): void {
    const list = this.#prepare("SELECT member, period FROM periods WHERE key = ? AND member > ? ORDER BY 1");
    const rows = list.raw().iterate(NOTICE_SET, noticeId(this.#serials.at(-1) ?? 0)) as Iterable<Row>;
    for (const [id, bytes] of rows) {
      this.#hashes.push(hashSubject(decodeNotice(bytes).subject));
      this.#serials.push(Number(id));
    }
    for (const column of [this.#serials, this.#hashes]) column.splice(0, column.length - NOTICES_KEPT);
  }
}
