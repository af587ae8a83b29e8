/**
 * Checks writes that were repeated with the same idempotency key. All answers must be equal, and only one of them may
 * be the original. The other checkers verify that the write counted once.
 */

import type { Call } from "../history/reader.ts";
import { type Answered, isAnswered, isRefused, repeats } from "./calls.ts";
import { type Anomaly, type Finding, mostSevere, runChecker, type Verdict } from "./verdict.ts";

export function checkReplays(calls: readonly Call[]): Verdict {
  return runChecker("replays", () => check(calls));
}

function check(calls: readonly Call[]): Finding {
  const groups = repeats(calls);
  const anomalies = groups.map(checkGroup).filter((anomaly) => anomaly !== undefined);
  const operations = groups.reduce((sum, { length }) => sum + length, 0);
  const shown = `${groups.length} writes that were asked for again were answered the same`;
  return { operations, anomaly: mostSevere(anomalies), shown };
}

function checkGroup(group: readonly Call[]): Anomaly | undefined {
  const [answer, ...others] = group.filter(isAnswered);
  if (answer === undefined) return undefined;
  const refused = group.find(isRefused);
  if (refused !== undefined)
    return describeAnomaly("was answered, and refused by the counter", [answer, refused]);
  const different = others.find((other) => !isSame(answer, other));
  if (different !== undefined) return describeAnomaly("was answered differently", [answer, different]);
  const originals = [answer, ...others].filter(({ outcome }) => outcome.replayed !== true);
  if (originals.length > 1)
    return describeAnomaly("was twice answered as if for the first time", originals.slice(0, 2));
  const [original] = originals;
  const known = [answer, ...others].filter(({ outcome }) => outcome.index > 0);
  const earlier = known.find(
    ({ outcome }) => original !== undefined && outcome.index < original.outcome.index,
  );
  if (original === undefined || original.outcome.index === 0 || earlier === undefined) return undefined;
  return describeAnomaly("was repeated at an index before that of the original", [original, earlier]);
}

function isSame({ outcome: a }: Answered, { outcome: b }: Answered): boolean {
  return a.value === b.value && a.revision === b.revision && a.changed === b.changed;
}

function describeAnomaly(what: string, offenders: readonly Call[]): Anomaly {
  return { detail: `the write with the idempotency key ${offenders[0]?.id ?? ""} ${what}`, offenders };
}
