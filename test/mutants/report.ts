/** The output of `npm run mutants`. */

import { isKilled, type Verdict } from "./trial.ts";

/** The result of one mutant on one line. */
export function formatResult(verdict: Verdict): string {
  const { by, strays, failed } = verdict;
  if (by.length === 0 && strays.length === 0) return "NOT CAUGHT";
  if (by.length === 0) return `NOT CAUGHT by a declared check; other failures: ${strays.join("; ")}`;
  const missed = failed.length === 0 ? "" : `, BUT NOT BY ${failed.join("; ")}`;
  return `caught by ${by.map((killer) => nameKiller(killer, verdict)).join("; ")}${missed}`;
}

function nameKiller(killer: string, { mutant, seed }: Verdict): string {
  if (mutant.tests.includes(killer)) return `the test ${killer}`;
  return `the simulator's check "${killer}" (seed ${seed})`;
}

/** Describes a single mutant or all uncaught mutants, and ends with the verdict. */
export function formatSummary(verdicts: readonly Verdict[]): readonly string[] {
  const alive = verdicts.filter((verdict) => !isKilled(verdict));
  const caught = `${verdicts.length - alive.length} of ${verdicts.length}`;
  const bugs =
    verdicts.length === 1
      ? `the planted bug was${alive.length === 0 ? "" : " not"}`
      : `${caught} planted bugs were`;
  return [
    ...(verdicts.length === 1 ? verdicts : alive).flatMap(describe),
    "",
    alive.length === 0 ? `PASSED: ${bugs} caught` : `FAILED: ${bugs} caught as declared`,
  ];
}

function describe(verdict: Verdict): readonly string[] {
  const { mutant, by, detail } = verdict;
  // A checker's message begins with its name.
  const killer = by.find((name) => detail?.startsWith(`${name}: `));
  const evidence = detail?.slice(killer === undefined ? 0 : killer.length + 2).split("\n")[0];
  const declared = [...mutant.simulator.map((name) => `simulator: ${name}`), ...mutant.tests];
  return [
    "",
    `  mutant    ${mutant.name}`,
    `  bug       ${mutant.stands}`,
    `  result    ${formatResult(verdict)}`,
    ...(by.length > 0 && evidence !== undefined ? [`  evidence  ${evidence}`] : []),
    ...(isKilled(verdict) ? [] : [`  declared  ${declared.join("; ")}`]),
  ];
}
