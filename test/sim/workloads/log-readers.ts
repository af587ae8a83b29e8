/**
 * Backup schedules that read pages of the log from any node at any moment, even while it truncates its log or installs a
 * snapshot. They pass each page through the archive's format. Reading makes the nodes retain their segments, which changes
 * a seed's run, so only log-readers.slow.test.ts adds them.
 */

import { isDeepStrictEqual } from "node:util";
import { defined, Prng } from "../../../src/base/index.ts";
import type { Entry } from "../../../src/raft/index.ts";
import {
  decodeEntries,
  decodeLog,
  encodeEntries,
  encodeFrame,
  encodeStart,
  type LogPosition,
} from "../../../src/store/archive/log-format.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

const INVARIANT = "archived pages are the committed log";
/** The chance that a schedule polls a node after an ordinary turn: one keeps up, one lags, and one is mostly absent. */
const CHANCES = [0.05, 0.002, 0.0003];

export interface LogReaders extends Partial<Observer> {
  /** How often each situation has occurred. */
  readonly seen: Map<string, number>;
}

export function logReaders(seed: number): LogReaders {
  const prng = new Prng(seed);
  const seen = new Map<string, number>();
  const count = (name: string): void => void seen.set(name, (seen.get(name) ?? 0) + 1);
  const applied = new Map<number, Entry>();
  /** The highest index that was acknowledged, by the term of its entry. */
  const acknowledged = new Map<number, number>();
  const positions: (LogPosition | undefined)[] = CHANCES.map(() => undefined);

  function read(node: SimNode, after: LogPosition | undefined) {
    const reducer = defined(node.reducer, "sim: only a living process is read");
    const result = reducer.readLog({ after }, node.disk.state.totals, node.clock.ms);
    if (!("finish" in result)) return result;
    const page = result.finish(node.disk.load(result.from, result.through));
    if (page.entries.length > 0) count("pages from the disk");
    return page;
  }

  function poll(node: SimNode, after: LogPosition | undefined): LogPosition | undefined {
    const { head, entries } = read(node, after);
    const fail = (what: string): never => {
      throw new Violation(INVARIANT, `${node.id}, asked for the log after ${after?.index}, ${what}`);
    };
    count(head.status);
    if (head.status === "differs") fail("has another chain hash");
    if (head.status === "behind") return after;
    if (head.index > 0 && applied.get(head.index)?.chain !== head.chain)
      fail("is at an uncommitted position");
    const term = node.reducer?.status().term ?? 0;
    if (head.time > 0 && [...acknowledged].some(([inTerm, index]) => inTerm < term && index > head.index))
      fail("claims to be current without a write of an earlier term");
    if (head.status === "gone" || after === undefined) return head;
    const start = { ...after, clusterId: "sim", incarnations: [], skipped: 0 };
    const file = Buffer.concat([encodeStart(start), encodeFrame(head, encodeEntries(entries))]);
    for (const entry of decodeLog(file, "sim")?.frames.flatMap(decodeEntries) ?? fail("sends no frame"))
      if (
        !isDeepStrictEqual(
          [entry.chain, entry.term],
          [applied.get(entry.index)?.chain, applied.get(entry.index)?.term],
        )
      )
        fail(`sends another entry ${entry.index}`);
    if (read(node, { index: after.index, chain: after.chain + 1 }).head.status !== "differs")
      fail("continues another history");
    return head;
  }

  return {
    seen,
    applied: (_, entry) => void applied.set(entry.index, entry),
    answered(_node, _attempt, { kind, result }) {
      if (kind !== "write" || result.kind !== "applied") return;
      const { term } = defined(applied.get(result.index), "sim: an acknowledged entry is applied");
      acknowledged.set(term, Math.max(acknowledged.get(term) ?? 0, result.index));
    },
    acted(node, { write, restore, trace }) {
      const isTruncating = write?.truncateFrom !== undefined;
      const isInstalling = write?.install !== undefined || restore !== undefined;
      if (isTruncating) count("reads during a truncation");
      if (isInstalling) count("reads during an installation");
      const isCritical = isTruncating || isInstalling || trace.some(({ kind }) => kind === "role");
      for (const [at, chance] of CHANCES.entries()) {
        // At a critical moment, a schedule forgets the page, so that the slow ones stay behind.
        if (isCritical) poll(node, positions[at]);
        else if (prng.chance(chance)) positions[at] = poll(node, positions[at]);
      }
    },
  };
}
