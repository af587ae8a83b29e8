/** `blockFor`: a limit that has refused a subject keeps refusing it for a time. */

import type { FoundSubjects, SubjectKeys } from "../../storage/rules/subject-search.ts";
import type { Change, LimitView, LimitWriter } from "../books/view.ts";
import { stateKey } from "./meters.ts";

const KIND = "block";

/** One subject's block in one policy. Its row has the block's start in `since`, and expires with the block. */
export class Block implements Change {
  /** In ms since 1970; undefined if the subject is not blocked. */
  until: number | undefined;
  isChanged = false;
  readonly #key: string;
  readonly #time: number;
  readonly #blockMs: number;

  constructor(view: LimitView, key: string, blockMs: number) {
    this.#key = stateKey(key, KIND);
    this.#time = view.time;
    this.#blockMs = blockMs;
    const row = view.state(this.#key);
    // A row from before a clock reset would last until the cluster time has caught up with it.
    if (row === undefined || row.since > view.time) return;
    // A lowered `blockFor` shortens the running blocks.
    const until = Math.min(row.at, row.since + blockMs);
    if (until > view.time) this.until = until;
  }

  /**
   * Returns when a call is allowed, and with `mayBlock` starts a block if its cost does not fit now.
   * @param fitsAt - when the cost fits the limit; undefined if it never does.
   */
  delay(fitsAt: number | undefined, mayBlock: boolean): number | undefined {
    if (this.until === undefined && fitsAt !== this.#time && mayBlock) {
      this.until = this.#time + this.#blockMs;
      this.isChanged = true;
    }
    return fitsAt === undefined ? undefined : Math.max(fitsAt, this.until ?? 0);
  }

  lift(): void {
    this.until = undefined;
    this.isChanged = true;
  }

  store(writer: LimitWriter): void {
    writer.putState({ key: this.#key, since: this.#time, used: 0n, rest: 0n, at: this.until ?? 0 });
  }
}

export interface BlockListing {
  readonly kind: "subjects";
  /** The name of the policy. */
  readonly blocksOf: string;
  /** The `last` of the previous page: a row's key without the policy. */
  readonly after: string | undefined;
  readonly limit: number;
  readonly examinedMax: number;
}

/** The `after` with which a listing continues behind this subject's block. */
export function blockPosition(subject: string): string {
  return stateKey(subject, KIND);
}

/** Lists the subjects with a stored block, which may have ended. No index has them, so a page reads the policy's other rows too. */
export function listBlocks(
  { kind, blocksOf, after, limit, examinedMax }: BlockListing,
  source: SubjectKeys,
): FoundSubjects {
  const prefix = `${blocksOf}:`;
  const suffix = blockPosition("");
  const subjects: string[] = [];
  let last = after ?? "";
  for (let examined = 0; ;) {
    const keys = source.page({ table: "limit_states" }, prefix, `${prefix}${last}\0`);
    if (keys.length === 0) return { kind, subjects, more: false };
    for (const key of keys) {
      if (subjects.length === limit || examined++ === examinedMax)
        return { kind, subjects, more: true, last };
      last = key.slice(prefix.length);
      if (last.endsWith(suffix)) subjects.push(last.slice(0, -suffix.length));
    }
  }
}
