/**
 * Plants deliberate bugs one by one and checks that tests notice them: `npm run mutants -- --help`.
 * Exit code 0: every mutant was killed by one of the killers declared for it; 1: one survived, was killed only by
 * something else, or its text is not in the sources; 2: bad arguments.
 */

import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { EQUIVALENTS, MUTANTS, type Mutant, plant, sourcesOf, testOf } from "./catalogue.ts";
import { isDataMutant } from "./data-mutants.ts";
import { endAll, runSimulator, runTests } from "./killers.ts";
import { Progress } from "./progress.ts";
import { formatResult, formatSummary } from "./report.ts";
import { saveKillingSeeds } from "./seeds.ts";
import { isKilled, type Plan, Trials, type Verdict } from "./trial.ts";
import { Workspace } from "./workspace.ts";

const HELP = `Usage: npm run mutants -- [options]

Plants one bug (a mutant) at a time in a temporary copy of the source. Then checks that one
of the mutant's killers, the tests and simulator checks declared for it, catches the bug.
A data mutant, which may lose stored data or a vote, gets only the tests and seeds of plain
.ci/run, without TEST_FULL.

Select mutants (default: all):
  --only NAME     Run this mutant. The option can be repeated.
  --folder NAME   Run the mutants that change this folder of src.
  --data          Run the data mutants.
  --quick         Skip the mutants that take more than 20 s.
  --shard I/N     Run every Nth selected mutant, starting with number I.

Options:
  --list          List all mutants and their killers, and run nothing.
  --all           Require every killer to catch the bug, not only one. All run at full size.
  --simulator     Run only the simulator, even if it is not a declared killer.
  --seconds N     Limit the search for a failing seed to N seconds (default: up to 250 seeds).
  --save-seeds    Store each failing seed, so that later runs try it first.
  --jobs N        Run N mutants in parallel (default: the number of cores, at most 4).
  --trusted       Skip the control run, which checks that the killers pass without a bug.
  --help          Print this help.

Exit codes:
  0    PASSED: every bug was caught.
  1    FAILED: a bug was not caught as declared, a diff does not apply, or the control run failed.
  2    An argument is wrong.
  130  The run was interrupted.
`;

const ROOT = join(import.meta.dirname, "..", "..");
const PACKAGES = join(ROOT, "node_modules");
/** Seeds that must pass without a mutant, besides each seed that catches one. `--only` skips them. */
const CONTROL_SEEDS = 40;

interface Chosen extends Omit<Plan, "restricted"> {
  readonly mutants: readonly Mutant[];
  readonly jobs: number;
  readonly list: boolean;
  readonly trusted: boolean;
  /** Whether the mutants were named with `--only`. */
  readonly areNamed: boolean;
  readonly saveSeeds: boolean;
}

function choose(args: readonly string[]): Chosen {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: "string", multiple: true },
      folder: { type: "string" },
      "save-seeds": { type: "boolean", default: false },
      data: { type: "boolean", default: false },
      quick: { type: "boolean", default: false },
      shard: { type: "string", default: "1/1" },
      all: { type: "boolean", default: false },
      simulator: { type: "boolean", default: false },
      seconds: { type: "string" },
      jobs: { type: "string" },
      list: { type: "boolean", default: false },
      trusted: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    process.stdout.write(HELP);
    process.exit(0);
  }
  for (const name of values.only ?? []) {
    if (!MUTANTS.some((mutant) => mutant.name === name)) throw new Error(`there is no mutant ${name}`);
  }
  const inFolder = values.folder === undefined ? MUTANTS : findMutantsInFolder(values.folder);
  const named = (values.data ? findDataMutants(inFolder) : inFolder).filter(
    ({ name }) => values.only?.includes(name) ?? true,
  );
  const seconds = values.seconds === undefined ? undefined : Number(values.seconds);
  const jobs = Number(values.jobs ?? Math.min(4, availableParallelism()));
  if (seconds !== undefined && !(seconds > 0)) throw new Error("--seconds takes a number above 0");
  if (!(jobs >= 1)) throw new Error("--jobs takes a number of at least 1");
  const [shard = 0, shards = 0] = /^(\d+)\/(\d+)$/.exec(values.shard)?.slice(1).map(Number) ?? [];
  if (shard < 1 || shard > shards) throw new Error("--shard takes I/N, with I from 1 to N");
  const selected = values.quick ? named.filter(({ slow }) => !slow) : named;
  return {
    mutants: selected.filter((_, at) => at % shards === shard - 1),
    everyKiller: values.all,
    simulatorOnly: values.simulator,
    list: values.list,
    trusted: values.trusted,
    areNamed: values.only !== undefined,
    saveSeeds: values["save-seeds"],
    seconds,
    jobs,
  };
}

function findMutantsInFolder(folder: string): readonly Mutant[] {
  if (!existsSync(join(ROOT, "src", folder))) throw new Error(`there is no folder src/${folder}`);
  const sources = sourcesOf(ROOT);
  return MUTANTS.filter((mutant) =>
    [...plant(mutant, sources).keys()].some((path) => path.startsWith(`src/${folder}/`)),
  );
}

function findDataMutants(mutants: readonly Mutant[]): readonly Mutant[] {
  const sources = sourcesOf(ROOT);
  return mutants.filter((mutant) => isDataMutant(mutant, plant(mutant, sources)));
}

