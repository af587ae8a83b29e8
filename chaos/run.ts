/** Runs scenarios with real processes and real faults, and checks the histories: `npm run chaos -- --help`. */

import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Evaluation, evaluateInThread } from "./checkers/evaluation.ts";
import { checkOut, hasCommit } from "./cluster/checkout.ts";
import { type NotRun, renderReport } from "./report/html.ts";
import { Progress } from "./report/progress.ts";
import { conclude, formatOverview, formatReport } from "./report/terminal.ts";
import { runScenario } from "./runner.ts";
import { SCENARIOS } from "./scenarios/all.ts";
import type { Scenario } from "./scenarios/scenario.ts";
import { WaitTimeout } from "./wait.ts";

const EXIT = { kept: 0, broken: 1, inconclusive: 2, interrupted: 130 } as const;
const DEFAULT_MINUTES = 1;

const HELP = `Usage: npm run chaos -- [options] [SCENARIO...]

Starts real nodes, and injects faults under load. Then checks that no acknowledged write
was lost or counted twice, and that the responses are linearizable.

Without arguments, the command runs all ${SCENARIOS.length} scenarios, which takes about 30 minutes.
For a short run, try: npm run chaos -- kill-leader

Options:
  --list        List the scenarios.
  --minutes M   Run the scenario "mixed" for M minutes (default: ${DEFAULT_MINUTES}). Other scenarios
                then run only if you name them.
  --short       Run the short form of the scenarios that have one.
  --release REV Run the nodes and load balancer examples of this Git commit or tag.
                Only the maintenance, hiccups and bad-network scenarios support this.
  --seed N      Repeat the faults of an earlier run, but not their timing.
  --keep DIR    Write the results to a folder in DIR, and keep the nodes' data too.
  -h, --help    Print this help.

Exit codes:
  0    KEPT: every guarantee held.
  1    BROKEN: a check failed.
  2    INCONCLUSIVE: too few requests or faults, a timeout before the first fault, only skipped scenarios, or a wrong argument.
  130  The run was interrupted.`;

interface Command {
  readonly scenarios: readonly Scenario[];
  readonly durationMs: number;
  readonly seed: number;
  /** The folder for all files of the run. */
  readonly directory: string;
  readonly keepData: boolean;
  /** The sources that `--release` names. */
  readonly checkout: string | undefined;
}

const CLEAR_LINE = process.stdout.isTTY ? "\r\u001b[K" : "";

function print(line: string): void {
  process.stdout.write(`${CLEAR_LINE}${line}\n`);
}

/** On a terminal, the next output overwrites the status, so that a run fits on one screen. */
function printStatus(line: string): void {
  const { isTTY, columns } = process.stdout;
  if (isTTY) process.stdout.write(`${CLEAR_LINE}  ${line.slice(0, (columns || 80) - 3)}`);
  else print(`  ${line}`);
}

function list(): void {
  const width = Math.max(...SCENARIOS.map(({ name }) => name.length)) + 2;
  for (const { name, about } of SCENARIOS) print(`${name.padEnd(width)}${about}`);
}

const OPTIONS = {
  help: { type: "boolean", short: "h" },
  list: { type: "boolean" },
  minutes: { type: "string" },
  short: { type: "boolean" },
  release: { type: "string" },
  seed: { type: "string" },
  keep: { type: "string" },
} as const;

interface Parsed {
  readonly values: {
    readonly help?: boolean;
    readonly list?: boolean;
    readonly minutes?: string;
    readonly short?: boolean;
    readonly release?: string;
    readonly seed?: string;
    readonly keep?: string;
  };
  readonly positionals: readonly string[];
}

