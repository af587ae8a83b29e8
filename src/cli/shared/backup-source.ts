/** The messages that `restore`, `export` and `dev` print while they read a schedule's directory. */

import type { Point, SourceListener } from "../../backup/index.ts";
import { countOf, printable } from "../../base/index.ts";
import type { Terminal } from "./terminal.ts";

const PROGRESS_MS = 10_000;

/** Prints whole lines, which suit the journal of a service or a job as well as a terminal. */
export function createSourceListener(terminal: Terminal): SourceListener {
  let printedMs = performance.now();
  return {
    onDamaged: ({ message }) => terminal.error(`Warning: ${printable(message)} Trying an earlier backup.`),
    onProgress(step, done, total) {
      if (performance.now() - printedMs < PROGRESS_MS) return;
      printedMs = performance.now();
      const share = `${Math.floor((100 * done) / total)}% of`;
      terminal.error(
        step === "replay"
          ? `replayed ${share} ${countOf(total, "log record")}`
          : `searched ${share} ${countOf(total, "later log file")} for erasures and changes of access`,
      );
    },
  };
}

/** @param stateTime - the cluster time of the point's last entry. */
export function describePoint({ backup, index, time }: Point, stateTime: number): string {
  const { clusterId, meta } = backup.manifest;
  const when = time === undefined ? "at" : "just before";
  const log = index === meta.index ? "" : ` and ${countOf(index - meta.index, "log record")}`;
  return printable(
    `The state of cluster ${clusterId} ${when} ${new Date(time ?? stateTime).toISOString()}, ` +
      `through index ${index}, from ${backup.path}${log}.`,
  );
}
