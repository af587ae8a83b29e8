/**
 * Records a history: every operation of every client, and every fault.
 *
 *     const recorder = HistoryRecorder.open(file);
 *     const client = recorder.process();                       // a logical process: one operation at a time
 *     const call = client.invoke({ f: "add", key: "visits", by: "1" });  // before anything is sent
 *     call.ok({ value: "5", revision: 9, index: 7, term: 2 }); // or fail(code), info(code), failed(error)
 *     recorder.note({ f: "kill", phase: "once", nodes: ["n1"] });
 *     recorder.close();
 *
 * The order of the lines is the order of real time. One thread records everything: an invocation before its first
 * request is sent, and an end after its answer has arrived. An operation with several attempts is one operation, from
 * before the first attempt until after the last.
 */

import { closeSync, openSync, writeSync } from "node:fs";
import { OutcomeUnknown, RaftallyError } from "../../src/client/index.ts";
import type { HistoryLine, Note, Ok, Operation } from "./format.ts";

/** The number of characters to collect before writing to the file. */
const BUFFER_CHARACTERS = 65_536;

/** The content of an answer. */
export type Answer = Omit<Ok, "i" | "t" | "p" | "op" | "id" | "type" | "attempts">;

/** A note about the cluster. The recorder adds the time. */
export type NoteText = Omit<Note, "i" | "t" | "p" | "type">;

/** The number of recorded lines of each kind. */
export interface LineCounts {
  readonly invoke: number;
  readonly ok: number;
  readonly fail: number;
  readonly info: number;
  readonly notes: number;
}

export class HistoryRecorder {
  /** The path of the history. */
  readonly file: string;
  onNote: ((note: NoteText) => void) | undefined;
  readonly #descriptor: number;
  readonly #clock: () => bigint;
  readonly #began: bigint;
  readonly #counts = { invoke: 0, ok: 0, fail: 0, info: 0, notes: 0 };
  #lines = 0;
  #time = 0;
  #processes = 0;
  #waiting: string[] = [];
  #waitingCharacters = 0;
  #closed = false;

  private constructor(file: string, clock: () => bigint) {
    this.file = file;
    this.#descriptor = openSync(file, "wx");
    this.#clock = clock;
    this.#began = clock();
  }

  /**
   * Begins a history in a new file.
   * @param clock monotonic, ns.
   * @throws {Error} if the file exists or cannot be created.
   */
  static open(file: string, clock: () => bigint = process.hrtime.bigint): HistoryRecorder {
    return new HistoryRecorder(file, clock);
  }

  /** The number of lines so far. */
  get counts(): LineCounts {
    return { ...this.#counts };
  }

  /** Monotonic time since the history began, ns. */
  get elapsedNs(): number {
    return Number(this.#clock() - this.#began);
  }

  /** A new logical process. */
  process(): RecordedProcess {
    const write: Write = (line) => this.#write(line);
    return new RecordedProcess(write, () => this.#processes++);
  }

  /** Records a fault that begins, ends or has no duration, or an observation of the cluster. */
  note(text: NoteText): void {
    this.#write({ p: "nemesis", type: "info", ...text });
    // The fault may end this process too, so write out the events that led to it.
    this.flush();
    if (!this.#closed) this.onNote?.(text);
  }

  /** Writes all recorded lines to the file. */
  flush(): void {
    if (this.#waiting.length === 0) return;
    const bytes = Buffer.from(this.#waiting.join(""));
    this.#waiting = [];
    this.#waitingCharacters = 0;
    for (let at = 0; at < bytes.length;) at += writeSync(this.#descriptor, bytes, at);
  }

  /** Ends the history. Later lines are dropped, such as those of clients that still wait for an answer. */
  close(): void {
    if (this.#closed) return;
    this.flush();
    this.#closed = true;
    closeSync(this.#descriptor);
  }

  #write(line: Unnumbered<HistoryLine>): void {
    if (this.#closed) return;
    this.#time = Math.max(this.#time, this.elapsedNs);
    const text = `${JSON.stringify({ i: this.#lines, t: this.#time, ...line })}\n`;
    this.#lines++;
    this.#counts[line.p === "nemesis" ? "notes" : line.type]++;
    this.#waiting.push(text);
    this.#waitingCharacters += text.length;
    if (this.#waitingCharacters >= BUFFER_CHARACTERS) this.flush();
  }
}

type Unnumbered<L> = L extends unknown ? Omit<L, "i" | "t"> : never;
type Write = (line: Unnumbered<HistoryLine>) => void;

/** A client in the history. After an unknown outcome it continues under a new process number. */
export class RecordedProcess {
  readonly #write: Write;
  readonly #draw: () => number;
  #number: number;
  #isBusy = false;

  /** @param draw returns an unused process number. */
  constructor(write: Write, draw: () => number) {
    this.#write = write;
    this.#draw = draw;
    this.#number = draw();
  }

  /** The current process number. */
  get number(): number {
    return this.#number;
  }

  /**
   * Begins an operation. Call it before anything is sent.
   * @param id the idempotency key of a write. Repeating a key marks the call as a repeat of the same write.
   * @throws {Error} if the previous operation has not ended.
   */
  invoke(op: Operation, id?: string): RecordedCall {
    if (this.#isBusy) throw new Error(`process ${this.#number} still waits for an answer`);
    this.#isBusy = true;
    const step = { p: this.#number, op, ...(id === undefined ? {} : { id }) };
    this.#write({ type: "invoke", ...step });
    return new RecordedCall(step, (line) => {
      this.#write(line);
      if (line.type === "info") this.#number = this.#draw();
      this.#isBusy = false;
    });
  }
}

interface CallStep {
  readonly p: number;
  readonly op: Operation;
  readonly id?: string;
}

/** An operation in progress. End it exactly once, with `ok`, `fail`, `info` or `failed`. */
export class RecordedCall {
  readonly #step: CallStep;
  readonly #end: Write;
  #attempts = 0;
  #isOver = false;

  constructor(step: CallStep, end: Write) {
    this.#step = step;
    this.#end = end;
  }

  /** Counts one request of this operation. */
  attempt(): void {
    this.#attempts++;
  }

  /** The operation happened. */
  ok(answer: Answer): void {
    this.#over();
    this.#end({ type: "ok", ...this.#step, ...answer, ...this.#sent() });
  }

  /** The operation did not happen and never will. */
  fail(error: string): void {
    this.#over();
    this.#end({ type: "fail", ...this.#step, error, ...this.#sent() });
  }

  /** The operation may have happened or may still happen. The process continues under a new number. */
  info(error: string): void {
    this.#over();
    this.#end({ type: "info", ...this.#step, error, ...this.#sent() });
  }

  /**
   * Ends the operation according to an error of the client. A failed read has no effect, so its outcome is never
   * unknown. That of a write is unknown unless the error guarantees that nothing changed.
   */
  failed(error: unknown): void {
    const code = error instanceof RaftallyError ? error.code : "UNEXPECTED";
    const isHarmless = error instanceof RaftallyError && !(error instanceof OutcomeUnknown);
    if (this.#step.op.f === "read" || isHarmless) this.fail(code);
    else this.info(code);
  }

  #over(): void {
    if (this.#isOver) throw new Error("an operation ends once");
    this.#isOver = true;
  }

  #sent(): { readonly attempts?: number } {
    return this.#attempts > 1 ? { attempts: this.#attempts } : {};
  }
}
