/** Recognizes the periods of policies, which the cluster refuses to set or delete. */

import { type RaftallyClient, Refused } from "../../../client/index.ts";
import { isPeriodName, type PeriodUnit } from "../../../state-machine/index.ts";
import { ImportError, quote } from "../report/findings.ts";

export class PolicyPeriods {
  /** By the name of the policy. */
  readonly #units: ReadonlyMap<string, PeriodUnit | undefined>;

  private constructor(units: ReadonlyMap<string, PeriodUnit | undefined>) {
    this.#units = units;
  }

  /** A token that may not list the policies finds no periods, and gets the cluster's refusal instead. */
  static async read(client: RaftallyClient): Promise<PolicyPeriods> {
    try {
      return new PolicyPeriods(new Map((await client.policies.list()).map(({ name, per }) => [name, per])));
    } catch (error) {
      if (error instanceof Refused && error.code === "NOT_ALLOWED") return new PolicyPeriods(new Map());
      throw error;
    }
  }

  get isEmpty(): boolean {
    return this.#units.values().every((unit) => unit === undefined);
  }

  has(key: string): boolean {
    const [policy = "", , name = "", rest] = key.split(":", 4);
    const unit = this.#units.get(policy);
    return unit !== undefined && rest === undefined && isPeriodName(unit, name);
  }
}

/** @param otherwise - how to import the other counters. */
export function overwrittenPeriod(key: string, otherwise: string): ImportError {
  const policy = key.slice(0, key.indexOf(":"));
  return new ImportError(
    `The import would overwrite ${quote(key)}, which is a period of the policy ${policy}.`,
    `import counters before you create their policy with --adopt, or ${otherwise}`,
  );
}
