/** Performs fault injection actions, and keeps their history and the state of the local cluster. */

import {
  type ChaosAction,
  Control,
  type ControlAddress,
  ControlError,
  describeAction,
  type LocalState,
} from "./control.ts";

const HISTORY_MAX = 8;

export interface HistoryEntry {
  readonly id: number;
  readonly atMs: number;
  readonly text: string;
  readonly command: string;
  readonly next: string;
  readonly failed: boolean;
}

export interface ChaosView {
  /** Undefined until the control server has responded. */
  readonly local: LocalState | undefined;
  /** The error of the last poll, or else "". */
  readonly problem: string;
  /** The groups of controls that are disabled until their action has finished: node IDs, "leader" and "links". */
  readonly busy: readonly string[];
  /** Newest first. */
  readonly history: readonly HistoryEntry[];
}

const sessions = new WeakMap<ControlAddress, ChaosSession>();

/** Returns the session for a control server. It outlives the panel, so a visit to another view keeps the history. */
export function chaosSession(address: ControlAddress): ChaosSession {
  const session = sessions.get(address) ?? new ChaosSession(new Control(address));
  sessions.set(address, session);
  return session;
}

export class ChaosSession {
  readonly #control: Control;
  readonly #listeners = new Set<(view: ChaosView) => void>();
  #view: ChaosView = { local: undefined, problem: "", busy: [], history: [] };

  constructor(control: Control) {
    this.#control = control;
  }

  get view(): ChaosView {
    return this.#view;
  }

  /** Calls the listener immediately and after every change. */
  subscribe(listener: (view: ChaosView) => void): () => void {
    this.#listeners.add(listener);
    listener(this.#view);
    return () => this.#listeners.delete(listener);
  }

  async refresh(): Promise<void> {
    try {
      this.#update({ local: await this.#control.state(), problem: "" });
    } catch (error) {
      this.#update({ problem: formatError(error) });
    }
  }

  async perform(action: ChaosAction): Promise<void> {
    const group = action.kind === "node" ? action.id : action.kind === "links" ? "links" : "leader";
    if (this.#view.busy.includes(group)) return;
    this.#update({ busy: [...this.#view.busy, group] });
    const outcome = await this.#control.act(action).then(
      (done) => ({
        text: `${describeAction(action, done)}.`,
        command: done.command,
        next: done.next,
        failed: false,
      }),
      (error: unknown) => ({ text: formatError(error), command: "", next: "", failed: true }),
    );
    const { history } = this.#view;
    const entry = { ...outcome, id: (history[0]?.id ?? 0) + 1, atMs: Date.now() };
    this.#update({
      history: [entry, ...history].slice(0, HISTORY_MAX),
      busy: this.#view.busy.filter((other) => other !== group),
    });
    await this.refresh();
  }

  #update(change: Partial<ChaosView>): void {
    const view = { ...this.#view, ...change };
    // Most polls change nothing.
    if (JSON.stringify(view) === JSON.stringify(this.#view)) return;
    this.#view = view;
    for (const listener of this.#listeners) listener(view);
  }
}

function formatError(error: unknown): string {
  const text = error instanceof ControlError ? error.message : "something unexpected happened";
  return `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, "")}.`;
}
