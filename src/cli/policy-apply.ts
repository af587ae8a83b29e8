/** `raftally policy apply`: makes the cluster's policies equal to those of a JSON file. */

import { readFile } from "node:fs/promises";
import {
  countOf,
  duplicateName,
  encodingOf,
  isWideNetwork,
  networkOf,
  PAGE_MAX,
  parseJson,
} from "../base/index.ts";
import {
  CommandFailure,
  createClient,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printable,
  StartRefusal,
  systemReason,
  type Terminal,
} from "../cli-shared/index.ts";
import {
  type Json,
  OutcomeUnknown,
  type OverrideSettings,
  type Policies,
  type PolicyChange,
  type PolicySettings,
  parseExact,
  printExact,
  RaftallyError,
  Refused,
} from "../client/index.ts";
import type { APPLY_OPTIONS } from "./commands/lazy-options.ts";
import {
  confirmLostOverrides,
  type Diff,
  formatTarget,
  printChange,
  type Settings,
} from "./policy-changes.ts";

/** The client and the cluster validate the settings. */
interface WantedPolicy {
  readonly name: string;
  readonly settings: PolicySettings;
  /** Undefined if the file leaves the policy's overrides alone. */
  readonly overrides: ReadonlyMap<string, OverrideSettings> | undefined;
}

interface Step extends Diff {
  readonly run: (policies: Policies) => Promise<unknown>;
}

interface Planning {
  readonly policies: Policies;
  readonly adopt: boolean;
  readonly prune: boolean;
}

const DRY_RUN = { dryRun: true };
const CONCURRENT_REQUESTS_MAX = 32;

export async function applyPolicies(
  parsed: ParsedBy<typeof APPLY_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [file = ""] = parsed.positionals;
  const { dryRun, adopt, prune, yes, json } = parsed.values;
  const wanted = await readPolicies(file);
  return explainingErrors(parsed, terminal, `apply ${file}`, async () => {
    const { policies } = createClient(parsed.values);
    const stages = await plan(wanted, { policies, adopt, prune });
    const steps = stages.flat();
    if (!dryRun && !yes && !(await confirmLostOverrides(terminal, steps))) return EXIT.refused;
    const print = (step: Step): void => printChange(terminal, step, json);
    if (dryRun) steps.forEach(print);
    else
      await runStages(stages, stepRunner(createClient(parsed.values, "sessions").policies, policies), print);
    const count = countOf(steps.length, "change");
    if (!json) terminal.error(dryRun ? `(dry run: ${count} to make)` : `(${count} made)`);
    return EXIT.done;
  });
}

/** Prefers a session, because a key for each change could displace those of other clients. Not every token may open one. */
function stepRunner(inSession: Policies, withKeys: Policies): (step: Step) => Promise<unknown> {
  return (step) =>
    step.run(inSession).catch((error: unknown) => {
      const isDenied = error instanceof Refused && ["NOT_ALLOWED", "TOKEN_REQUIRED"].includes(error.code);
      return isDenied ? step.run(withKeys) : Promise.reject(error);
    });
}

