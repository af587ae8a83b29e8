/** `raftally policy export`: prints the file that `raftally policy apply` reads. */

import { fieldNames, KEPT_FIELDS, TOTAL_BUDGET } from "../../base/index.ts";
import { type Policy, printExact, type RaftallyClient, Refused } from "../../client/index.ts";
import { findBudgetConflict, listBudgets, readPolicyBudgets } from "../budgets/budget-apply.ts";
import type { POLICY_EXPORT_OPTIONS } from "../lazy-options.ts";
import { createClient, EXIT, explainingErrors, type ParsedBy, type Terminal } from "../shared/index.ts";
import { readOverrides } from "./policy-apply.ts";
import type { Settings } from "./policy-changes.ts";

export function exportPolicies(
  parsed: ParsedBy<typeof POLICY_EXPORT_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const { positionals: names, values } = parsed;
  return explainingErrors(parsed, terminal, "export the policies", async () => {
    const client = createClient(values);
    const policies: [name: string, fields: object][] = [];
    for (const policy of await selectPolicies(client, names)) {
      const { name, subjectMode, subjects } = policy;
      // A file cannot spell `auto`, which a new policy without `per` gets by default.
      const mode = subjectMode === "auto" ? undefined : (subjectMode ?? subjects ?? "text");
      const overrides = values.withOverrides ? await exportOverrides(client, name) : undefined;
      const budgets = values.withBudgets ? await exportBudgets(client, policy, terminal) : undefined;
      policies.push([name, { ...toFields(policy, "policy"), subjects: mode, overrides, budgets }]);
    }
    const plans = values.withPlans ? await exportPlans(client, names) : undefined;
    terminal.out(printExact({ policies: Object.fromEntries(policies), plans }, 2));
    return EXIT.done;
  });
}

async function selectPolicies(client: RaftallyClient, names: readonly string[]): Promise<readonly Policy[]> {
  const all = await client.policies.list();
  const missing = names.find((name) => !all.some((policy) => policy.name === name));
  if (missing !== undefined) throw new Refused("POLICY_NOT_FOUND", `There is no policy ${missing}.`, []);
  return all.filter(({ name }) => names.length === 0 || names.includes(name));
}

/** An absent field that a PUT would keep is null, so that applying the file removes a value that was set since. */
function toFields(settings: Settings, scope: "policy" | "override"): object {
  const kept: readonly string[] = KEPT_FIELDS;
  return Object.fromEntries(
    fieldNames(scope).map((name) => [name, settings[name] ?? (kept.includes(name) ? null : undefined)]),
  );
}

async function exportOverrides({ policies }: RaftallyClient, policy: string): Promise<object> {
  const overrides = [...(await readOverrides(policies, policy))];
  return Object.fromEntries(overrides.map(([subject, own]) => [subject, toFields(own, "override")]));
}

async function exportBudgets(
  client: RaftallyClient,
  policy: Policy,
  terminal: Terminal,
): Promise<object | undefined> {
  if (findBudgetConflict(policy, TOTAL_BUDGET) !== undefined) return undefined;
  const stored = await readPolicyBudgets(client, policy.name);
  const conflicts = listBudgets(stored).flatMap(({ budget }) => findBudgetConflict(policy, budget) ?? []);
  for (const conflict of new Set(conflicts))
    terminal.error(
      `Warning: some budgets of ${policy.name} cannot be restored from this file, because ${conflict}.`,
    );
  return Object.fromEntries([...stored].map(([subject, own]) => [subject, Object.fromEntries(own)]));
}

/** A plan is exported with all its limits, because applying it replaces them all. */
async function exportPlans(client: RaftallyClient, policies: readonly string[]): Promise<object> {
  const plans = (await client.plans.list()).filter(
    ({ limits }) => policies.length === 0 || policies.some((name) => Object.hasOwn(limits, name)),
  );
  return Object.fromEntries(plans.map(({ name, limits }) => [name, { limits }]));
}
