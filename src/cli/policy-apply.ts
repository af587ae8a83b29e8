/** `raftally policy apply`: makes the cluster's policies equal to those of a JSON file. */

import { readFile } from "node:fs/promises";
import { countOf, encodingOf, PAGE_MAX, parseJson } from "../base/index.ts";
import {
  type OverrideSettings,
  type Policies,
  type PolicyChange,
  type PolicySettings,
  parseExact,
  RaftallyError,
  Refused,
} from "../client/index.ts";
import {
  commandFailure,
  createClient,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printable,
  StartRefusal,
  systemReason,
  type Terminal,
} from "../command/index.ts";
import type { APPLY_OPTIONS } from "./commands/lazy-options.ts";
import { type Change, formatTarget, printChange, type Settings } from "./policy-changes.ts";

/** The client and the cluster validate the settings. */
interface WantedPolicy {
  readonly name: string;
  readonly settings: PolicySettings;
  /** Undefined if the file leaves the policy's overrides alone. */
  readonly overrides: ReadonlyMap<string, OverrideSettings> | undefined;
}

interface Step extends Change {
  readonly run: () => Promise<unknown>;
}

interface Planning {
  readonly policies: Policies;
  readonly adopt: boolean;
  readonly prune: boolean;
}

const DRY_RUN = { dryRun: true };

export async function applyPolicies(
  parsed: ParsedBy<typeof APPLY_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const [file = ""] = parsed.positionals;
  const { dryRun, adopt, prune, json } = parsed.values;
  const wanted = await readPolicies(file);
  return explainingErrors(parsed, terminal, `apply ${file}`, async () => {
    const steps = await plan(wanted, { policies: createClient(parsed.values).policies, adopt, prune });
    const count = countOf(steps.length, "change");
    for (const [done, step] of steps.entries()) {
      try {
        if (!dryRun) await step.run();
      } catch (error) {
        if (done === 0 || !(error instanceof RaftallyError)) throw error;
        const why = `${formatTarget(step)}: ${error.message}`;
        throw commandFailure(`The command stopped after ${done} of ${count}.`, why, "the same command again");
      }
      printChange(terminal, step, json);
    }
    if (!json) terminal.error(dryRun ? `(dry run: ${count} to make)` : `(${count} made)`);
    return EXIT.done;
  });
}

/** @throws {StartRefusal} */
async function readPolicies(file: string): Promise<readonly WantedPolicy[]> {
  const refusal = (why: string): Error => new StartRefusal(printable(`${file} cannot be applied: ${why}`));
  const bytes = await readFile(file).catch((error: unknown) => Promise.reject(refusal(systemReason(error))));
  const text = new TextDecoder(encodingOf(bytes)).decode(bytes);
  const syntax = parseJson(text);
  if (!syntax.ok) throw refusal(syntax.fault);
  const record = (name: string, value: unknown): Readonly<Record<string, unknown>> => {
    if (typeof value === "object" && value !== null && !Array.isArray(value)) return { ...value };
    throw refusal(`${name} must be an object, as in {"policies":{"api":{"max":100,"window":"1m"}}}`);
  };
  const { policies, ...others } = record("its content", parseExact(text));
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw refusal(`it has the field "${unknown}", but only "policies" is allowed`);
  return Object.entries(record('"policies"', policies)).map(([name, fields]) => {
    const { overrides: given, ...settings } = record(`the policy ${name}`, fields);
    const overrides =
      given === undefined ? given : new Map(Object.entries(record(`"overrides" of ${name}`, given)));
    return { name, settings, overrides } as unknown as WantedPolicy;
  });
}

/** Finds the differences with dry runs, so that the cluster has validated every step before the first one runs. */
async function plan(wanted: readonly WantedPolicy[], planning: Planning): Promise<readonly Step[]> {
  const { policies, adopt, prune } = planning;
  const existing = new Map((await policies.list()).map((policy) => [policy.name, policy]));
  const steps: Step[] = [];
  for (const policy of wanted) {
    const { name, settings } = policy;
    const before = existing.get(name);
    existing.delete(name);
    const after = await naming({ policy: name }, policies.put(name, settings, { adopt, ...DRY_RUN }));
    if (after.changed)
      steps.push({ policy: name, before, after, run: () => policies.put(name, settings, { adopt }) });
    for await (const step of planOverrides(policy, before === undefined, planning)) steps.push(step);
  }
  for (const [name, before] of prune ? existing : []) {
    await naming({ policy: name }, policies.delete(name, DRY_RUN));
    steps.push({ policy: name, before, after: undefined, run: () => policies.delete(name) });
  }
  return steps;
}

async function* planOverrides(
  wanted: WantedPolicy,
  isNew: boolean,
  { policies, prune }: Planning,
): AsyncGenerator<Step> {
  const { name: policy, overrides } = wanted;
  for (const [subject, settings] of overrides ?? []) {
    const check: Promise<Settings & PolicyChange> = isNew
      ? checkNewOverride(policies, wanted, subject, settings)
      : policies.override(policy, subject, settings, DRY_RUN);
    const after = await naming({ policy, subject }, check);
    if (!after.changed) continue;
    const before = isNew ? undefined : (await policies.subject(policy, subject)).override;
    yield { policy, subject, before, after, run: () => policies.override(policy, subject, settings) };
  }
  if (!prune || isNew || overrides === undefined) return;
  let cursor: string | undefined;
  do {
    const page = await policies.overrides(policy, { limit: PAGE_MAX, ...(cursor && { cursor }) });
    for (const { subject, ...before } of page.overrides.filter((each) => !overrides.has(each.subject))) {
      await naming({ policy, subject }, policies.deleteOverride(policy, subject, DRY_RUN));
      yield {
        policy,
        subject,
        before,
        after: undefined,
        run: () => policies.deleteOverride(policy, subject),
      };
    }
    cursor = page.cursor;
  } while (cursor !== undefined);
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
async function naming<T>(target: Pick<Change, "policy" | "subject">, check: Promise<T>): Promise<T> {
  try {
    return await check;
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
    const { code, message, attempts, prefixes } = error;
    throw new Refused(code, `${formatTarget(target)}: ${message}`, attempts, undefined, undefined, prefixes);
  }
}
