/** Reports a run while it lasts. */

import type { LineCounts, NoteText } from "../history/recorder.ts";
import type { FaultSpan } from "../nemesis/fault-log.ts";
import type { Scenario } from "../scenarios/scenario.ts";
import { grouped } from "./markup.ts";

export const PROGRESS_INTERVAL_MS = 5_000;

export class Progress {
  readonly #print: (line: string) => void;
  readonly #printStatus: (line: string) => void;
  readonly #beganMs: number = performance.now();
  #timer: NodeJS.Timeout | undefined;

  /** @param printStatus prints the repeated line of the phase, which a terminal may overwrite. */
  constructor(print: (line: string) => void, printStatus: (line: string) => void = print) {
    this.#print = print;
    this.#printStatus = printStatus;
  }

  /** Prints the phase now, and repeatedly until the next phase or {@link stop}. */
  phase(name: string, status?: (phaseMs: number) => string): void {
    this.stop();
    const beganMs = performance.now();
    const print = (): void => {
      const line = status === undefined ? name : `${name}: ${status(performance.now() - beganMs)}`;
      this.#printStatus(this.#stamp(line));
    };
    this.#timer = setInterval(print, PROGRESS_INTERVAL_MS);
    print();
  }

  note(note: NoteText): void {
    this.print(formatNote(note));
  }

  print(line: string): void {
    this.#print(this.#stamp(line));
  }

  #stamp(line: string): string {
    return `[${formatTime(performance.now() - this.#beganMs)}] ${line}`;
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

function formatNote({ f, phase, nodes, detail }: NoteText): string {
  const names = nodes.join(", ");
  const suffix = detail === undefined ? "" : ` (${detail})`;
  if (f === "leader") return `${names} is the leader${suffix}`;
  if (f === "kill" || f === "kill-all")
    return `${phase === "end" ? "restarted" : "killed"} ${names}${suffix}`;
  // The details of these faults count unsynced disk writes as "lost", which reads like a lost count.
  if (f === "power-loss") return `${phase === "end" ? "restarted" : "cut the power of"} ${names}`;
  if (f === "failing-disk") return `made a sync fail on ${names}`;
  const verb = { begin: " begins", end: " ends", once: "" }[phase];
  return `${f}${verb}${names === "" ? "" : `: ${names}`}${suffix}`;
}

export function formatCounts({ ok }: LineCounts): string {
  return `${grouped(ok)} reads and writes served`;
}

/** A scenario that is not timed ends after its faults, so its time is estimated from their pace. */
export function formatTimeLeft(
  { isTimed, requiredFaults }: Pick<Scenario, "isTimed" | "requiredFaults">,
  spans: readonly Pick<FaultSpan, "kind" | "effective" | "toMs">[],
  { elapsedMs, durationMs }: { readonly elapsedMs: number; readonly durationMs: number },
): string {
  if (isTimed) return elapsedMs < durationMs ? `${formatTime(durationMs - elapsedMs)} left` : "finishing";
  const needed = Object.values(requiredFaults).reduce((sum, count) => sum + count, 0);
  const done = Object.entries(requiredFaults).flatMap(([kind, count]) =>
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