function list(): void {
  for (const { name, stands, simulator, tests } of MUTANTS) {
    process.stdout.write(`${name}\n    ${stands}\n`);
    if (simulator.length > 0) process.stdout.write(`    simulator: ${simulator.join("; ")}\n`);
    for (const test of tests) process.stdout.write(`    ${test}\n`);
  }
  process.stdout.write(`\nEquivalent, and so not planted:\n`);
  for (const { name, stands, proof } of EQUIVALENTS) {
    process.stdout.write(`${name}\n    ${stands}\n    Proof: ${proof}\n`);
  }
}

/** Everything must pass without a mutant. Otherwise false alarms would kill mutants. */
async function control(
  workspace: Workspace,
  { mutants, simulatorOnly, areNamed }: Chosen,
  progress: Progress,
): Promise<string | undefined> {
  const tests = simulatorOnly ? [] : [...new Set(mutants.flatMap(({ tests }) => tests))];
  if (tests.length > 0) {
    progress.begin(`control run: the declared tests (${tests.length}) must pass without a bug`);
    let ran = 0;
    // One request for all files would exceed the timeout that detects a hang.
    for (const file of new Set(tests.map((test) => testOf(test).file))) {
      const declared = tests.filter((test) => testOf(test).file === file);
      progress.status = `control run: ${file}`;
      const finding = await runTests(workspace.path, declared, true);
      const failed = [...finding.by, ...finding.strays];
      if (failed.length > 0) return `${file} fails without a planted bug: ${failed.join(", ")}`;
      ran += finding.ran;
    }
    if (ran < tests.length) return `only ${ran} of ${tests.length} declared tests exist or ran`;
  }
  const usesSimulator = simulatorOnly || mutants.some(({ simulator }) => simulator.length > 0);
  if (areNamed || !usesSimulator) return undefined;
  progress.begin(`control run: ${CONTROL_SEEDS} simulator seeds must pass without a bug`);
  const onSeed = (seed: number): void => {
    progress.status = `control run: seed ${seed} of ${CONTROL_SEEDS}`;
  };
  const plan = { from: 1, seeds: CONTROL_SEEDS, until: [], onSeed };
  const { strays } = await runSimulator(workspace.path, plan);
  return strays.length === 0 ? undefined : `the simulator fails without a planted bug: ${strays.join(", ")}`;
}

function announce(mutants: readonly Mutant[]): string {
  const [first] = mutants;
  if (first === undefined) return "No mutant matches the options.";
  if (mutants.length > 1)
    return `Planting ${mutants.length} bugs, one at a time, in temporary copies of the source.`;
  return `Planting a bug in a temporary copy of the source. The tests must catch it.\n${first.name}: ${first.stands}`;
}

/** Runs the mutants in copies of `sound`, and adds the copies to `workspaces` for their removal. */
async function runTrials(
  chosen: Chosen,
  sound: Workspace,
  workspaces: Workspace[],
  progress: Progress,
): Promise<readonly Verdict[]> {
  const { mutants, jobs } = chosen;
  const restricted = new Set(chosen.everyKiller ? [] : findDataMutants(mutants));
  const queue = [...mutants];
  const verdicts: Verdict[] = [];
  const running = new Set<string>();
  const updateStatus = (): void => {
    progress.status = `running the checks against ${[...running].join(", ")}`;
  };
  const work = async (): Promise<void> => {
    const workspace = new Workspace(sound.path, PACKAGES);
    workspaces.push(workspace);
    const trials = new Trials(workspace, sound, { ...chosen, restricted });
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      running.add(mutant.name);
      updateStatus();
      if (mutants.length === 1) progress.print("planted the bug; running the checks");
      const verdict = await trials.run(mutant);
      verdicts.push(verdict);
      running.delete(mutant.name);
      updateStatus();
      const result = `${formatResult(verdict)}, ${(verdict.ms / 1_000).toFixed(1)} s`;
      if (mutants.length > 1)
        progress.print(`${verdicts.length}/${mutants.length} ${mutant.name}: ${result}`);
    }
  };
  await Promise.all(Array.from({ length: Math.min(jobs, mutants.length) }, work));
  return verdicts.sort((a, b) => mutants.indexOf(a.mutant) - mutants.indexOf(b.mutant));
}

async function run(chosen: Chosen): Promise<number> {
  const { mutants } = chosen;
  process.stdout.write(`${announce(mutants)}\n`);
  if (mutants.length === 0) return 0;
  const progress = new Progress();
  const workspaces: Workspace[] = [];
  const clean = (): void => {
    progress.stop();
    endAll();
    for (const workspace of workspaces) workspace.remove();
  };
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    process.once(signal, () => {
      clean();
      process.exit(130);
    });
  }
  try {
    const sound = new Workspace(ROOT, PACKAGES);
    workspaces.push(sound);
    const sources = sourcesOf(ROOT);
    for (const one of mutants) plant(one, sources);
    const problem = chosen.trusted ? undefined : await control(sound, chosen, progress);
    if (problem !== undefined) throw new Error(problem);
    const verdicts = await runTrials(chosen, sound, workspaces, progress);
    if (chosen.saveSeeds)
      saveKillingSeeds(new Map(verdicts.filter(isKilled).map(({ mutant, seed }) => [mutant.name, seed])));
    process.stdout.write(`${formatSummary(verdicts).join("\n")}\n`);
    return verdicts.every(isKilled) ? 0 : 1;
  } finally {
    clean();
  }
}

let chosen: Chosen | undefined;
try {
  chosen = choose(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n\n${HELP}`);
  process.exitCode = 2;
}
if (chosen?.list === true) list();
else if (chosen !== undefined) {
  try {
    process.exitCode = await run(chosen);
  } catch (error) {
    process.stderr.write(`FAILED: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = 1;
  }
}
