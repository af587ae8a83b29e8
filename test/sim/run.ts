/** Runs the simulator outside the tests: `npm run sim -- --help`. */

import { readFileSync, writeFileSync } from "node:fs";
import { type Case, formatCase, parseCase } from "./tool/case.ts";
import { draw, type FailureOptions, reportFailure, reproduce, tell } from "./tool/failure.ts";
import { HELP, type Plan, parsePlan } from "./tool/plan.ts";
import { runPool } from "./tool/pool.ts";
import { Totals } from "./tool/totals.ts";
import { tryCase } from "./tool/trial.ts";
import type { Done } from "./tool/worker.ts";

/** The interval between progress reports, ms: on a terminal, and elsewhere. */
const PROGRESS_MS = { terminal: 200, otherwise: 5_000 } as const;

const PASSED = "PASSED: no invariant was violated";

const print = (line: string): void => {
  process.stdout.write(`${line}\n`);
};
const now = (): number => performance.now();

function drawnBy(seed: number, { length }: Plan): Pick<Case, "seed" | "length"> {
  return length === undefined ? { seed } : { seed, length };
}

function failureOptions({ shrinkMs }: Plan): FailureOptions {
  return { shrinkMs, width: process.stdout.columns ?? 160, now, print };
}

/** Prints the progress. Returns a function that ends this. */
function tellProgress(totals: Totals): () => void {
  const { isTTY } = process.stderr;
  const line = (): void => {
    process.stderr.write(isTTY ? `\r\u001b[K${totals.line}` : `${totals.line}\n`);
  };
  const timer = setInterval(line, isTTY ? PROGRESS_MS.terminal : PROGRESS_MS.otherwise);
  return () => {
    clearInterval(timer);
    if (isTTY) process.stderr.write("\r\u001b[K");
  };
}

async function runSeeds(plan: Plan): Promise<number> {
  const totals = new Totals(now);
  const failures: Done[] = [];
  print(`Simulating one cluster per seed, with random faults, starting at seed ${plan.from}.`);
  const quiet = tellProgress(totals);
  let seed = plan.from;
  try {
    await runPool({
      jobs: Math.min(plan.jobs, plan.seeds),
      next: () => {
        const over = seed >= plan.from + plan.seeds || totals.elapsedMs >= plan.forMs;
        return failures.length > 0 || over ? undefined : { drawn: drawnBy(seed++, plan), check: plan.check };
      },
      done: (done) => {
        totals.add(done);
        if (done.broken !== undefined) failures.push(done);
      },
    });
  } finally {
    quiet();
  }
  const [first] = failures.sort((a, b) => a.seed - b.seed);
  if (first?.broken === undefined) return finish(totals, plan);
  const smallest = reportFailure(drawnBy(first.seed, plan), first.broken, failureOptions(plan));
  if (plan.save !== undefined) writeFileSync(plan.save, formatCase(smallest));
  if (plan.story > 0) tell(drawnBy(first.seed, plan), plan.story, print);
  print(`\n${totals.line}`);
  print(`FAILED: seed ${first.seed} violates "${first.broken.invariant}"`);
  print(reproduce(drawnBy(first.seed, plan)));
  return 1;
}

function finish(totals: Totals, plan: Plan): number {
  if (plan.story > 0) tell(drawnBy(plan.from, plan), plan.story, print);
  if (plan.coverage) for (const line of ["", ...totals.details]) print(line);
  for (const line of ["", ...totals.summary, ""]) print(line);
  // Runs of a single length cannot produce every event.
  if (totals.lacks && plan.length === undefined) {
    print(`Never occurred: ${totals.coverage.missing.join(", ")}`);
    print("FAILED: no invariant was violated, but the seeds did not cover every event");
    return 1;
  }
  print(PASSED);
  return 0;
}

function runCase(file: string, plan: Plan): number {
  const one = parseCase(readFileSync(file, "utf8"));
  const { broken, result } = tryCase(one);
  if (plan.story > 0) tell(one, plan.story, print);
  if (broken === undefined) {
    print(`${result?.events} events, ${result?.virtualMs.toFixed(2)} ms of cluster time`);
    print(PASSED);
    return 0;
  }
  draw(one, failureOptions(plan));
  print(`\nFAILED: the case violates "${broken.invariant}"`);
  return 1;
}

try {
  const plan = parsePlan(process.argv.slice(2), Date.now());
  if (plan === "help") print(HELP);
  else process.exitCode = plan.caseFile === undefined ? await runSeeds(plan) : runCase(plan.caseFile, plan);
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 2;
}
