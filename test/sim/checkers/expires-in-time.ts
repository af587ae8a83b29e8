/**
 * Counters expire by the clocks of a majority of the voters, whatever single clocks show: no entry has a later time than such
 * a majority shows or its leader has counted since an earlier entry, and once all faults are gone no counter is overdue.
 */

import { type Configuration, majority, type NodeId } from "../../../src/raft/index.ts";
import { decodePayload } from "../../../src/state-machine/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { Profile } from "../engine/profile.ts";
import type { SimNode } from "../engine/sim-node.ts";
import type { Views } from "../engine/views.ts";
import { Violation } from "../engine/violation.ts";
import { START_MS } from "../engine/wall-clock.ts";
import type { CommittedLog } from "./committed-log.ts";
import type { Reference } from "./reference.ts";

/** A told clock is used for at most 10 s of a clock that may be slow, and messages take some seconds. */
const REMEMBERED_MS = 20_000;
/** After the faults each voter has told its clock twice by then, ms. */
const SETTLED_MS = 2_300;
const BUCKET_MS = 500;
/** The fastest clock under `drift`, and how far clocks then go apart between two messages, ms. */
const DRIFT = { rate: 1.25, apartMs: 4_000 } as const;

/** How far a wall clock was ahead of virtual time within a while, ms. */
interface Sample {
  readonly sinceMs: number;
  least: number;
  most: number;
}

interface World {
  readonly profile: Profile;
  readonly views: Views;
  readonly log: CommittedLog;
  readonly reference: Reference;
  /** Virtual time, ms. */
  readonly virtualMs: () => number;
}

export function expiresInTime({ profile, views, log, reference, virtualMs }: World): Partial<Observer> {
  const clocks = new Map<NodeId, Sample[]>();
  /** When each node last used a configuration. A read moves its time too, so an entry's time can come from earlier voters. */
  const used = new Map<NodeId, Map<Configuration, number>>();
  const { rate, apartMs } = profile.drift ? DRIFT : { rate: 1, apartMs: 0 };
  /** The latest time that any leader can have counted to is this plus `rate` for each ms of virtual time. */
  let counted = Number.NEGATIVE_INFINITY;
  let endedMs: number | undefined;

  function look({ id, clock }: SimNode): void {
    const nowMs = virtualMs();
    const ahead = clock.wallMs - nowMs;
    const samples = clocks.get(id) ?? [];
    clocks.set(id, samples);
    const last = samples.at(-1);
    if (last !== undefined && nowMs - last.sinceMs < BUCKET_MS) {
      last.least = Math.min(last.least, ahead);
      last.most = Math.max(last.most, ahead);
      return;
    }
    samples.push({ sinceMs: nowMs, least: ahead, most: ahead });
    while ((samples[0]?.sinceMs ?? nowMs) < nowMs - REMEMBERED_MS - BUCKET_MS) samples.shift();
  }

  function noteVoters(node: SimNode): void {
    const nowMs = virtualMs();
    const recent = used.get(node.id) ?? new Map<Configuration, number>();
    used.set(node.id, recent.set(views.of(node).effective, nowMs));
    if (recent.size === 1) return;
    for (const [configuration, atMs] of recent)
      if (nowMs - atMs > REMEMBERED_MS) recent.delete(configuration);
  }

  /** What a majority of the voters has at least shown, ms ahead of virtual time. */
  function agreed(
    voters: readonly NodeId[],
    withinMs: number,
    pick: (samples: readonly Sample[]) => number,
  ): number {
    const since = virtualMs() - withinMs - BUCKET_MS;
    const shown = voters.map((id) => {
      const samples = (clocks.get(id) ?? []).filter(({ sinceMs }) => sinceMs >= since);
      return samples.length === 0 ? Number.NEGATIVE_INFINITY : pick(samples);
    });
    shown.sort((a, b) => b - a);
    return shown[majority(voters.length) - 1] ?? Number.NEGATIVE_INFINITY;
  }

  function checkTime(node: SimNode, time: number): void {
    const nowMs = virtualMs();
    const highest = (samples: readonly Sample[]): number => Math.max(...samples.map(({ most }) => most));
    let shown = Number.NEGATIVE_INFINITY;
    for (const { voters, outgoing } of used.get(node.id)?.keys() ?? [])
      shown = Math.max(shown, agreed([...new Set([...voters, ...outgoing])], REMEMBERED_MS, highest));
    const latest = Math.max(rate * nowMs + counted, nowMs + shown + apartMs);
    if (time > latest + 1)
      fail(`${node.id} writes a time ${Math.round(time - latest)} ms later than a majority shows`);
    counted = Math.max(counted, time - rate * nowMs);
  }

  /** Late are those that a whole election and two writes later are still there. */
  function checkOverdue(): void {
    reference.digestAt(log.last);
    const { ends, nextEnd } = reference.table.totals();
    if (ends === 0) return;
    const { voters } = log.configuration.configuration;
    const shown = agreed(voters, SETTLED_MS - BUCKET_MS, (samples) =>
      Math.min(...samples.map(({ least }) => least)),
    );
    const lateMs = 1_000 + 4 * (profile.syncMs + profile.diskMs) + apartMs;
    const overdueMs = virtualMs() + shown - (nextEnd - START_MS);
    if (overdueMs > lateMs) fail(`a counter is ${Math.round(overdueMs)} ms overdue`);
  }

  function pass(node: SimNode): void {
    look(node);
    noteVoters(node);
    if (endedMs === undefined || virtualMs() - endedMs < SETTLED_MS) return;
    endedMs = undefined;
    checkOverdue();
  }

  return {
    idled: pass,
    // Unlike a real link, the simulated network can deliver a report minutes late, when its clock has been set back.
    clockReported(_, { from, clockMs }) {
      const last = clocks.get(from)?.at(-1);
      if (last !== undefined) last.most = Math.max(last.most, clockMs - START_MS - virtualMs());
    },
    acted(node, { trace, write }) {
      pass(node);
      if (!trace.some(({ kind }) => kind === "entry")) return;
      for (const entry of write?.append ?? []) {
        const time = entry.kind === "command" ? decodePayload(entry.data).time : undefined;
        if (time !== undefined) checkTime(node, time - START_MS);
      }
    },
    ended() {
      endedMs = virtualMs();
    },
  };
}

function fail(text: string): never {
  throw new Violation("counters expire in time", text);
}
