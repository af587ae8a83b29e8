/**
 * Limits the changes of plans and subjects that a front end has in flight, so that checks get entries between them. A short request
 * can reach 64 policies, or read 40,000 events. A limit for each entry would make invoices depend on how requests are grouped.
 */

import { CallerTurns, TURN_WEIGHT, type TurnCaller } from "../../../node/service/index.ts";
import { perNode, type RouteServices } from "../../route.ts";

/** Reading this many events takes as long as checking one limit, or as changing a subject in one policy. */
const EVENTS_PER_WEIGHT = 20;

const LIGHT: TurnCaller = { key: "light", tenant: undefined };
/** One heavy change can take over 100 ms on a slow machine. If that counted as a stall, the changes would pile up ahead of the checks. */
const HEAVY: TurnCaller = { key: "heavy", tenant: undefined, stallMs: 1_000 };

/** These changes would delay their own caller's checks too. */
class SharedTurns extends CallerTurns {
  override isAlone(): boolean {
    return false;
  }
}

const findTurns = perNode(() => new SharedTurns(() => undefined));

export function paceChange<T>(
  node: RouteServices,
  { policies, events }: { readonly policies: number; readonly events: number },
  write: () => Promise<T>,
): T | Promise<T> {
  const weight = policies + Math.floor(events / EVENTS_PER_WEIGHT);
  // A new customer does not wait behind the renewals of busy ones.
  return findTurns(node).run(weight < TURN_WEIGHT ? LIGHT : HEAVY, () => weight, write);
}