function parse(argv: readonly string[]): Parsed | string {
  try {
    return parseArgs({ args: [...argv], allowPositionals: true, options: OPTIONS });
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** @returns the exit code if there is nothing to run, or a sentence that says what is wrong with the command line. */
function parseCommand(argv: readonly string[]): Command | number | string {
  const parsed = parse(argv);
  if (typeof parsed === "string") return parsed;
  const { values, positionals } = parsed;
  if (values.help === true) {
    print(HELP);
    return 0;
  }
  if (values.list === true) {
    list();
    return 0;
  }
  const minutes = Number(values.minutes ?? DEFAULT_MINUTES);
  const seed = Number(values.seed ?? Math.floor(Math.random() * 1e9));
  if (!(minutes > 0) || !Number.isSafeInteger(seed)) return "--minutes and --seed are numbers";
  const unknown = positionals.filter((name) => !SCENARIOS.some((scenario) => scenario.name === name));
  if (unknown.length > 0) return `there is no scenario ${unknown.join(", ")}: try --list`;
  const names = positionals.length === 0 && values.minutes !== undefined ? ["mixed"] : positionals;
  const scenarios = SCENARIOS.filter(({ name }) => names.length === 0 || names.includes(name)).map(
    (scenario) => (values.short === true ? (scenario.short ?? scenario) : scenario),
  );
  const { release, keep } = values;
  if (release !== undefined && !scenarios.every(({ runsReleases }) => runsReleases))
    return "--release works only with the maintenance, hiccups and bad-network scenarios";
  if (release !== undefined && !hasCommit(release)) return `this clone has no commit ${release}`;
  const checkout = release === undefined ? undefined : checkOut(release);
  return {
    scenarios,
    durationMs: minutes * 60_000,
    seed,
    directory: createDirectory(keep),
    keepData: keep !== undefined,
    checkout,
  };
}

function createDirectory(keep: string | undefined): string {
  if (keep === undefined) return mkdtempSync(join(tmpdir(), "raftally-chaos-"));
  const directory = join(resolve(keep), new Date().toISOString().replace(/[:.]/g, "-"));
  mkdirSync(directory, { recursive: true });
  return directory;
}

async function runOne(
  scenario: Scenario,
  command: Command,
  signal: AbortSignal,
): Promise<Evaluation | NotRun> {
  const { seed, durationMs, directory, keepData, checkout, scenarios } = command;
  const { name } = scenario;
  const position = scenarios.length > 1 ? ` (${scenarios.indexOf(scenario) + 1} of ${scenarios.length})` : "";
  print(`\n${name}${position}: ${scenario.about}`);
  const skipReason = await scenario.skipReason?.();
  if (skipReason !== undefined) {
    print(`  SKIPPED: ${skipReason}`);
    return { name, outcome: "skipped", why: skipReason };
  }
  const progress = new Progress((line) => print(`  ${line}`), printStatus);
  try {
    const run = await runScenario(scenario, {
      seed,
      durationMs,
      keepData,
      checkout,
      signal,
      progress,
      directory: join(directory, name),
      log: (line) => progress.print(line),
    });
    progress.phase("checking the history");
    const result = await evaluateInThread(run, signal);
    print("");
    for (const line of formatReport(result)) print(`  ${line}`);
    return result;
  } catch (error) {
    if (signal.aborted) return { name, outcome: "skipped", why: "interrupted" };
    const why = error instanceof Error ? error.message : String(error);
    // The runner reports the scenario's own timeouts, so this one occurred while the cluster was starting.
    const outcome = error instanceof WaitTimeout ? "inconclusive" : "broken";
    print(`  ${outcome.toUpperCase()}: ${why}`);
    return { name, outcome, why };
  } finally {
    progress.stop();
  }
}

async function main(argv: readonly string[]): Promise<number> {
  const command = parseCommand(argv);
  if (typeof command === "number") return command;
  if (typeof command === "string") {
    print(`chaos: ${command}\nSee npm run chaos -- --help`);
    return EXIT.inconclusive;
  }
  const controller = new AbortController();
  process.once("SIGINT", () => controller.abort());
  const evaluations: Evaluation[] = [];
  const notRun: NotRun[] = [];
  print(`Seed ${command.seed}. Histories and logs: ${command.directory}`);
  for (const scenario of command.scenarios) {
    if (controller.signal.aborted) break;
    const result = await runOne(scenario, command, controller.signal);
    if ("why" in result) notRun.push(result);
    else evaluations.push(result);
  }
  const page = join(command.directory, "report.html");
  writeFileSync(page, renderReport(evaluations, notRun, new Date()));
  if (command.scenarios.length > 1) print(`\n${formatOverview(evaluations, notRun).join("\n")}`);
  print(`\nReport with a timeline: ${page}`);
  if (controller.signal.aborted) {
    print("INTERRUPTED: the run did not finish");
    return EXIT.interrupted;
  }
  const { outcome, line } = conclude([...evaluations, ...notRun]);
  print(line);
  return EXIT[outcome];
}

process.exitCode = await main(process.argv.slice(2));
// After an interrupted run some clients would keep retrying.
if (process.exitCode === EXIT.interrupted) process.exit();
