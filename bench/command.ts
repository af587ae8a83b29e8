/** The command line of the benchmark. */

import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import type { World } from "./types.ts";

/** What to measure. */
export interface Command {
  readonly quick: boolean;
  /** Selects the main rows, in addition to `only`. */
  readonly main: boolean;
  readonly install: boolean;
  readonly list: boolean;
  readonly rounds: number;
  /** Seconds for each workload. */
  readonly seconds: number;
  readonly warmupSeconds: number;
  /** `contender` or `contender/workload`; empty for all. */
  readonly only: readonly string[];
  /** Where the results go; undefined: nowhere. */
  readonly out: string | undefined;
  /** Where the systems keep their data. */
  readonly directory: string;
  /** An earlier result to compare with. */
  readonly compare: string | undefined;
  /** An earlier commit to measure in turn with the working tree. */
  readonly baseline: string | undefined;
  /** The longest duration of a workload of the baseline, in seconds. */
  readonly baselineSeconds: number;
  /** Use the sockets of this process even if wrk is installed. */
  readonly sockets: boolean;
  readonly world: World;
}

const FULL = { rounds: 3, seconds: 5, warmupSeconds: 2 } as const;
const QUICK = { rounds: 2, seconds: 1, warmupSeconds: 0.3 } as const;
const ROUNDS_MAX = 100;
const SECONDS_MAX = 3_600;
const SLOW_MS_MAX = 10_000;

const OPTIONS = {
  help: { type: "boolean", short: "h" },
  quick: { type: "boolean" },
  main: { type: "boolean" },
  install: { type: "boolean" },
  list: { type: "boolean" },
  sockets: { type: "boolean" },
  rounds: { type: "string" },
  seconds: { type: "string" },
  warmup: { type: "string" },
  only: { type: "string", multiple: true },
  out: { type: "string" },
  dir: { type: "string" },
  compare: { type: "string" },
  baseline: { type: "string" },
  "baseline-seconds": { type: "string" },
  "fsync-ms": { type: "string" },
  "rtt-ms": { type: "string" },
  "memory-mb": { type: "string" },
} as const;

const HELP: string = `Usage: npm run bench -- [options]

Measures Raftally and other systems on this machine. The benchmark starts each system, puts
it under load, and checks its counts against the acknowledged writes. The systems take turns
over several rounds (A, B, C, A, B, C) to even out noise. The result is a table of medians
and ranges, and a JSON file.

Systems that are not installed are listed and skipped. Run nothing else on the machine, and
check the load average in the result.

Options:
  --quick          Run a rough check of a few minutes: ${QUICK.rounds} rounds of ${QUICK.seconds} s per workload.
                   Result files are written only with --out.
  --install        First install etcd, PostgreSQL, Redis and wrk from Debian's packages if they
                   are missing (needs root), without starting their services. With micromamba,
                   also install Redis 8 from conda-forge, which has WAITAOF.
  --main           Measure only the main rows: 100,000 random keys on Raftally and Redis,
                   and limits.
  --only NAME      Measure only this system or workload, such as etcd or raftally/hot-key.
                   Repeat the option, or separate names with commas.
  --list           List the systems and workloads, and show which systems are installed.
  --rounds N       Measure each workload N times, 1 to ${ROUNDS_MAX} (default: ${FULL.rounds}).
  --seconds S      Measure each workload for S seconds, up to ${SECONDS_MAX} (default: ${FULL.seconds}). --list shows
                   the workloads that take longer, except with --quick.
  --warmup S       Run each workload for S seconds before measuring it (default: ${FULL.warmupSeconds}).
  --out DIR        Write DATE.json and DATE.md to DIR (default: bench/results).
  --compare FILE   Report what is slower or faster than in this JSON file of an earlier run.
  --baseline REV   Also measure this commit, in turn with the working tree, and report the
                   ratios between them.
  --baseline-seconds S
                   Shorten the long workloads of the baseline to S seconds.
  --dir DIR        Keep the systems' data in DIR, on the disk to be measured. The data is
                   removed at the end (default: the temporary directory).
  --fsync-ms MS    Add MS milliseconds to each sync of Raftally's nodes, up to ${SLOW_MS_MAX}.
  --rtt-ms MS      Add MS milliseconds to the round trip between Raftally's nodes.
  --memory-mb MIB  Give each Raftally node this memory limit, and fail if a node exceeds it.
  --sockets        Generate the HTTP load in this process, even if wrk is installed. This
                   leaves less CPU for the measured systems.
  -h, --help       Print this help.

Examples:
  npm run bench -- --install
  npm run bench -- --main --baseline 39982b0e
  npm run bench -- --quick --only raftally --compare bench/results/DATE.json
  npm run bench -- --only raftally/hot-key --only raftally/sessions --fsync-ms 5 --rtt-ms 50

Exit codes:
  0    Every measured system counted correctly.
  1    A system miscounted or failed.
  2    An argument is wrong, or there was nothing to measure.
  130  The run was interrupted.`;

