/** Sends items concurrently, and runs other actions at given points on the way. */

/** An action on the way. `at` and `before` are shares of all items, from 0 to 1. */
export interface Milestone {
  /** The action begins when this share of the items has been sent. */
  readonly at: number;
  /** Later items wait until the action is done. Must not exceed the next milestone's `at`. */
  readonly before: number;
  readonly run: () => Promise<void>;
}

export interface FeedOptions<T> {
  readonly items: readonly T[];
  /** Sends one item. Resolves when it is answered. */
  readonly send: (item: T, position: number) => Promise<void>;
  readonly inFlight: number;
  /** In ascending order of `at`. */
  readonly milestones: readonly Milestone[];
  /** Called after each answer with the number of answers so far. */
  readonly onAnswer: (answered: number) => void;
}

/** Resolves when every item is answered and every milestone is done. Rejects with the first failure. */
export async function feed<T>(options: FeedOptions<T>): Promise<void> {
  const { items, send, milestones, onAnswer } = options;
  const begun: Promise<void>[] = [];
  let next = 0;
  let answered = 0;
  let failed = false;

  /** Starts the milestones that are due, and waits for those that must be done before this item. */
  const pass = async (position: number): Promise<void> => {
    for (const [at, milestone] of milestones.entries()) {
      if (position < milestone.at * items.length) break;
      if (begun[at] === undefined) {
        begun[at] = milestone.run();
        // The item that waits for this milestone gets the error. Until then it must not count as an unhandled
        // rejection.
        begun[at].catch(() => undefined);
      }
      if (position >= milestone.before * items.length) await begun[at];
    }
  };
  const work = async (): Promise<void> => {
    try {
      while (next < items.length && !failed) {
        const position = next++;
        await pass(position);
        await send(items[position] as T, position);
        answered += 1;
        onAnswer(answered);
      }
    } catch (error) {
      failed = true;
      throw error;
    }
  };
  const ended = await Promise.allSettled(Array.from({ length: options.inFlight }, work));
  const rest = await Promise.allSettled(begun);
  const failure = [...ended, ...rest].find(({ status }) => status === "rejected");
  if (failure?.status === "rejected") throw failure.reason;
}