/** Runs the stages in order, and the steps of a stage concurrently. */
async function runStages(
  stages: readonly Step[][],
  run: (step: Step) => Promise<unknown>,
  onDone: (step: Step) => void,
): Promise<void> {
  let done = 0;
  for (const steps of stages.flatMap(toChunks)) {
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

function toChunks<T>(items: readonly T[]): T[][] {
  const size = CONCURRENT_REQUESTS_MAX;
  return Array.from({ length: Math.ceil(items.length / size) }, (_, at) =>
    items.slice(at * size, (at + 1) * size),
  );
}

/** @throws {StartRefusal} */
async function readPolicies(file: string): Promise<readonly WantedPolicy[]> {
  const refusal = (why: string): Error => new StartRefusal(printable(`${file} cannot be applied: ${why}`));
  const bytes = await readFile(file).catch((error: unknown) => Promise.reject(refusal(systemReason(error))));
  const text = new TextDecoder(encodingOf(bytes)).decode(bytes);
  const syntax = parseJson(text);
  if (!syntax.ok) throw refusal(syntax.fault);
  const twice = duplicateName(text);
  if (twice !== undefined) throw refusal(`it has the name "${twice}" twice in one object`);
  const record = (name: string, value: unknown): Readonly<Record<string, unknown>> => {
    if (typeof value === "object" && value !== null && !Array.isArray(value)) return { ...value };
    throw refusal(`${name} must be an object, as in {"policies":{"api":{"max":100,"window":"1m"}}}`);
  };
  const { policies, ...others } = record("its content", parseExact(text));
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw refusal(`it has the field "${unknown}", but only "policies" is allowed`);
  return Object.entries(record('"policies"', policies)).map(([name, fields]) => {
    const { overrides: given, ...settings } = record(`the policy ${name}`, fields);
    const overrides = new Map<string, unknown>();
    const hasAddresses = settings["subjects"] === "ip";
    for (const [text, override] of given === undefined
      ? []
      : Object.entries(record(`"overrides" of ${name}`, given))) {
      // The cluster lists an override under its network, and has no dry run for the overrides of a new policy.
      const subject = hasAddresses ? networkOf(text) : text;
      if (hasAddresses && isWideNetwork(text))
        throw refusal(
          `the override "${text}" of ${name} is wider than one IPv4 address or one IPv6 /64 network`,
        );
      if (overrides.has(subject)) throw refusal(`the policy ${name} has two overrides for ${subject}`);
      overrides.set(subject, override);
    }
    return { name, settings, overrides: given && overrides } as unknown as WantedPolicy;
  });
}

/** Finds the differences with dry runs, so that the cluster has validated every step before the first one runs. */
async function plan(wanted: readonly WantedPolicy[], planning: Planning): Promise<readonly Step[][]> {
  const { policies, adopt, prune } = planning;
  const existing = new Map((await policies.list()).map((policy) => [policy.name, policy]));
  const stages: Step[][] = [];
  for (const policy of wanted) {
    const { name, settings } = policy;
    const before = existing.get(name);
    existing.delete(name);
    const after = await naming({ policy: name }, policies.put(name, settings, { adopt, ...DRY_RUN }));
    const run: Step["run"] = (to) => to.put(name, settings, { adopt });
    const own = after.changed ? [{ policy: name, before, after, run }] : [];
    const overrides = await planOverrides(policy, before === undefined, planning);
    const written = overrides.filter((step) => step.after !== undefined);
    const deleted = overrides.filter((step) => step.after === undefined);
    // In this order, each subject has either its old or its new `max` at all times.
    stages.push(...(before === undefined ? [own, written] : [written, own, deleted]));
  }
  for (const [name, before] of prune ? existing : []) {
    await naming({ policy: name }, policies.delete(name, DRY_RUN));
    stages.push([{ policy: name, before, after: undefined, run: (to) => to.delete(name) }]);
  }
  return stages;
}

async function planOverrides(
  wanted: WantedPolicy,
  isNew: boolean,
  { policies, prune }: Planning,
): Promise<Step[]> {
  const { name: policy, overrides } = wanted;
  if (overrides === undefined) return [];
  const stored = isNew ? new Map<string, Settings>() : await readOverrides(policies, policy);
  const planOne = async (subject: string): Promise<Step[]> => {
    const [before, settings] = [stored.get(subject), overrides.get(subject)];
    if (settings === undefined) {
      await policies.deleteOverride(policy, subject, DRY_RUN);
      return [{ policy, subject, before, after: undefined, run: (to) => to.deleteOverride(policy, subject) }];
    }
    if (before && settings && formatFields(before) === formatFields(settings)) return [];
    const after = await (isNew
      ? checkNewOverride(policies, wanted, subject, settings)
      : policies.override(policy, subject, settings, DRY_RUN));
    const run: Step["run"] = (to) => to.override(policy, subject, settings);
    return after.changed ? [{ policy, subject, before, after, run }] : [];
  };
  const steps: Step[] = [];
  for (const subjects of toChunks([...new Set([...overrides.keys(), ...(prune ? stored.keys() : [])])])) {
    const planned = await Promise.all(
      subjects.map((subject) => naming({ policy, subject }, planOne(subject))),
    );
    steps.push(...planned.flat());
  }
  return steps;
}

async function readOverrides(policies: Policies, policy: string): Promise<ReadonlyMap<string, Settings>> {
  const stored = new Map<string, Settings>();
  let cursor: string | undefined;
  do {
    const page = await policies.overrides(policy, { limit: PAGE_MAX, ...(cursor && { cursor }) });
    for (const { subject, ...settings } of page.overrides) stored.set(subject, settings);
    cursor = page.cursor;
  } while (cursor !== undefined);
  return stored;
}

/** Equal settings have the same text, whatever the order of their fields. */
function formatFields(settings: object): string {
  return printExact(Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1)) as Json);
}

/**
 * The cluster checks the fields of an override before it looks for the policy. The override fits its future policy if the
 * policy would be valid with these fields.
 */
async function checkNewOverride(
  policies: Policies,
  policy: WantedPolicy,
  subject: string,
  settings: OverrideSettings,
): Promise<Settings & PolicyChange> {
  await policies.override(policy.name, subject, settings, DRY_RUN).catch((error: unknown) => {
    if (!(error instanceof Refused && error.code === "POLICY_NOT_FOUND")) throw error;
  });
  const merged = await policies.put(
    policy.name,
    { ...policy.settings, ...settings },
    { adopt: true, ...DRY_RUN },
  );
  return {
    ...Object.fromEntries(Object.entries(merged).filter(([name]) => name in settings)),
    changed: true,
  };
}

/** Makes a refusal name the part of the file that caused it. */
async function naming<T>(target: Pick<Diff, "policy" | "subject">, check: Promise<T>): Promise<T> {
  try {
    return await check;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    const { code, message, attempts, prefixes } = error;
    throw new Refused(code, `${formatTarget(target)}: ${message}`, attempts, undefined, undefined, prefixes);
  }
}
