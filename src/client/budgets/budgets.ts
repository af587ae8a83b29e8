/** `client.budgets`: the caps on a subject's usage in each period, for one label or in total. */

import { PAGE_MAX } from "../../base/index.ts";
import type { Api } from "../connection/api.ts";
import { BUDGET_SETTINGS, OPTIONS } from "../encoding/arguments.ts";
import { decodeDeleted } from "../encoding/decode.ts";
import * as endpoints from "../encoding/endpoints.ts";
import type { PolicyChange, PolicyChangeOptions } from "../limiter/policy-types.ts";
import type { CallOptions } from "../types.ts";
import type {
  Budget,
  BudgetChange,
  BudgetPage,
  BudgetSettings,
  BudgetsOptions,
  PolicyBudget,
  PolicyBudgetsOptions,
} from "./types.ts";

/**
 * A budget only refuses checks and stores notices, and never changes a bill. Its name is `total` or a label, such as
 * `project=web`. Changes need the `customers` permission for the prefix `POLICY:SUBJECT:`, and listing needs `read` or `customers`.
 */
export class Budgets {
  readonly #api: Api;

  constructor(api: Api) {
    this.#api = api;
  }

  /**
   * Creates or changes a budget. The period's earlier usage counts in it.
   * @throws {Refused} POLICY_CONFLICT if the policy does not list the label's name, has no `per`, or has a `measure`.
   */
  async put(
    policy: string,
    subject: string,
    name: string,
    settings: BudgetSettings,
    options: PolicyChangeOptions = {},
  ): Promise<BudgetChange> {
    BUDGET_SETTINGS.check(settings);
    OPTIONS.changePolicy.check(options);
    return this.#api.call(endpoints.putBudget, options, {
      names: [policy, subject, name],
      body: settings,
      encoded: { notifyAt: settings.notifyAt },
    });
  }

  /** Succeeds with `changed: false` if the budget does not exist. */
  async delete(
    policy: string,
    subject: string,
    name: string,
    options: PolicyChangeOptions = {},
  ): Promise<PolicyChange> {
    OPTIONS.changePolicy.check(options);
    const given = { names: [policy, subject, name], decode: decodeDeleted };
    return this.#api.call(endpoints.deleteBudget, options, given);
  }

  /** Lists all of a subject's budgets by name, with their usage in the running period. */
  async list(policy: string, subject: string, options: CallOptions = {}): Promise<readonly Budget[]> {
    OPTIONS.call.check(options);
    const given = { names: [policy, subject], query: { limit: PAGE_MAX } };
    return (await this.#api.all(endpoints.listBudgets, options, given)).budgets;
  }

  /** Reads one page of {@link list}. */
  async page(policy: string, subject: string, options: BudgetsOptions = {}): Promise<BudgetPage> {
    OPTIONS.budgets.check(options);
    return this.#api.page(endpoints.listBudgets, options, {
      names: [policy, subject],
      cursor: options.cursor,
    });
  }

  /** Reads one page of the budgets of all subjects, without their usage. It needs the permission for the prefix `POLICY:`. */
  async ofPolicy(policy: string, options: PolicyBudgetsOptions = {}): Promise<BudgetPage<PolicyBudget>> {
    OPTIONS.policyBudgets.check(options);
    return this.#api.page(endpoints.listPolicyBudgets, options, { names: [policy], cursor: options.cursor });
  }
}
