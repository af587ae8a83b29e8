/** Makes a given number of increments quickly, in batches. */

/** The most that a node takes in one batch. */
const BATCH_OPERATIONS = 1_000;
/** Requests under way at a time. */
const CALLERS = 8;
/** Report the progress after this many increments. */
const TOLD_EVERY = 20_000;

export interface Batches {
  /** The URL of the leader. */
  readonly url: string;
  /** The number of counters. Each batch increments the next 1,000 of them and starts again after the last. */
  readonly keys: number;
  /** The number of increments by 1: a multiple of 1,000. */
  readonly increments: number;
  readonly nameOf: (key: number) => string;
  /** More fields of each operation. */
  readonly options?: object;
  readonly signal: AbortSignal;
  readonly onProgress?: (done: number) => void;
}

/**
 * Makes the increments, each key in turn.
 * @returns the number of acknowledged increments, which is all of them
 * @throws {Error} if an answer was not 200; the signal's reason
 */
export async function inBatches(batches: Batches): Promise<number> {
  const { url, keys, increments, nameOf, options, signal, onProgress } = batches;
  const count = increments / BATCH_OPERATIONS;
  if (!Number.isInteger(count)) throw new RangeError("increments must be a multiple of 1,000");
  const bodyOf = (batch: number): string => {
    const first = (batch * BATCH_OPERATIONS) % keys;
    const operations = Array.from({ length: BATCH_OPERATIONS }, (_, at) =>
      JSON.stringify({ key: nameOf((first + at) % keys), ...options }),
    );
    return `{"operations":[${operations.join(",")}]}`;
  };
  // If all keys fit into one batch, all batches are equal.
  const same = keys <= BATCH_OPERATIONS ? bodyOf(0) : undefined;
  let next = 0;
  let done = 0;
  const caller = async (): Promise<void> => {
    while (next < count) {
      const body = same ?? bodyOf(next);
      next += 1;
      await post(url, body, signal);
      done += BATCH_OPERATIONS;
      if (done % TOLD_EVERY === 0) onProgress?.(done);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return done;
}

async function post(url: string, body: string, signal: AbortSignal): Promise<void> {
  const headers = { "content-type": "application/json", accept: "application/json" };
  const response = await fetch(`${url}/v1/batch`, { method: "POST", headers, body, signal });
  const answer = await response.text();
  if (!response.ok) throw new Error(`a batch was answered by ${response.status}: ${answer.slice(0, 300)}`);
}
