/** Records the steps of a scenario, and the states of nodes that excuse a failed request. Times are in ms since the run began. */

/** A step lasts until the next one begins, so it includes the recovery. */
export interface Step {
  readonly name: string;
  readonly fromMs: number;
}

/**
 * A node is `starting` from the exit of its previous process until it is ready. A follower is `cut-off` from the start of a fault
 * that blocks its request connection until it is ready again, and also `undetected` while load balancers may still use it.
 */
export type NodeState = "starting" | "stopping" | "disk-paused" | "lossy" | "cut-off" | "undetected";

export interface StateSpan {
  readonly node: string;
  readonly state: NodeState;
  readonly fromMs: number;
  readonly toMs: number;
}

export class Timeline {
  readonly nowMs: () => number;
  readonly #steps: Step[] = [{ name: "before the first step", fromMs: 0 }];
  readonly #states: StateSpan[] = [];

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  get steps(): readonly Step[] {
    return this.#steps;
  }

  get states(): readonly StateSpan[] {
    return this.#states;
  }

  /** Whether the scenario has begun its first step. */
  get hasBegun(): boolean {
    return this.#steps.length > 1;
  }

  beginStep(name: string): void {
    this.#steps.push({ name, fromMs: this.nowMs() });
  }

  record(span: StateSpan): void {
    this.#states.push(span);
  }

  /** Records that the node is in this state while `action` runs. */
  async during<T>(node: string, state: NodeState, action: () => Promise<T>): Promise<T> {
    const fromMs = this.nowMs();
    try {
      return await action();
    } finally {
      this.record({ node, state, fromMs, toMs: this.nowMs() });
    }
  }
}
