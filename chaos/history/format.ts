/**
 * The format of a history, modelled on Jepsen's: one JSON object per line.
 *
 * One load generator records everything with one monotonic clock, so times of different clients can be compared. A
 * process is logical and runs one operation at a time. After an `info` its number is never used again, because the
 * operation may still happen.
 */

/** An event of an operation, or an event of the cluster. */
export type HistoryLine = Invoke | Ok | Fail | Info | Note;

interface Step {
  /** The line number, from 0. */
  readonly i: number;
  /** Monotonic time since the run began, ns. */
  readonly t: number;
  /** The logical process. */
  readonly p: number;
  /** The operation. The line that ends it repeats this. */
  readonly op: Operation;
  /**
   * The idempotency key of a write, if the load generator chose it. Two operations with the same id are one write that
   * was sent twice: it may happen only once, and both must get the same answer. The line that ends the operation
   * repeats this.
   */
  readonly id?: string;
}

/** A line that ends an operation. */
interface End extends Step {
  /** The number of requests; 1 if left out. */
  readonly attempts?: number;
}

/** Decimal text, because a value may exceed the range of exact numbers. */
type Value = string;

/** Marks an operation that is sent as a Lua script, and says whether the script declares its keys. */
type ScriptKeys = "declared" | "undeclared";

export type Operation =
  /** `key += by`. With a bound, the counter refuses a result outside `min` to `max` with LIMIT_REACHED. */
  | {
      readonly f: "add";
      readonly key: string;
      readonly by: Value;
      readonly min?: Value;
      readonly max?: Value;
      readonly script?: ScriptKeys;
    }
  | { readonly f: "set"; readonly key: string; readonly value: Value }
  /** The value of one counter; 0 if it was never written. A `stale` read may return any earlier value. */
  | { readonly f: "read"; readonly key: string; readonly stale?: true; readonly script?: ScriptKeys };

export interface Invoke extends Step {
  readonly type: "invoke";
}

/** The operation happened between its invocation and this line. */
export interface Ok extends End {
  readonly type: "ok";
  /** The value after a write, or the value that a read returned. */
  readonly value: Value;
  /** The revision of the counter's latest change; 0 if it was never written. */
  readonly revision: number;
  /**
   * For a write, the index of its log entry. For a replayed answer, that of the repeat. For a read, the last index
   * included in the state. 0 if the answer has none.
   */
  readonly index: number;
  /** The term of that entry; 0 if the answer has none. */
  readonly term: number;
  /** The node that answered, if it is known. */
  readonly node?: string;
  /** Whether this is the answer of an earlier attempt with the same idempotency key. */
  readonly replayed?: true;
  /** Set if a set or an add of 0 did not change the counter. The revision is then that of an earlier change. */
  readonly changed?: false;
}

/** The operation did not happen and never will. */
export interface Fail extends End {
  readonly type: "fail";
  /** The error code. LIMIT_REACHED means that the operation ran and would have exceeded its bound. */
  readonly error: string;
}

/** The outcome is unknown: the operation may have happened since its invocation, or may still happen. */
export interface Info extends End {
  readonly type: "info";
  readonly error: string;
}

/** A fault that begins or ends, or an observation such as a change of leader. */
export interface Note {
  readonly i: number;
  readonly t: number;
  readonly p: "nemesis";
  readonly type: "info";
  /** The kind of fault, such as `kill`, `pause` or `partition`. `leader` for a new leader. */
  readonly f: string;
  /** Whether it begins, ends, or has no duration. */
  readonly phase: "begin" | "end" | "once";
  readonly nodes: readonly string[];
  readonly detail?: string;
}
