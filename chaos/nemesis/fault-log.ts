/**
 * Records the faults and whether they had an effect. A fault without an effect proves nothing: for example, a partition
 * while no messages were sent, or a pause of a dead process. So only effective faults count.
 */

import type { HistoryRecorder } from "../history/recorder.ts";

/** One fault. */
export interface FaultSpan {
  readonly kind: string;
  readonly nodes: readonly string[];
  /** ms since the run began. */
  readonly fromMs: number;
  /** Undefined while the fault lasts. Equal to `fromMs` if it had no duration. */
  readonly toMs: number | undefined;
  readonly effective: boolean;
  /** Whether the leader lost its majority while another node kept one, so that a new leader must be elected. */
  readonly hitsLeader: boolean;
  readonly detail: string | undefined;
}

/** What is known when a fault begins. */
export interface Intent {
  readonly detail?: string;
  readonly hitsLeader?: boolean;
}

/** The result of a fault. */
export interface Effect {
  /** Whether the fault had an effect. Each kind measures this differently. */
  readonly effective: boolean;
  readonly detail?: string;
}

/** A fault in progress. */
export interface OpenFault {
  end(effect: Effect): void;
}

export interface FaultCount {
  readonly done: number;
  readonly effective: number;
}

export class FaultLog {
  readonly #recorder: HistoryRecorder;
  readonly #spans: FaultSpan[] = [];
  readonly #inconclusiveReasons: string[] = [];

  constructor(recorder: HistoryRecorder) {
    this.#recorder = recorder;
  }

  get spans(): readonly FaultSpan[] {
    return this.#spans;
  }

  /** The number of faults of each kind. */
  get counts(): ReadonlyMap<string, FaultCount> {
    const counts = new Map<string, FaultCount>();
    for (const { kind, effective } of this.#spans) {
      const { done, effective: hits } = counts.get(kind) ?? { done: 0, effective: 0 };
      counts.set(kind, { done: done + 1, effective: hits + (effective ? 1 : 0) });
    }
    return counts;
  }

  /** Reasons why the recorded faults are unreliable. Any reason makes the run inconclusive. */
  get inconclusiveReasons(): readonly string[] {
    return this.#inconclusiveReasons;
  }

  markInconclusive(reason: string): void {
    this.#inconclusiveReasons.push(reason);
  }

  /** Records a fault without duration, such as a kill. */
  recordInstant(kind: string, nodes: readonly string[], effect: Effect & Intent): void {
    const { effective, detail, hitsLeader = false } = effect;
    const atMs = this.#nowMs();
    this.#spans.push({ kind, nodes, fromMs: atMs, toMs: atMs, effective, hitsLeader, detail });
    this.#recorder.note({ f: kind, phase: "once", nodes, ...(detail === undefined ? {} : { detail }) });
  }

  /** Records a fault that lasts until `end` is called. If that never happens, the fault counts as ineffective. */
  begin(
    kind: string,
    nodes: readonly string[],
    { detail: about, hitsLeader = false }: Intent = {},
  ): OpenFault {
    const at = this.#spans.length;
    const span = {
      kind,
      nodes,
      fromMs: this.#nowMs(),
      toMs: undefined,
      effective: false,
      hitsLeader,
      detail: about,
    };
    this.#spans.push(span);
    this.#recorder.note({
      f: kind,
      phase: "begin",
      nodes,
      ...(about === undefined ? {} : { detail: about }),
    });
    return {
      end: ({ effective, detail = about }) => {
        this.#spans[at] = { ...span, toMs: this.#nowMs(), effective, detail };
        this.#recorder.note({ f: kind, phase: "end", nodes, ...(detail === undefined ? {} : { detail }) });
      },
    };
  }

  #nowMs(): number {
    return this.#recorder.elapsedNs / 1e6;
  }
}
