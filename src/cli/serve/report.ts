/** Messages from a `raftally serve` process to its launcher (`raftally cluster`), over the IPC channel of Node.js. */

type Report =
  | { readonly kind: "listening" }
  | { readonly kind: "stopping"; readonly sentence: string; readonly exitCode?: number };

export function isSupervised(): boolean {
  return process.connected === true;
}

export function sendReport(report: Report): void {
  // The empty callback ignores send errors. A send fails if the parent process (`raftally cluster`) has just died, and
  // the "disconnect" event already handles that case.
  if (process.connected === true) process.send?.(report, undefined, undefined, () => {});
}

export function readReport(message: unknown): Report | undefined {
  if (typeof message !== "object" || message === null || !("kind" in message)) return undefined;
  if (message.kind === "listening") return { kind: "listening" };
  if (message.kind !== "stopping" || !("sentence" in message)) return undefined;
  return { kind: "stopping", sentence: String(message.sentence) };
}
