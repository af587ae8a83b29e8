/**
 * I14 for forwarded writes without an idempotency key. The committed log contains such a write at most once, and never
 * if it was refused. The writes that one process has accepted take effect in the order of their arrival, except that a
 * write with an unknown outcome may take effect late.
 */

import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import { pipelinedNumber } from "../workloads/pipelines.ts";
import type { CommittedLog } from "./committed-log.ts";
import type { Reference } from "./reference.ts";

interface Process {
  readonly node: string;
  /** The latest write, in the order of arrival, that has taken effect. */
  latest: Write | undefined;
}

interface Write {
  readonly number: number;
  readonly process: Process;
  /** The position in the order of arrival. */
  readonly serial: number;
  /** The index of its committed entry. */
  index?: number;
  /** A later write of the same process that took effect first. */
  overtakenBy?: number;
  outcome?: "applied" | "refused" | "unknown";
}

export function forwardedOnceInOrder(log: CommittedLog, reference: Reference): Partial<Observer> {
  const processes = new Map<SimNode, Process>();
  const writes = new Map<number, Write>();
  let scanned = 0;

  function executed(write: Write, index: number): void {
    const { number, process, serial } = write;
    if (write.index !== undefined)
      throw new Violation(
        "a forwarded write counts once",
        `write ${number} is in entries ${write.index} and ${index}`,
      );
    write.index = index;
    if (process.latest !== undefined && process.latest.serial > serial)
      write.overtakenBy = process.latest.number;
    else process.latest = write;
    check(write);
  }

  function scan(): void {
    while (writes.size > 0 && scanned < log.last) {
      for (const { command, index } of reference.executionsAt(++scanned)) {
        const write = writes.get(pipelinedNumber(command) ?? 0);
        if (write !== undefined) executed(write, index);
      }
    }
  }

  return {
    crashing: (node) => processes.delete(node),
    acted: scan,
    asked(node, { event }) {
      const number = event.kind === "write" ? pipelinedNumber(event.command) : undefined;
      if (number === undefined) return;
      const process = processes.get(node) ?? { node: node.id, latest: undefined };
      processes.set(node, process);
      writes.set(number, { number, process, serial: writes.size });
    },
    answered(_node, attempt, { result }) {
      if (attempt?.event.kind !== "write") return;
      const write = writes.get(pipelinedNumber(attempt.event.command) ?? 0);
      if (write === undefined) return;
      const isUnknown = result.kind === "failed" && result.code === "OUTCOME_UNKNOWN";
      write.outcome = result.kind === "applied" ? "applied" : isUnknown ? "unknown" : "refused";
      check(write);
    },
  };
}

function check({ number, process, index, outcome, overtakenBy }: Write): void {
  if (outcome === "refused" && index !== undefined) {
    const what = `${process.node} refused write ${number}, which is in entry ${index}`;
    throw new Violation("a refused write has not happened", what);
  }
  if (outcome === "applied" && overtakenBy !== undefined) {
    const what = `${process.node} accepted write ${number} before write ${overtakenBy}, but it was applied later`;
    throw new Violation("forwarded writes keep their order", what);
  }
}