/** `help` and `wrong` carry the text to print. */
export type Parsed =
  | { readonly kind: "run"; readonly command: Command }
  | { readonly kind: "help"; readonly text: string }
  | { readonly kind: "wrong"; readonly text: string };

class Wrong extends Error {}

/** A number within limits. @throws {Wrong} */
function numberOf(name: string, text: string | undefined, fallback: number, range: Range): number {
  if (text === undefined) return fallback;
  const value = text.trim() === "" ? Number.NaN : Number(text);
  const isWhole = range.whole !== true || Number.isInteger(value);
  if (value >= range.min && value <= range.max && isWhole) return value;
  throw new Wrong(
    `--${name} is a ${range.whole === true ? "whole " : ""}number from ${range.min} to ${range.max}`,
  );
}

interface Range {
  readonly min: number;
  readonly max: number;
  readonly whole?: true;
}

/** Reads a command line. */
export function parse(argv: readonly string[]): Parsed {
  try {
    const { values } = parseArgs({ args: [...argv], options: OPTIONS, allowPositionals: false });
    if (values.help === true) return { kind: "help", text: HELP };
    return { kind: "run", command: commandOf(values) };
  } catch (error) {
    return { kind: "wrong", text: error instanceof Error ? error.message : String(error) };
  }
}

type Values = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>["values"];

function commandOf(values: Values): Command {
  const quick = values.quick === true;
  const usual = quick ? QUICK : FULL;
  const slow = { min: 0, max: SLOW_MS_MAX };
  const memory = { min: 1, max: 1_048_576, whole: true } as const;
  const seconds = { min: 0.1, max: SECONDS_MAX };
  // A quick run writes its rough figures only with --out.
  const out = values.out ?? (quick ? undefined : resolve(import.meta.dirname, "results"));
  return {
    quick,
    main: values.main === true,
    install: values.install === true,
    list: values.list === true,
    rounds: numberOf("rounds", values.rounds, usual.rounds, { min: 1, max: ROUNDS_MAX, whole: true }),
    seconds: numberOf("seconds", values.seconds, usual.seconds, seconds),
    warmupSeconds: numberOf("warmup", values.warmup, usual.warmupSeconds, { min: 0, max: SECONDS_MAX }),
    only: (values.only ?? []).flatMap((one) => one.split(",")).filter((one) => one !== ""),
    out: out === undefined ? undefined : resolve(out),
    directory: resolve(values.dir ?? tmpdir()),
    compare: values.compare === undefined ? undefined : resolve(values.compare),
    baseline: values.baseline,
    baselineSeconds: numberOf("baseline-seconds", values["baseline-seconds"], SECONDS_MAX, seconds),
    sockets: values.sockets === true,
    world: {
      fsyncMs: numberOf("fsync-ms", values["fsync-ms"], 0, slow),
      rttMs: numberOf("rtt-ms", values["rtt-ms"], 0, slow),
      ...(values["memory-mb"] !== undefined && {
        memoryMb: numberOf("memory-mb", values["memory-mb"], 0, memory),
      }),
    },
  };
}
