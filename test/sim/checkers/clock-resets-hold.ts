/**
 * A clock reset goes back to the clocks that a majority has reported, and only once no expired row is left. Afterwards the
 * time leaps forward only if a leader has had such readings from a majority since the reset was proposed.
 */

import { type Entry, majority, type NodeId } from "../../../src/raft/index.ts";
import { applyPayload, type Limits, type Payload } from "../../../src/state-machine/index.ts";
import { LIMIT_STATES } from "../../../src/state-machine/storage/working-set/limit-state-rows.ts";
import { decodeValid } from "../../state-machine/generators/commands.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import type { Coverage } from "../engine/coverage.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Views } from "../engine/views.ts";
import { Violation } from "../engine/violation.ts";
import type { CommittedLog } from "./committed-log.ts";

/** Longer than any run, so that the time that passes between readings and entries does not matter, ms. */
const TOLERANCE_MS = 1_200_000;

interface World {
  readonly profile: { readonly limits: Limits };
  readonly views: Views;
  readonly log: CommittedLog;
  readonly coverage: Pick<Coverage, "count">;
  readonly virtualMs: () => number;
}

/** The readings of one process. */
interface Readings {
  readonly latest: Map<NodeId, number>;
  /** The times that a majority had reached, each with the last virtual time at which the process held those readings. */
  readonly reached: { readonly time: number; untilMs: number }[];
  /** The earliest time that a majority has not passed. */
  notPassed: number;
}

interface Proposal {
  readonly atMs: number;
  readonly notPassed: number;
  readonly reached: Readings["reached"];
}

export function clockResetsHold(world: World): Partial<Observer> {
  const { views, virtualMs } = world;
  const readings = new Map<SimNode, Readings>();
  const proposals = new Map<string, Proposal>();

  function compare(node: SimNode): Readings | undefined {
    const own = readings.get(node);
    if (own === undefined) return undefined;
    const { voters, outgoing } = views.of(node).effective;
    const all = [...new Set([...voters, ...outgoing])];
    const times = all.flatMap((id) => own.latest.get(id) ?? []).sort((a, b) => a - b);
    const time = times[times.length - majority(all.length)] ?? 0;
    own.notPassed = times[majority(all.length) - 1] ?? Number.POSITIVE_INFINITY;
    const last = own.reached.at(-1);
    if (last?.time === time) last.untilMs = virtualMs();
    else own.reached.push({ time, untilMs: virtualMs() });
    return own;
  }

  return {
    started: (node) => void readings.set(node, { latest: new Map(), reached: [], notPassed: 0 }),
    clockReported: (node, { from, clockMs }) => void readings.get(node)?.latest.set(from, clockMs),
    idled: compare,
    acted(node, { trace, write }) {
      const own = compare(node);
      if (own === undefined || !trace.some(({ kind }) => kind === "entry")) return;
      const proposal = { atMs: virtualMs(), notPassed: own.notPassed, reached: own.reached.slice() };
      for (const entry of write?.append ?? [])
        if (!proposals.has(nameOf(entry))) proposals.set(nameOf(entry), proposal);
    },
    ended: () => replay(world, proposals),
  };
}

function replay({ log, profile, coverage }: World, proposals: ReadonlyMap<string, Proposal>): void {
  const table = new MemoryTable();
  let reset: { readonly atMs: number; term: number } | undefined;
  for (let index = 1; index <= log.last; index++) {
    const entry = log.at(index)?.entry;
    if (entry?.kind !== "command") continue;
    const payload = decodeValid(entry.data);
    const proposal = proposals.get(nameOf(entry));
    const before = table.totals().time;
    const time = Math.max(before, payload.time ?? 0);
    if (reset !== undefined && proposal !== undefined) {
      const { atMs } = reset;
      const shown = proposal.reached.filter(({ untilMs }) => untilMs >= atMs).map((one) => one.time);
      if (time > Math.max(before, ...shown) + TOLERANCE_MS) fail(`the entry ${index} undoes a reset`);
      if (entry.term > reset.term) coverage.count("clock resets followed by another leader");
      reset.term = entry.term;
    }
    applyPayload(table, payload, profile.limits);
    const result = checkReset(table, payload, time, proposal);
    if (result === "waits") coverage.count("clock resets that waited for expired rows");
    if (result !== "done") continue;
    coverage.count("clock resets");
    reset = { atMs: proposal?.atMs ?? 0, term: entry.term };
  }
}

/** @param time - the cluster time at which the entry's commands ran. */
function checkReset(
  table: MemoryTable,
  { resetTo }: Payload,
  time: number,
  proposal: Proposal | undefined,
): "done" | "waits" | undefined {
  const hasExpired =
    (table.expiryRows.first()?.at ?? Number.POSITIVE_INFINITY) <= time ||
    table.rows(LIMIT_STATES).upTo(time, 1).length > 0;
  const isDue = resetTo !== undefined && resetTo < time;
  const expected = isDue && !hasExpired ? resetTo : time;
  if (table.totals().time !== expected) fail(`the time is ${table.totals().time}, not ${expected}`);
  if (!isDue) return undefined;
  if (resetTo < (proposal?.notPassed ?? 0) - TOLERANCE_MS)
    fail("a reset goes back further than a majority shows");
  return hasExpired ? "waits" : "done";
}

function nameOf({ index, term }: Entry): string {
  return `${index} ${term}`;
}

function fail(text: string): never {
  throw new Violation("clock resets hold", text);
}
