/** One HTTP/1.1 caller with keep-alive, on a bare socket. It parses an answer only to find its end. */

import type { Caller, Heard } from "./closed-loop.ts";
import { type HttpWork, ID_MARK, KEY_MARK, markDigits, requestOf } from "./http-work.ts";

const STATUS_AT = 9;
const HEAD_END = "\r\n\r\n";
const LENGTH = /\r\ncontent-length: *(\d+)/i;
const SHOWN = 300;

export class HttpCaller implements Caller {
  readonly weight: number;
  readonly #work: HttpWork;
  readonly #requests: readonly Buffer[];
  readonly #caller: number;
  #sent = 0;
  #random: number;
  /** The part of an incomplete answer; nearly always empty. */
  #rest: Buffer | undefined;

  /**
   * @param work what all of them do.
   * @param caller which of them this is, from 0.
   */
  constructor(work: HttpWork, caller: number) {
    this.weight = work.weight;
    this.#work = work;
    this.#caller = caller;
    this.#random = caller + 1;
    // Requests without numbers are all equal, so build them once.
    this.#requests =
      work.numbered === undefined && work.keys === undefined
        ? work.paths.map((path) => Buffer.from(requestOf(work, path, "")))
        : [];
    // Callers start at different keys, so that they do not move in step.
    this.#sent = Math.floor((caller * work.paths.length) / Math.max(1, work.connections));
  }

  request(): Uint8Array {
    const at = this.#sent++;
    const ready = this.#requests[at % this.#requests.length];
    if (ready !== undefined) return ready;
    const path = this.#work.paths[at % this.#work.paths.length] ?? "/";
    return Buffer.from(this.#replaceMarks(requestOf(this.#work, path, this.#numbered(at)), at), "latin1");
  }

  #replaceMarks(request: string, at: number): string {
    const { keys, connections } = this.#work;
    if (keys === undefined) return request;
    // A linear congruential generator with the constants of Numerical Recipes; its high bits are good enough here.
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) >>> 0;
    return request
      .replace(KEY_MARK, markDigits(Math.floor((this.#random / 2 ** 32) * keys)))
      .replace(ID_MARK, markDigits(at * connections + this.#caller));
  }

  #numbered(at: number): string {
    const { numbered } = this.#work;
    if (numbered?.kind === "key") return `Idempotency-Key: ${numbered.prefix}-${this.#caller}-${at}\r\n`;
    if (numbered?.kind !== "session") return "";
    const id = numbered.sessions[this.#caller % numbered.sessions.length];
    return `Raftally-Session: id=${id}, seq=${at + 1}, first=${at + 1}\r\n`;
  }

  hear(bytes: Buffer): Heard {
    const all = this.#rest === undefined ? bytes : Buffer.concat([this.#rest, bytes]);
    const head = all.toString("latin1", 0, Math.min(all.length, 1_024));
    const end = head.indexOf(HEAD_END);
    if (end < 0) return this.#keep(all);
    const length = Number(LENGTH.exec(head)?.[1] ?? Number.NaN);
    if (!head.startsWith("200", STATUS_AT) || Number.isNaN(length)) {
      throw new Error(`not answered as it should be: ${head.slice(0, SHOWN)}`);
    }
    const total = end + HEAD_END.length + length;
    if (all.length < total) return this.#keep(all);
    if (all.length > total) throw new Error("more was answered than was asked");
    this.#rest = undefined;
    return "done";
  }

  #keep(bytes: Buffer): Heard {
    this.#rest = Buffer.from(bytes);
    return "wait";
  }
}
