/** `raftally limit`: checks a policy or a rule. */

import {
  countOf,
  findLimitKind,
  findRefusalCause,
  formatExactDuration,
  formatRefusal,
} from "../../base/index.ts";
import { type Json, type Limit, type LimitResult, printExact } from "../../client/index.ts";
import { EVENT_OPTION, noteEvent } from "../counters/changes.ts";
import { PERIOD_OPTIONS } from "../counters/period-options.ts";
import {
  CLIENT_OPTIONS,
  command,
  createClient,
  EXIT,
  explainingErrors,
  int64,
  labelValues,
  omitUndefined,
  optional,
  type ParsedBy,
  printable,
  SHARED,
  type Terminal,
  text,
  toggle,
  UsageError,
  WRITE_EXITS,
} from "../shared/index.ts";
import { formatBudget } from "./policy-changes.ts";
import { fieldOptions, givenFields } from "./rule-options.ts";

const OPTIONS = {
  cost: optional("cost", {
    placeholder: "N",
    help: "How much the call uses (1 by default), or the reading for the measure peak. A negative cost is a refund.",
    read: int64,
  }),
  estimate: optional("estimate", {
    placeholder: "N",
    help: "Instead of --cost, with --event and --hold: occupy N of a policy's limit until a usage event settles or cancels it, or the hold expires.",
    read: int64,
  }),
  event: EVENT_OPTION,
  hold: optional("hold", {
    placeholder: "WHEN",
    help: "With --event: reserve the cost or the estimate until WHEN, a duration such as 5m or a timestamp. A concurrency limit also takes forever.",
    read: text,
  }),
  labels: optional("labels", {
    placeholder: "NAME=VALUE[,…]",
    help: "Count the call under these labels, and check their budgets. Give each name that the policy lists, as NAME= if the call has no value for it.",
    read: labelValues,
    isList: true,
  }),
  release: toggle("release", "With --event: count nothing, and free the event's slot."),
  dryRun: toggle("dry-run", "Print the usual result, but count nothing."),
  ...fieldOptions("rule"),
  at: {
    ...PERIOD_OPTIONS.at,
    help: "Count in the period that contains TIMESTAMP, instead of the current one.",
  },
  idempotencyKey: SHARED.idempotencyKey,
  ...CLIENT_OPTIONS,
};

export const limitCommand = command({
  name: "limit",
  summary: "check a rate limit or a quota, and count the call",
  about: [
    "Counts one call if it fits the limit, and prints how much is left. Exits with 4 if the call does not fit.",
    "With a SUBJECT, NAME is a policy (see raftally policy). Without one, NAME is a key, and --max with " +
      "--window or --per is the rule.",
    "If the policy has the measure distinct, --event is the ID to count. A known ID is always allowed. " +
      "If it has the measure peak, each reading needs its own --event.",
    "In a script, put -- before NAME, so that a SUBJECT such as --help is not read as an option.",
  ],
  positionals: ["NAME", "[SUBJECT]"],
  options: OPTIONS,
  examples: [
    { description: "count a call of acme against the policy api", line: "raftally limit -- api acme" },
    {
      description: "ask whether 500 tokens would fit",
      line: "raftally limit tokens acme --cost 500 --dry-run",
    },
    {
      description: "spend from the budgets of a project and a key",
      line: "raftally limit spend acme --cost 10 --labels project=web,key=k1",
    },
    {
      description: "allow 5 alerts in any hour, without a policy",
      line: "raftally limit alerts:disk --max 5 --window 1h --algorithm sliding",
    },
  ],
  exits: [...WRITE_EXITS, "limited"],
  async run(parsed, terminal) {
    const limit = toLimit(parsed);
    const { dryRun, idempotencyKey, json } = parsed.values;
    const cost = parsed.values.estimate ?? parsed.values.cost ?? 1n;
    return explainingErrors(parsed, terminal, `check the limit "${parsed.positionals[0]}"`, async () => {
      const options = { dryRun, ...omitUndefined({ idempotencyKey }) };
      const { position, limits, ...result } = await createClient(parsed.values).limit(limit, options);
      terminal.out(json ? printExact(result as object as Json) : formatResult(result));
      if (!json && !result.allowed) terminal.error(explainResult(result, cost, parsed));
      if (!json && parsed.values.estimate !== undefined && holdsInRateLimit(result))
        terminal.error('(reserved: end the estimate with "settle" or "cancel" in POST /v1/usage)');
      else if (!json) noteRepeat(terminal, result, cost);
      if (dryRun && !json) terminal.error("(dry run: nothing was counted)");
      return result.allowed ? EXIT.done : EXIT.limited;
    });
  },
});

