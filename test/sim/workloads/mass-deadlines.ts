/** Commands that create many rows with the same deadline. */

import type { Prng } from "../../../src/base/index.ts";
import type { Command, Operation } from "../../../src/state-machine/index.ts";
import { check, putPolicy } from "../../state-machine/generators/limiter-commands.ts";
import { assign, putPlan } from "../../state-machine/generators/plan-commands.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Profile } from "../engine/profile.ts";
import type { Standing } from "../engine/standing.ts";

export const MASS_KINDS = ["counters", "holds", "ids", "events", "buckets", "plans", "retries"] as const;
export type MassKind = (typeof MASS_KINDS)[number];

/** The counter on which all holds are made. */
export const HELD_KEY = "mass-holds";

/** The policy and the plan that `buckets` and `plans` need. A bucket is full again after `refillMs`. */
export function massRules(refillMs: number): readonly Operation[] {
  return [
    putPolicy("p", { algorithm: "bucket", max: 1n, windowMs: refillMs }),
    putPlan("pro", { p: { max: 2n } }),
  ];
}

/** @param at - the deadline in cluster time. Buckets and idempotency keys have their own windows instead. */
export function massCommand(kind: MassKind, number: number, at: number): Command {
  const name = `m${number}`;
  const add = { kind: "add", key: `mass-${kind}`, by: 1n } as const;
  switch (kind) {
    case "counters":
      return { operation: { ...add, key: `mass-${name}`, expiry: { at } } };
    case "holds":
      // In the order of time, the holds would come last.
      return { operation: { ...add, once: name, expiry: { at: at + 1, holds: true } } };
    case "ids":
      return { operation: { ...add, once: name, expiry: { at } } };
    case "events":
      return { operation: { ...add, once: name, event: {}, expiry: { at } } };
    case "buckets":
      return { operation: check({ policy: "p", subject: name, cost: 1n }) };
    case "plans":
      return { operation: assign(`s${number}`, { next: { plan: "pro", from: at } }) };
    case "retries":
      return { operation: add, idempotency: { kind: "key", key: name } };
  }
}

/** The maximum time between two waves of rows, and until the deadline of a wave. */
const WAVE_MS = 1_500;
const WAVES = 3;

interface WavesOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly standing: Standing;
  readonly clusterTime: () => number;
}

/** Creates small backlogs among the faults of a world. midnight.ts has the large ones. */
export function startMassDeadlines({ queue, prng, profile, standing, clusterTime }: WavesOptions): void {
  const send = (command: Command): void =>
    standing.leader?.request(
      (id) => ({ kind: "write", id, command }),
      () => undefined,
    );
  const wave = (left: number): void => {
    if (left === 0 || queue.now > profile.faultyMs) return;
    const { leader } = standing;
    const at = clusterTime() + prng.between(WAVE_MS / 3, WAVE_MS);
    for (let number = 0; number < profile.massRows; number++)
      send(massCommand(prng.pick(["counters", "holds", "holds", "ids", "events"] as const), number, at));
    // This set meets the backlog of holds.
    queue.after(at + 2 - clusterTime(), () =>
      send({ operation: { kind: "set", key: HELD_KEY, value: 50n } }),
    );
    queue.after(prng.real() * WAVE_MS, () => wave(leader === undefined ? left : left - 1));
  };
  if (profile.massRows > 0) wave(WAVES);
}
