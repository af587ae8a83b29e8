/**
 * Limits the changes of plans and subjects that a front end has in flight, so that checks get entries between them. A short request
 * can reach 64 policies, or read 40,000 events. A limit for each entry would make invoices depend on how requests are grouped.
 */

import { CallerTurns, TURN_WEIGHT, type TurnCaller } from "../../../node/service/index.ts";
import { perNode, type RouteServices } from "../../route.ts";

/** Reading this many events takes as long as checking one limit, or as changing a subject in one policy. */
const EVENTS_PER_WEIGHT = 20;

const LIGHT: TurnCaller = { key: "light", tenant: undefined };

/** These changes would delay their own caller's checks too. */
class SharedTurns extends CallerTurns {
  override isAlone(): boolean {
    return false;
  }
}

const findTurns = perNode(() => new SharedTurns(() => undefined));

/**
 * One heavy change can keep the state machine busy for over 100 ms. If that counted as a stall, the changes would pile up ahead of the
 * checks. While the state machine is idle, the change waits for distant nodes, and the next one can start.
 */
function heavyCaller({ service }: RouteServices): TurnCaller {
  return { key: "heavy", tenant: undefined, isBusy: () => (service.cluster.view.load?.task[0] ?? 0) !== 0 };
}

export function paceChange<T>(
  node: RouteServices,
  { policies, events }: { readonly policies: number; readonly events: number },
  write: () => Promise<T>,
): T | Promise<T> {
  const weight = policies + Math.floor(events / EVENTS_PER_WEIGHT);
  // A new customer does not wait behind the renewals of busy ones.
  return findTurns(node).run(weight < TURN_WEIGHT ? LIGHT : heavyCaller(node), () => weight, write);
}
