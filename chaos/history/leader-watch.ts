/** Watches from outside which node leads, and records it in the history. */

import { setTimeout as sleep } from "node:timers/promises";
import type { NodeView } from "../../src/client/index.ts";
import type { Target } from "../cluster/target.ts";
import type { HistoryRecorder } from "./recorder.ts";

/** The default polling interval for each node, ms. */
const POLL_MS = 100;
const TIMEOUT_MS = 500;

/** A leader that was observed. */
export interface LeaderTerm {
  readonly id: string;
  readonly term: number;
  /** When this node was first seen to lead, ms since the history began. */
  readonly atMs: number;
}

/** A node lost its leadership between these two timestamps, in ms since the history began. */
export interface LeadershipLoss {
  readonly node: string;
  /** When the last poll that showed the node as the leader was sent. */
  readonly fromMs: number;
  /** When the next leader was first seen. */
  readonly toMs: number;
}

export class LeaderWatch {
  readonly #target: Target;
  readonly #recorder: HistoryRecorder;
  readonly #leaderTerms: LeaderTerm[] = [];
  readonly #losses: LeadershipLoss[] = [];
  #lastLedMs = 0;
  readonly #pollMs: number;
  #running: Promise<void> | undefined;
  #stopping = false;

  constructor(target: Target, recorder: HistoryRecorder, pollMs: number = POLL_MS) {
    this.#pollMs = pollMs;
    this.#target = target;
    this.#recorder = recorder;
  }

  /** The observed leaders, in the order of their terms. One that led for less than the polling interval may be missing. */
  get leaderTerms(): readonly LeaderTerm[] {
    return this.#leaderTerms;
  }

  get losses(): readonly LeadershipLoss[] {
    return this.#losses;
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
      await sleep(this.#pollMs);
    }
  }

  async #poll(id: string): Promise<void> {
    const client = this.#target.clientOf(id);
    const sentMs = this.#recorder.elapsedNs / 1e6;
    const view = await client.status({ timeoutMs: TIMEOUT_MS }).catch(() => undefined);
    if (view?.role === "leader" && view.id === id) this.#record(view, sentMs);
  }

  #record({ id, term }: NodeView, sentMs: number): void {
    const { latest } = this;
    if (latest?.term === term) this.#lastLedMs = sentMs;
    if ((latest?.term ?? 0) >= term) return;
    const atMs = this.#recorder.elapsedNs / 1e6;
    if (latest !== undefined) this.#losses.push({ node: latest.id, fromMs: this.#lastLedMs, toMs: atMs });
    this.#lastLedMs = sentMs;
    this.#leaderTerms.push({ id, term, atMs });
    this.#recorder.note({ f: "leader", phase: "once", nodes: [id], detail: `term ${term}` });
  }
}
