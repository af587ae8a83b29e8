/** Reads a history: turns lines into operations with a beginning, an end and an outcome. */

import { closeSync, openSync, readSync } from "node:fs";
import { StringDecoder } from "node:string_decoder";
import type { Fail, HistoryLine, Info, Invoke, Note, Ok, Operation } from "./format.ts";
import { HistoryError, parseLine } from "./schema.ts";

/** The value of `ended` if the operation may still happen. */
export const NEVER: number = Number.POSITIVE_INFINITY;

/** The outcome of an operation. If the history ended first, it is unknown, with the error NO_END. */
export type RecordedOutcome =
  | ({ readonly type: "ok" } & Pick<
      Ok,
      "value" | "revision" | "index" | "term" | "node" | "replayed" | "changed"
    >)
  | { readonly type: "fail"; readonly error: string }
  | { readonly type: "info"; readonly error: string };

/** One call: the operation and its outcome. */
export interface Call {
  readonly op: Operation;
  readonly process: number;
  /** The idempotency key, if it is known. */
  readonly id?: string;
  /**
   * The line numbers of the invocation and the end. `a` ended before `b` began if and only if `a.ended < b.invoked`.
   * `ended` is NEVER if the outcome is unknown, because the operation may still happen.
   */
  readonly invoked: number;
  readonly ended: number;
  /** Monotonic time since the history began, ns. */
  readonly invokedAt: number;
  /** When the client got its answer or gave up. NEVER if the history ended first. */
  readonly endedAt: number;
  readonly attempts: number;
  readonly outcome: RecordedOutcome;
}

export interface History {
  /** In the order of their invocations. */
  readonly calls: readonly Call[];
  readonly notes: readonly Note[];
  readonly lines: number;
  /** The time of the last line, ns. */
  readonly durationNs: number;
}

/**
 * Reads a file written by a HistoryRecorder.
 * @throws {HistoryError} if a line is malformed or contradicts earlier ones.
 */
export function readHistory(file: string): History {
  const builder = new HistoryBuilder();
  let at = 0;
  for (const text of readLines(file)) builder.add(parseLine(text, at++));
  return builder.end();
}

/**
 * Builds a history from its lines.
 * @throws {HistoryError} if a line contradicts earlier ones.
 */
export function assemble(lines: Iterable<HistoryLine>): History {
  const builder = new HistoryBuilder();
  for (const line of lines) builder.add(line);
  return builder.end();
}

/** Yields the lines of a file of any size. @throws {HistoryError} if the last line is truncated. */
export function* readLines(file: string): Generator<string> {
  const descriptor = openSync(file, "r");
  try {
    const decoder = new StringDecoder("utf8");
    const piece = Buffer.alloc(1 << 20);
    let rest = "";
    let lines = 0;
    for (let size = readSync(descriptor, piece); size > 0; size = readSync(descriptor, piece)) {
      const parts = (rest + decoder.write(piece.subarray(0, size))).split("\n");
      rest = parts.pop() ?? "";
      lines += parts.length;
      yield* parts;
    }
    if (rest !== "") throw new HistoryError(`line ${lines + 1}: is cut off`);
  } finally {
    closeSync(descriptor);
  }
}

class HistoryBuilder {
  readonly #calls: Call[] = [];
  readonly #notes: Note[] = [];
  /** The open invocation of each process, and the position of its call in the list. */
  readonly #waiting: Map<number, { readonly line: Invoke; readonly position: number }> = new Map();
  readonly #retired: Set<number> = new Set();
  /** Shares one object between equal operations, so that millions of calls fit into memory. */
  readonly #operations: Map<string, Operation> = new Map();
  #lines = 0;
  #time = 0;

  add(line: HistoryLine): void {
    if (line.i !== this.#lines) throw this.#error(`i: is ${line.i}, and should be ${this.#lines}`);
    if (line.t < this.#time) throw this.#error(`t: goes back from ${this.#time} to ${line.t}`);
    this.#time = line.t;
    if (line.p === "nemesis") this.#notes.push(line);
    else if (line.type === "invoke") this.#invoke(line);
    else this.#end(line);
    this.#lines++;
  }

  end(): History {
    for (const { line, position } of this.#waiting.values()) {
      this.#calls[position] = call(line, this.#shared(line.op), undefined);
    }
    return { calls: this.#calls, notes: this.#notes, lines: this.#lines, durationNs: this.#time };
  }

  #invoke(line: Invoke): void {
    const { p } = line;
    if (this.#waiting.has(p)) throw this.#error(`p: process ${p} begins something while it still waits`);
    if (this.#retired.has(p)) throw this.#error(`p: process ${p} acts after an unknown outcome`);
    this.#waiting.set(p, { line, position: this.#calls.length });
    // Reserve the position of the call until its end is known.
    this.#calls.push(call(line, line.op, undefined));
  }

  #end(line: Ok | Fail | Info): void {
    const { p } = line;
    const begun = this.#waiting.get(p);
    if (begun === undefined) throw this.#error(`p: process ${p} ends what it never began`);
    if (identityOf(line.op) !== identityOf(begun.line.op)) {
      throw this.#error(
        `op: ends "${formatOperation(line.op)}", but process ${p} began "${formatOperation(begun.line.op)}"`,
      );
    }
    if (line.id !== begun.line.id) {
      throw this.#error(`id: ends ${line.id ?? "none"}, but process ${p} began ${begun.line.id ?? "none"}`);
    }
    this.#waiting.delete(p);
    if (line.type === "info") this.#retired.add(p);
    this.#calls[begun.position] = call(begun.line, this.#shared(line.op), line);
  }

  #shared(op: Operation): Operation {
    const identity = identityOf(op);
    const known = this.#operations.get(identity);
    if (known !== undefined) return known;
    this.#operations.set(identity, op);
    return op;
  }

  #error(what: string): HistoryError {
    return new HistoryError(`line ${this.#lines + 1}: ${what}`);
  }
}

function call(begun: Invoke, op: Operation, end: Ok | Fail | Info | undefined): Call {
  return {
    op,
    process: begun.p,
    ...(begun.id === undefined ? {} : { id: begun.id }),
    invoked: begun.i,
    ended: end === undefined || end.type === "info" ? NEVER : end.i,
    invokedAt: begun.t,
    endedAt: end?.t ?? NEVER,
    attempts: end?.attempts ?? 1,
    outcome: outcomeOf(end),
  };
}

function outcomeOf(end: Ok | Fail | Info | undefined): RecordedOutcome {
  if (end === undefined) return NO_END;
  if (end.type !== "ok") return { type: end.type, error: end.error };
  const { type, value, revision, index, term, node, replayed, changed } = end;
  return {
    type,
    value,
    revision,
    index,
    term,
    ...(node === undefined ? {} : { node }),
    ...(replayed === undefined ? {} : { replayed }),
    ...(changed === undefined ? {} : { changed }),
  };
}

const NO_END: RecordedOutcome = { type: "info", error: "NO_END" };

/** Equal for equal operations only. */
function identityOf(op: Operation): string {
  return JSON.stringify(op, Object.keys(op).sort());
}

/** A short description of an operation. */
export function formatOperation(op: Operation): string {
  switch (op.f) {
    case "add":
      return `add ${op.by} to ${op.key}${formatLimits(op)}`;
    case "set":
      return `set ${op.key} to ${op.value}`;
    case "read":
      return `${op.stale === true ? "stale read" : "read"} of ${op.key}`;
  }
}

function formatLimits({ min, max }: Extract<Operation, { f: "add" }>): string {
  if (min === undefined && max === undefined) return "";
  return ` within ${min ?? ""}..${max ?? ""}`;
}
