import { parseArgs } from "node:util";
import type { Mode } from "./journal.ts";

export const HELP = `usage: .ci/run [OPTIONS]

Runs npm test, the linters, the slow tests, 50 seeds, two chaos scenarios, and the part of the long jobs that the commit selects.

  --part N          selects this part instead
  --since COMMIT    also runs the long tests and mutants of the folders that have changed since COMMIT
  --all             runs everything
  --shard I/N       runs only share I of N, to spread a run over several machines
  --resume          continues the last run with the same options, and skips the jobs that have passed
  --failed          repeats only the jobs that failed in the last run with the same options
  --list            prints the jobs without running them
  --save-durations  updates scripts/ci/durations.tsv, by which the parts are balanced`;

export interface Options {
  readonly all: boolean;
  readonly part: number | undefined;
  readonly since: string | undefined;
  readonly shard: readonly [number: number, count: number];
  readonly mode: Mode;
  readonly list: boolean;
  readonly saveDurations: boolean;
  readonly help: boolean;
}

/** @throws {Error} if an option is unknown, is invalid, or contradicts another. */
export function parseOptions(args: readonly string[]): Options {
  const flag = { type: "boolean", default: false } as const;
  const text = { type: "string" } as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      all: flag,
      resume: flag,
      failed: flag,
      list: flag,
      "save-durations": flag,
      help: flag,
      part: text,
      since: text,
      shard: text,
    },
  });
  const { all, part, since, resume, failed, list, help } = values;
  const [number = 0, count = 0] =
    /^(\d+)\/(\d+)$/
      .exec(values.shard ?? "1/1")
      ?.slice(1)
      .map(Number) ?? [];
  if (number < 1 || number > count) throw new Error("--shard takes I/N, with I from 1 to N");
  if (part !== undefined && !/^[1-9]\d*$/.test(part)) throw new Error("--part takes a number from 1");
  if (all && (part ?? since) !== undefined)
    throw new Error("--all cannot be combined with --part or --since");
  if (resume && failed) throw new Error("--resume cannot be combined with --failed");
  return {
    all,
    part: part === undefined ? undefined : Number(part),
    since,
    shard: [number, count],
    mode: resume ? "resume" : failed ? "failed" : "start",
    list,
    saveDurations: values["save-durations"],
    help,
  };
}
