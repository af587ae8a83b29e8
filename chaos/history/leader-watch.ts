/** Watches from outside which node leads, and records it in the history. */

import { setTimeout as sleep } from "node:timers/promises";
import type { NodeView } from "../../src/client/index.ts";
import type { Target } from "../cluster/target.ts";
import type { HistoryRecorder } from "./recorder.ts";

/** The polling interval for each node, ms. */
const POLL_MS = 100;
const TIMEOUT_MS = 500;

/** A leader that was observed. */
export interface LeaderTerm {
  readonly id: string;
  readonly term: number;
  /** When this node was first seen to lead, ms since the history began. */
  readonly atMs: number;
}

export class LeaderWatch {
  readonly #target: Target;
  readonly #recorder: HistoryRecorder;
  readonly #leaderTerms: LeaderTerm[] = [];
  #running: Promise<void> | undefined;
  #stopping = false;

  constructor(target: Target, recorder: HistoryRecorder) {
    this.#target = target;
    this.#recorder = recorder;
  }

  /** The observed leaders, in the order of their terms. One that led for less than 0.1 s may be missing. */
  get leaderTerms(): readonly LeaderTerm[] {
    return this.#leaderTerms;
  }

  /** The latest observed leader. */
  get latest(): LeaderTerm | undefined {
    return this.#leaderTerms.at(-1);
  }

  start(): void {
    this.#running = this.#watch();
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#running;
  }

  async #watch(): Promise<void> {
    while (!this.#stopping) {
      await Promise.all(this.#target.nodes.map(({ id }) => this.#poll(id)));
      await sleep(POLL_MS);
    }
  }

  async #poll(id: string): Promise<void> {
    const client = this.#target.clientOf(id);
    const view = await client.status({ timeoutMs: TIMEOUT_MS }).catch(() => undefined);
    if (view?.role === "leader" && view.id === id) this.#record(view);
  }

  #record({ id, term }: NodeView): void {
    if ((this.latest?.term ?? 0) >= term) return;
    this.#leaderTerms.push({ id, term, atMs: this.#recorder.elapsedNs / 1e6 });
    this.#recorder.note({ f: "leader", phase: "once", nodes: [id], detail: `term ${term}` });
  }
}
