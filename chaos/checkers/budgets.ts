/**
 * Checks one customer's calls against its budgets and its invoice. All usage passes a check, no hold expires, and no settlement
 * exceeds its reservation, so used and held together may never exceed a budget.
 */

export type Labels = Readonly<Record<string, string | null>>;

/**
 * A step changes the amount that its caller knows to be counted. An allowed check adds its cost when the response arrives, and a
 * settlement takes back the unused part before it is sent. At each step, the cluster therefore counts at least the sum so far.
 */
export interface Step {
  readonly call: string;
  readonly labels: Labels;
  readonly change: number;
}

export interface Account {
  /** The `max` of each budget, by `total` or `NAME=VALUE`. */
  readonly budgets: Readonly<Record<string, number>>;
  /** In real-time order. */
  readonly steps: readonly Step[];
}

/** What a node reports after the last call is settled. */
export interface Report {
  readonly used: number;
  readonly held: number;
  /** The invoice's parts, by the name that divides it. */
  readonly parts: Readonly<
    Record<string, readonly { readonly label: string | null; readonly used: number }[]>
  >;
  /** Used and held together, by budget. */
  readonly spent: Readonly<Record<string, number>>;
}

function isCovered(budget: string, labels: Labels): boolean {
  return (
    budget === "total" ||
    Object.entries(labels).some(([name, value]) => value !== null && `${name}=${value}` === budget)
  );
}

function sumSteps(steps: readonly Step[], isWanted: (labels: Labels) => boolean): number {
  return steps.reduce((sum, { labels, change }) => sum + (isWanted(labels) ? change : 0), 0);
}

/** Returns a sentence for each budget that an allowed check has exceeded. */
export function findExceededBudgets({ budgets, steps }: Account): string[] {
  return Object.entries(budgets).flatMap(([budget, max]) => {
    let counted = 0;
    for (const { call, labels, change } of steps) {
      if (isCovered(budget, labels)) counted += change;
      if (counted > max)
        return `${call} was allowed, and took the budget ${budget} to at least ${counted} of ${max}`;
    }
    return [];
  });
}

/** Returns a sentence for each amount of the report that the calls do not explain. */
export function findWrongAmounts({ budgets, steps }: Account, report: Report): string[] {
  const problems: string[] = [];
  const compare = (what: string, found: number | undefined, expected: number): void => {
    if (found !== expected) problems.push(`${what} is ${found} instead of ${expected}`);
  };
  compare(
    "the invoice",
    report.used,
    sumSteps(steps, () => true),
  );
  compare("the held amount", report.held, 0);
  for (const [name, parts] of Object.entries(report.parts)) {
    compare(
      `the sum of the parts by ${name}`,
      parts.reduce((sum, { used }) => sum + used, 0),
      report.used,
    );
    const values = new Set([
      ...steps.map(({ labels }) => labels[name] ?? null),
      ...parts.map(({ label }) => label),
    ]);
    for (const value of values) {
      const found = parts.find(({ label }) => label === value)?.used ?? 0;
      compare(
        `the part ${name}=${value}`,
        found,
        sumSteps(steps, (labels) => (labels[name] ?? null) === value),
      );
    }
  }
  for (const budget of Object.keys(budgets))
    compare(
      `the usage of the budget ${budget}`,
      report.spent[budget],
      sumSteps(steps, (labels) => isCovered(budget, labels)),
    );
  return problems;
}
