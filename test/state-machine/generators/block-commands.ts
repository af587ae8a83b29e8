/** Random operations for `blockFor` and seats, which need payload format 6. */

import type { Prng } from "../../../src/base/index.ts";
import { type CheckLimits, FOREVER, type Operation } from "../../../src/state-machine/index.ts";

/** Adds `blockFor` to some changes of policies. */
export function withBlocks<Drawn extends Operation>(prng: Prng, operation: Drawn): Drawn {
  if (operation.kind !== "policy" || prng.chance(0.25)) return operation;
  const { settings, patch } = operation;
  if (patch !== undefined && prng.chance(0.3))
    return { ...operation, patch: { ...patch, blockFor: prng.pick([null, 20, 900]) } };
  if (settings?.windowMs === undefined) return operation;
  const blockMs = Math.ceil(settings.windowMs * prng.pick([0.25, 1, 2]));
  return { ...operation, settings: { ...settings, blockMs } };
}

/** Invites, adds or removes a user in the policy `jobs`. Seats have their own subject, because they would leave no slots. */
export function drawSeat(prng: Prng, invitationMs: number): CheckLimits {
  const seat = { policy: "jobs", subject: "team", cost: 1n, event: prng.pick(["ada", "bob", "eve"]) };
  const limits = prng.chance(0.05) ? [seat, { ...seat, policy: "window" }] : [seat];
  const [dice, hold] = [prng.real(), prng.chance(0.6) ? { at: FOREVER } : { afterMs: invitationMs }];
  if (dice < 0.25) return { kind: "limit", limits, change: "release" };
  return { kind: "limit", limits, hold, ...(dice < 0.35 && { change: "renew" }) };
}
