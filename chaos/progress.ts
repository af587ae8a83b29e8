/** Reports a run while it lasts. It prints whole lines, so a pipe or a CI log gets the same as a terminal. */

import type { FaultSpan } from "./faults.ts";
import type { NoteText, Tally } from "./history-recorder.ts";
import type { Scenario } from "./scenario.ts";

export const PROGRESS_INTERVAL_MS = 5_000;

export class Progress {
  readonly #print: (line: string) => void;
  readonly #beganMs: number = performance.now();
  #timer: NodeJS.Timeout | undefined;

  constructor(print: (line: string) => void) {
    this.#print = print;
  }

  /** Prints the phase now, and repeatedly until the next phase or {@link stop}. */
  phase(name: string, status?: (phaseMs: number) => string): void {
    this.stop();
    const beganMs = performance.now();
    const print = (): void =>
      this.print(status === undefined ? name : `${name}: ${status(performance.now() - beganMs)}`);
    this.#timer = setInterval(print, PROGRESS_INTERVAL_MS);
    print();
  }

  note({ f, phase, nodes, detail }: NoteText): void {
    const verb = { begin: " begins", end: " ends", once: "" }[phase];
    this.print(`${f}${verb}: ${nodes.join(", ")}${detail === undefined ? "" : ` (${detail})`}`);
  }

  print(line: string): void {
    this.#print(`[${formatTime(performance.now() - this.#beganMs)}] ${line}`);
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

export function formatTally({ ok, fail, info }: Tally): string {
  return `${ok} operations done, ${fail} refused or failed, ${info} of unknown outcome`;
}

/** A scenario that is not timed ends after its faults, so its time is estimated from their pace. */
export function formatTimeLeft(
  { isTimed, needs }: Pick<Scenario, "isTimed" | "needs">,
  spans: readonly Pick<FaultSpan, "kind" | "effective" | "toMs">[],
  { elapsedMs, durationMs }: { readonly elapsedMs: number; readonly durationMs: number },
): string {
  if (isTimed) return elapsedMs < durationMs ? `${formatTime(durationMs - elapsedMs)} left` : "finishing";
  const needed = Object.values(needs).reduce((sum, count) => sum + count, 0);
  const done = Object.entries(needs).flatMap(([kind, count]) =>
    spans.filter((span) => span.kind === kind && span.effective).slice(0, count),
  );
  const share = `${done.length} of ${needed} required faults`;
  if (done.length === 0 || done.length === needed) return share;
  const paceMs = Math.max(...done.map(({ toMs = 0 }) => toMs)) / done.length;
  // An overdue fault does not shorten the later ones.
  const leftMs = Math.max(paceMs * needed - elapsedMs, paceMs * (needed - done.length - 1));
  return leftMs > 0 ? `${share}, about ${formatTime(leftMs)} left` : share;
}

function formatTime(ms: number): string {
  const seconds = Math.round(ms / 1_000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
}
