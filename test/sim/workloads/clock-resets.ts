/** Sets all wall clocks a year ahead and corrects them. An operator then sends clock resets to random nodes. */

import type { Prng } from "../../../src/base/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Faults } from "../engine/faults.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";

const YEAR_MS = 365 * 86_400_000;
/** Nodes report their clocks once a second, so a majority notices an error that lasts this long, ms. */
const WRONG_MS = 1_100;
/** The operator sends this many resets. The first ones race with the reports of the corrected clocks. */
const RESETS = 25;
const GAP_MS = 150;
const RESET: Command = { operation: { kind: "resetClock" } };

/** Makes a reset wait: for a hold that expires at once, or for more IDs than some profiles remove in one entry. */
function expiring(name: string, isHold: boolean): Command {
  const add = { kind: "add", key: "expiring", by: 1n } as const;
  if (isHold) return { operation: { ...add, once: name, expiry: { afterMs: 0, holds: true } } };
  const changes = [1, 2, 3, 4, 5].map((at) => ({ ...add, once: `${name}-${at}`, expiry: { afterMs: 1 } }));
  return { operation: { kind: "batch", changes } };
}

interface ClockResetsOptions {
  readonly queue: EventQueue;
  readonly profile: Profile;
  readonly roster: Roster;
  readonly faults: Faults;
}

export function startClockResets({ queue, profile, roster, faults }: ClockResetsOptions): void {
  const timing = faults.stream("reset");

  function send(prng: Prng, left: number): void {
    if (left === 0 || queue.now > profile.faultyMs) return;
    const node = prng.pick(roster.nodes);
    const commands = prng.chance(0.5) ? [expiring(`r${queue.now}`, prng.chance(0.5)), RESET] : [RESET];
    for (const command of node.isUp ? commands : [])
      node.request(
        (id) => ({ kind: "write", id, command, forwarding: "wait" }),
        () => undefined,
      );
    queue.after(prng.real() * GAP_MS, () => send(prng, left - 1));
  }

  function goAhead(): void {
    if (queue.now + WRONG_MS > profile.faultyMs) return;
    queue.after(3 * WRONG_MS + timing.real() * 2 * profile.resetEveryMs, goAhead);
    const fault = faults.due("reset");
    if (fault === undefined) return;
    const clocks = roster.nodes.map(({ clock }) => clock);
    fault.note("all wall clocks go a year ahead");
    for (const clock of clocks) clock.set(YEAR_MS);
    queue.after(WRONG_MS, () => {
      fault.note("the wall clocks are corrected, and the operator resets the cluster time");
      for (const clock of clocks) clock.set(-YEAR_MS);
      send(fault.prng, RESETS);
    });
  }

  if (profile.resetEveryMs > 0) queue.after(timing.real() * profile.resetEveryMs, goAhead);
}
