/** Runs the simulator or tests against a mutant, in a copy of the repository and in separate processes. */

import { type ChildProcess, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { isDeclared, testOf } from "./catalogue.ts";

/** Tests hang if they take longer than this, s. */
const TESTS_SECONDS = 180;

export interface Finding {
  /** The declared killers that noticed the mutant. */
  readonly by: readonly string[];
  /** Failures that were not declared. */
  readonly strays: readonly string[];
  /** The message of the simulator's checker. */
  readonly detail?: string | undefined;
  /** The seed that noticed it. */
  readonly seed: number | undefined;
  /** How many seeds were run. */
  readonly seeds: number | undefined;
  readonly ms: number;
}

interface Ended {
  readonly stdout: string;
  readonly stderr: string;
  /** Whether the simulator's watchdog killed the process. */
  readonly hung: boolean;
  readonly ms: number;
}

/** All running processes, to end them with this one. */
const running = new Set<{ kill(signal: "SIGKILL"): unknown }>();

export function endAll(): void {
  for (const child of running) child.kill("SIGKILL");
}

function runNode(cwd: string, args: readonly string[], onOutput: (text: string) => void): Promise<Ended> {
  const startedMs = performance.now();
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [...args], {
      cwd,
      env: { ...process.env, CI: "true", FORCE_COLOR: "0" },
      stdio: ["ignore", "pipe", "pipe"],
    });
    running.add(child);
    let stdout = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      stdout += text;
      onOutput(text);
    });
    let stderr = "";
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      stderr += text;
    });
    child.on("error", reject);
    child.on("close", (_code, signal) => {
      running.delete(child);
      resolve({ stdout, stderr, hung: signal === "SIGKILL", ms: performance.now() - startedMs });
    });
  });
}

/** The line that says what went wrong. */
function errorIn(stderr: string): string {
  return stderr.split("\n").find((line) => /\w*Error\b/.test(line)) ?? "no reason is given";
}

interface Simulated {
  readonly killedBy?: string;
  readonly detail?: string;
  readonly seed: number;
  readonly strays: Readonly<Record<string, number>>;
}

/** Runs seeds until one notices the mutant as declared, or the seeds or the time are used up. */
export async function runSimulator(
  cwd: string,
  plan: {
    readonly from: number;
    readonly seeds: number;
    readonly seconds?: number | undefined;
    readonly until: readonly string[];
    /** Called when a seed begins. */
    readonly onSeed?: (seed: number) => void;
  },
): Promise<Finding> {
  const { from, seeds, seconds, until } = plan;
  const args = ["test/mutants/simulate.ts", "--from", String(from), "--seeds", String(seeds)];
  if (seconds !== undefined) args.push("--seconds", String(seconds));
  for (const declared of until) args.push("--until", declared);
  const { stdout, stderr, hung, ms } = await runNode(cwd, args, (text) => {
    for (const [, seed] of text.matchAll(/^seed (\d+)$/gm)) plan.onSeed?.(Number(seed));
  });
  const last = stdout.trimEnd().split("\n").at(-1) ?? "";
  if (hung) {
    const seed = Number(/seed (\d+)/.exec(last)?.[1] ?? from);
    const declared = until.includes("hang");
    return {
      by: declared ? ["hang"] : [],
      strays: declared ? [] : ["hang"],
      seed,
      seeds: seed - from + 1,
      ms,
    };
  }
  if (!last.startsWith("{")) {
    return {
      by: [],
      strays: [`the simulator does not run: ${errorIn(stderr)}`],
      seed: undefined,
      seeds: 0,
      ms,
    };
  }
  const { killedBy, detail, seed, strays } = JSON.parse(last) as Simulated;
  const found = killedBy !== undefined;
  return {
    by: found ? [killedBy] : [],
    strays: Object.keys(strays),
    detail,
    seed: found ? seed : undefined,
    seeds: found ? seed - from + 1 : seed - from,
    ms,
  };
}

/** What {@link runTests} asks of test-runner.ts. */
export interface TestRequest {
  readonly files: readonly string[];
  /** A regular expression for the titles. */
  readonly pattern: string;
  /** Whether to set `TEST_FULL`. */
  readonly isFull: boolean;
}

/** What became of a test file. */
export interface TestOutcome {
  readonly file: string;
  /** Why it does not load, if it does not. */
  readonly errors: readonly string[];
  readonly tests: readonly { readonly title: string; readonly state: string }[];
}

/** The process with test-runner.ts in each copy of the repository. */
const runners = new Map<string, ChildProcess>();

function runnerIn(cwd: string): ChildProcess {
  const known = runners.get(cwd);
  if (known !== undefined) return known;
  const runner = fork("test/mutants/test-runner.ts", {
    cwd,
    // Few killers start the program, so bundling it for each mutant would not pay.
    env: {
      ...process.env,
      CI: "true",
      FORCE_COLOR: "0",
      TEST_PROGRAM: join(cwd, "bin/raftally.js"),
      TEST_SEED: "",
      TEST_SHRINK: "off",
    },
    stdio: ["ignore", "ignore", "ignore", "ipc"],
  });
  runners.set(cwd, runner);
  running.add(runner);
  runner.once("exit", () => {
    runners.delete(cwd);
    running.delete(runner);
  });
  return runner;
}

/** The outcome of each file, or why there is none. */
async function outcomesOf(cwd: string, request: TestRequest): Promise<readonly TestOutcome[] | string> {
  const runner = runnerIn(cwd);
  const answered = new AbortController();
  const late = AbortSignal.timeout(TESTS_SECONDS * 1_000);
  const signal = AbortSignal.any([answered.signal, late]);
  try {
    runner.send(request);
    return await Promise.race([
      once(runner, "message", { signal }).then(([outcomes]) => outcomes as readonly TestOutcome[] | string),
      once(runner, "exit", { signal }).then(() => "the tests do not run"),
    ]);
  } catch (error) {
    if (!late.aborted) throw error;
    runner.kill("SIGKILL");
    await once(runner, "exit");
    return "the tests hang";
  } finally {
    answered.abort();
  }
}

export async function runTests(
  cwd: string,
  declared: readonly string[],
  isFull: boolean,
): Promise<Finding & { readonly ran: number }> {
  const tests = declared.map((one) => ({ declared: one, ...testOf(one) }));
  const files = [...new Set(tests.map(({ file }) => file))];
  const pattern = tests.map(({ title }) => RegExp.escape(title)).join("|");
  const beganMs = performance.now();
  const outcomes = await outcomesOf(cwd, { files, pattern, isFull });
  const nothing = { seed: undefined, seeds: undefined, ms: performance.now() - beganMs, ran: 0 };
  if (typeof outcomes === "string") return { by: [], strays: [outcomes], ...nothing };
  const by = new Set<string>();
  const strays = new Set<string>();
  let ran = 0;
  for (const { file, errors, tests: all } of outcomes) {
    const failed = all.filter(({ state }) => state === "failed");
    ran += failed.length + all.filter(({ state }) => state === "passed").length;
    if (errors.length > 0 && failed.length === 0) strays.add(`${file} does not load (${errors[0]})`);
    for (const { title } of failed) {
      const known = tests.find((one) => file === one.file && isDeclared(title, one.title));
      if (known === undefined) strays.add(`${file} > ${title}`);
      else by.add(known.declared);
    }
  }
  return { by: [...by], strays: [...strays], ...nothing, ran };
}
