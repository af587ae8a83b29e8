/** Formats verdicts for the terminal. */

import { type Call, formatOperation } from "../history/reader.ts";
import type { Verdict } from "./verdict.ts";

/** A verdict on one line, followed by the operations that contradict each other. */
export function explain({ checker, valid, operations, detail, offenders, ms }: Verdict): readonly string[] {
  const mark = valid === true ? "right" : valid === false ? "WRONG" : "UNKNOWN";
  const cost = `${operations} operations, ${ms} ms`;
  return [
    `${mark.padEnd(8)} ${checker.padEnd(13)} ${detail} (${cost})`,
    ...offenders.map((call) => `  ${formatCall(call)}`),
  ];
}

/** One call: when it ran, its process, the operation and the outcome. */
function formatCall(call: Call): string {
  const { op, process, invoked, ended, invokedAt, endedAt, outcome } = call;
  const lines = Number.isFinite(ended) ? `lines ${invoked + 1} and ${ended + 1}` : `line ${invoked + 1}`;
  return `${formatSeconds(invokedAt)} to ${formatSeconds(endedAt)}, process ${process}, ${lines}: ${formatOperation(op)} -> ${formatOutcome(outcome)}`;
}

function formatOutcome(outcome: Call["outcome"]): string {
  switch (outcome.type) {
    case "ok": {
      const { value, revision, index, term, node, replayed } = outcome;
      const by = node === undefined ? "" : `, by ${node}`;
      const again = replayed === true ? ", a repeat" : "";
      return `${value} (revision ${revision}, index ${index}, term ${term}${by}${again})`;
    }
    case "fail":
      return `failed: ${outcome.error}`;
    case "info":
      return `unknown: ${outcome.error}`;
  }
}

function formatSeconds(ns: number): string {
  return Number.isFinite(ns) ? `${(ns / 1e9).toFixed(3)} s` : "the end";
}
