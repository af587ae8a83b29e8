/** The argument of the application process. */

export interface Job {
  readonly backend: RaftallyBackend | RedisBackend | PostgresBackend;
  /** `clusterCost` is the CPU time of these processes and their children. */
  readonly serverPids: readonly number[];
  readonly warmupSeconds: number;
  readonly seconds: number;
  readonly load: Callers | { readonly expressPort: number };
}

/** The tasks that every system performs. `reserve` is two writes: a hold and its confirmation. */
export type Task = "limit" | "usage" | "reserve";

/** `budgets` and `shadow` are a reservation and its settlement under three caps, and `labelled` is a check with one label. */
export type BudgetCall = "budgets" | "shadow" | "labelled";

export interface RaftallyBackend {
  readonly call: Task | BudgetCall | "increment" | "lists";
  /** The file URL of the packed client, which may belong to an earlier commit. */
  readonly clientModule: string;
  readonly urls: readonly string[];
  /** The name of the policy. The keys of all counters begin with this name and a colon. */
  readonly name: string;
}

export interface RedisBackend {
  readonly call: Task | "budgets";
  readonly redisPort: number;
  /** Whether each write waits for `WAITAOF`. That blocks a connection, so each caller has its own. */
  readonly isDurable?: boolean;
}

export interface PostgresBackend {
  readonly call: Task;
  readonly postgresPort: number;
}

export interface Callers {
  readonly callers: number;
  readonly subjects: number;
  /** Each caller waits for a random time of up to this many ms before each call. */
  readonly thinkMsMax: number;
}

/** A limit that no subject reaches. */
export const AMPLE = 1_000_000_000;
export const WINDOW_SECONDS = 3_600;
export const HOLD_SECONDS = 900;
export const SUBJECTS = 10_000;
export const LIST_EVENTS = 1_000;
