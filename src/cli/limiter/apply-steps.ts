/** Checks and runs the steps of `raftally policy apply`. Each step is one write. */

import { countOf } from "../../base/index.ts";
import {
  type Json,
  OutcomeUnknown,
  printExact,
  type RaftallyClient,
  RaftallyError,
  type ReasonOptions,
  Refused,
} from "../../client/index.ts";
import { CommandFailure, EXIT } from "../shared/index.ts";
import { type Diff, type DiffTarget, formatTarget } from "./policy-changes.ts";

export interface Step extends Diff {
  readonly run: (client: RaftallyClient, options: ReasonOptions) => Promise<unknown>;
  /** The limits of a plan that change or have a warning, which are printed instead of the step. */
  readonly parts?: readonly Diff[];
}

export const DRY_RUN = { dryRun: true } as const;

const CONCURRENT_REQUESTS_MAX = 32;

/** Prefers a session, because a key for each change could displace those of other clients. Not every token may open one. */
export function stepRunner(
  inSession: RaftallyClient,
  withKeys: RaftallyClient,
  options: ReasonOptions,
): (step: Step) => Promise<unknown> {
  return (step) =>
    step.run(inSession, options).catch((error: unknown) => {
      const isDenied = error instanceof Refused && ["NOT_ALLOWED", "TOKEN_REQUIRED"].includes(error.code);
      return isDenied ? step.run(withKeys, options) : Promise.reject(error);
    });
}

/** Runs the stages in order, and the steps of a stage concurrently. */
export async function runStages(
  stages: readonly Step[][],
  run: (step: Step) => Promise<unknown>,
  onDone: (step: Step) => void,
): Promise<void> {
  let done = 0;
  for (const steps of stages.flatMap((stage) => toChunks(stage))) {
    const failures: { readonly step: Step; readonly error: unknown }[] = [];
    await Promise.all(
      steps.map((step) => run(step).catch((error: unknown) => failures.push({ step, error }))),
    );
    for (const step of steps) if (!failures.some((failure) => failure.step === step)) onDone(step);
    done += steps.length - failures.length;
    const failure = failures.find(({ error }) => error instanceof OutcomeUnknown) ?? failures[0];
    if (failure === undefined) continue;
    const { step, error } = failure;
    if (done === 0 || !(error instanceof RaftallyError)) throw error;
    throw new CommandFailure({
      what: `The command stopped after ${done} of ${countOf(stages.flat().length, "change")}.`,
      why: `${formatTarget(step)}: ${error.message}`,
      try: "the same command again",
      exitCode: error instanceof OutcomeUnknown ? EXIT.unknown : EXIT.failed,
    });
  }
}

export function toChunks<T>(items: readonly T[]): T[][] {
  const size = CONCURRENT_REQUESTS_MAX;
  return Array.from({ length: Math.ceil(items.length / size) }, (_, at) =>
    items.slice(at * size, (at + 1) * size),
  );
}

/** Makes a refusal name the part of the file that caused it. */
export async function naming<T>(target: DiffTarget, check: Promise<T>): Promise<T> {
  try {
    return await check;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    const { code, attempts, prefixes } = error;
    // The client names JavaScript's types, which a JSON file does not have.
    const message = error.message
      .replace(/must be a bigint or a number, not undefined$/, "is required")
      .replace("must be a bigint or a number", "must be a whole number")
      .replace(/; beyond 2\^53 give a bigint$/, ", written in digits only")
      .replace(/(, not|; got) bigint$/, "$1 number");
    throw new Refused(code, `${formatTarget(target)}: ${message}`, attempts, undefined, undefined, prefixes);
  }
}

/** For a dry run whose refusal an earlier step will prevent. */
export function unlessRefused<T>(code: string, check: Promise<T>): Promise<T | undefined> {
  return check.catch((error: unknown) =>
    error instanceof Refused && error.code === code ? undefined : Promise.reject(error),
  );
}

/** Equal settings have the same text, whatever the order of their fields. */
export function formatFields(settings: object): string {
  return printExact(Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1)) as Json);
}
