import { defined } from "../../src/base/index.ts";
import { fairnessKey } from "../../src/node/access/index.ts";
import { Shedding } from "../../src/node/connections/index.ts";

/** An anonymous caller on this machine. */
export const LOOPBACK: string = fairnessKey(undefined, "127.0.0.1");

/** Returns a `Shedding` that refuses the usual requests of {@link LOOPBACK}, but has room for those that are shed last. */
export function shedUsual(): Shedding {
  const shedding = shedCallers([]);
  const usual = { caller: LOOPBACK, kind: "usual", weight: 1 } as const;
  while (shedding.overload.hasRoom(usual)) shedding.overload.admit(usual);
  return shedding;
}

/** Returns a `Shedding` that refuses these callers, because each has far too much work in progress. */
export function shedCallers(
  callers: readonly string[],
  weight = 1e12,
  shedding: Shedding = new Shedding(() => true),
): Shedding {
  const { overload } = shedding;
  while (!overload.isShedding) {
    const admission = defined(overload.admit({ caller: "", kind: "usual", weight: 1 }), "test: admitted");
    for (let count = 0; count < 10; count++) overload.abandon(admission.startedMs, admission.startedMs);
    overload.finish(admission);
    overload.endWindow({ isBusy: true, hasAcceptQueue: true, hasLeader: true });
  }
  // Responses pay for the refusals that keep their connections open.
  overload.finish(defined(overload.admit({ caller: "", kind: "required", weight: 100 }), "test: admitted"));
  for (const caller of callers) overload.admit({ caller, kind: "required", weight });
  overload.endWindow = () => undefined;
  return shedding;
}