function toLimit({ positionals: [name = "", subject], values }: ParsedBy<typeof OPTIONS>): Limit {
  const { cost = 1n, estimate, at, event, hold, labels, release } = values;
  const rule = givenFields("rule", values);
  if (hold !== undefined && event === undefined)
    throw new UsageError("--hold needs --event with an ID for the hold", "limit");
  if (estimate !== undefined && (hold === undefined || subject === undefined || values.cost !== undefined))
    throw new UsageError("--estimate needs a SUBJECT, --event and --hold, and replaces --cost", "limit");
  const amount = estimate === undefined ? { cost } : { estimate };
  const call = { ...amount, ...omitUndefined({ at, event, hold, labels }), ...(release && { release }) };
  if (subject === undefined) {
    if (rule.max === undefined)
      throw new UsageError("specify a SUBJECT for a policy, or --max for a key", "limit");
    if (labels !== undefined) throw new UsageError("--labels needs a policy and a SUBJECT", "limit");
    return { key: name, max: rule.max, algorithm: "fixed", ...rule, ...call };
  }
  const [flag] = Object.keys(rule);
  if (flag === undefined) return { policy: name, subject, ...call };
  throw new UsageError(
    `--${flag} cannot be combined with a SUBJECT, because the policy has the rule`,
    "limit",
  );
}

function holdsInRateLimit({ state, key, windowMs }: Omit<LimitResult, "position">): boolean {
  return state === "held" && findLimitKind(key, windowMs) === "rate";
}

function noteRepeat(terminal: Terminal, result: Omit<LimitResult, "position">, cost: bigint): void {
  if (result.measure === "distinct" && result.duplicate === true && cost > 0n)
    terminal.error("(known: the ID has already counted in this period)");
  // A repeat has the cost of its original, whereas `by` is only the rise of a peak.
  else noteEvent(terminal, result.measure === "peak" ? { ...result, by: cost } : result);
}

function explainResult(
  result: Omit<LimitResult, "position">,
  cost: bigint,
  parsed: ParsedBy<typeof OPTIONS>,
): string {
  const { limit, used, held = 0n, budget } = result;
  const { window } = parsed.values;
  if (budget?.allowed === false) {
    const { name, max, remaining } = budget;
    return printable(formatRefusal({ cost, limit: max, remaining, cause: "budget", budget: name }));
  }
  const remaining = result.quotaRemaining ?? result.remaining;
  const kind = window === undefined ? findLimitKind(result.key, result.windowMs) : "rate";
  const room = limit - used - held;
  const hasBalance =
    kind === "allowance" && parsed.positionals.length > 1 && (limit === 0n || remaining > room);
  const available = remaining || room;
  const isBlocked = result.blockedUntil !== undefined;
  const cause = findRefusalCause({ kind, cost, limit, held, available, hasBalance, isBlocked });
  return formatRefusal({ cost, limit, remaining, cause, measure: result.measure });
}

function formatResult(result: Omit<LimitResult, "position">): string {
  const { allowed, exceeded, remaining, limit, resetAt, retryAfterMs, budget } = result;
  const exceedsLimit = remaining > 0n && remaining > limit - result.used - (result.held ?? 0n);
  const amount = exceedsLimit || limit === 0n ? `${remaining} left` : `${remaining} of ${limit} left`;
  const measured = {
    distinct: `${countOf(Number(result.used), "ID")}, `,
    peak: `peak ${result.used}, `,
    sum: "",
  };
  const inQuota = `${measured[result.measure ?? "sum"]}${amount}${exceedsLimit ? " with credit or overage" : ""}${result.held ? ` (${result.held} held)` : ""}`;
  const isLimitedByBudget = budget !== undefined && (!budget.allowed || result.quotaRemaining !== undefined);
  const left = isLimitedByBudget ? formatBudget(budget) : inQuota;
  if (exceeded)
    return `allowed, because the limit is not enforced: ${result.used}${limit > 0n ? ` of ${limit}` : ""} used`;
  if (result.released) return `released: ${left}`;
  if (allowed) return `allowed: ${left}${resetAt === undefined ? "" : `, resets at ${resetAt}`}`;
  const reason = result.blockedUntil === undefined ? left : `blocked until ${result.blockedUntil}`;
  if (retryAfterMs === Infinity) return `refused: ${reason}, and waiting does not help`;
  return `refused: ${reason}, retry in ${formatExactDuration(Math.ceil(retryAfterMs / 1_000) * 1_000)}`;
}
