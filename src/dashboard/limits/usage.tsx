/** Shows a subject's remaining amount and usage in one limit. */

import type { VNode } from "preact";
import { formatTimeSpan } from "../../base/index.ts";
import { usePermissions } from "../app/permissions.ts";
import { counterAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { formatInteger, formatTimestamp } from "../format.ts";
import { measureWords } from "./measures.ts";
import { isBlockedByOverride, type LimitUsage, sumOverage } from "./read-usage.ts";

interface Part {
  readonly name: "allowance" | "credit" | "overage";
  readonly used: bigint;
  readonly size: bigint;
}

type BarUsage = Pick<
  LimitUsage,
  "limit" | "used" | "held" | "remaining" | "grants" | "granted" | "overage" | "maxOverage"
>;

const positive = (amount: bigint): bigint => (amount > 0n ? amount : 0n);

/** After a refund, `used` can be negative. Without `granted` and `overage`, the allowance has all usage. */
function splitUsage(usage: BarUsage): Part[] {
  const { used, limit, grants = [], granted = 0n, overage = 0n, maxOverage = overage } = usage;
  const credit = grants.reduce((sum, { remaining }) => sum + remaining, granted);
  const parts: Part[] = [
    { name: "allowance", used: used - granted - overage, size: limit },
    { name: "credit", used: granted, size: credit },
    { name: "overage", used: overage, size: maxOverage },
  ];
  const present = parts.filter((part) => part.size > 0n || part.used !== 0n);
  return present.length > 0 ? present : parts.slice(0, 1);
}

/**
 * Keeps a large `maxOverage` from dwarfing the allowance and the credit, which get at least a third of the bar. The scale of the
 * overage grows with its usage, so that it is full only at `maxOverage`.
 */
function scalePart(
  { name, used, size }: Part,
  prepaid: number,
  held: bigint,
): { scale: number; share: number } {
  if (name !== "overage" || prepaid === 0) return { scale: Number(size), share: Number(size) };
  const scale = Math.min(Number(size), Math.max(prepaid, 2 * Number(used + held)));
  return { scale, share: Math.min(scale, 2 * prepaid) };
}

/** Overage comes first, because it is billed. The amount left would not show that users or a peak are counted. */
export function summarizeUsage(usage: LimitUsage): readonly [string, ...string[]] {
  const { measure, used, remaining } = usage;
  const due = sumOverage(usage);
  const left = `${formatInteger(remaining)} left`;
  const state: [string, ...string[]] = measure ? [measureWords(measure).format(used), left] : [left];
  return due > 0n ? [`${formatInteger(due)} overage`, ...state] : state;
}

export function UsageBar(usage: BarUsage): VNode {
  const parts = splitUsage(usage);
  const prepaid = parts.reduce((sum, { name, size }) => (name === "overage" ? sum : sum + Number(size)), 0);
  let held = positive(usage.held ?? 0n);
  return (
    <div class="limits-parts" data-full={usage.remaining === 0n}>
      {parts.map(({ name, used, size }) => {
        const room = positive(size - positive(used));
        const reserved = held < room ? held : room;
        held -= reserved;
        const { scale, share } = scalePart({ name, used, size }, prepaid, reserved);
        const width = (amount: bigint) => ({
          width: `${scale > 0 ? Math.min(100, (100 * Number(amount)) / scale) : 100}%`,
        });
        return (
          <div
            key={name}
            data-part={name}
            data-cut={scale < Number(size)}
            style={{ flexGrow: Math.max(1, share) }}
          >
            <span style={width(positive(used))} />
            {reserved > 0n && <span class="limits-held" style={width(reserved)} />}
          </div>
        );
      })}
    </div>
  );
}

/** `hidesSources` omits the tags for a plan and an override. */
export function Usage({ hidesSources, ...usage }: LimitUsage & { readonly hidesSources?: true }): VNode {
  const { used, held = 0n, earlierOverage, resetAfterMs, enforce, override, fromPlan, key } = usage;
  const [headline, ...details] = summarizeUsage(usage);
  const readsCounter = usePermissions()?.may("read", key ?? "") === true;
  const parts = splitUsage(usage);
  const renews = usage.windowMs !== undefined && usage.limit + (usage.maxOverage ?? 0n) > 0n;
  const describe = ({ name, size, ...part }: Part): string => {
    if (name === "overage" && !usage.maxOverage) return `${formatInteger(size)} overage`;
    if (size === 0n) return `${formatInteger(part.used)} used`;
    const label = name !== "allowance" || parts.length > 1 ? ` ${name}` : "";
    return `${formatInteger(part.used)} of ${formatInteger(size)}${label} used`;
  };
  return (
    <>
      <p class="limits-left" style={{ "--characters": String(headline.length) }}>
        {headline}
      </p>
      <UsageBar {...usage} />
      <p class="one-facts">
        {earlierOverage && (
          <span>{formatInteger(earlierOverage)} overage from before a reset, still due</span>
        )}
        {parts.map((part) => (
          <span key={part.name} class="limits-used" data-part={parts.length > 1 ? part.name : undefined}>
            {describe(part)}
          </span>
        ))}
        {details.map((detail) => (
          <span key={detail}>{detail}</span>
        ))}
        {usage.budget && usage.quotaRemaining !== undefined && (
          <span class="tag" data-tone="warn">
            limited by a budget of {formatInteger(usage.budget.max)}
          </span>
        )}
        {held !== 0n && <span>{formatInteger(held)} held</span>}
        {used + held > 0n && renews && !!resetAfterMs && (
          <span>
            {parts.some(({ name }) => name === "credit") && (usage.limit > 0n ? "allowance " : "overage ")}
            resets in {formatTimeSpan(resetAfterMs)}
          </span>
        )}
        {key !== undefined && readsCounter && <Link href={counterAddress(key)}>Counter</Link>}
        {fromPlan !== undefined && !hidesSources && <span class="tag">plan</span>}
        {override !== undefined && !hidesSources && (
          <span class="tag" data-tone="busy">
            override
          </span>
        )}
        {isBlockedByOverride(usage) && (
          <span class="tag" data-tone="bad">
            {usage.measure && `${measureWords(usage.measure).call}s `}blocked by a limit of 0
          </span>
        )}
        {usage.blockedUntil !== undefined && (
          <span class="tag" data-tone="bad">
            blocked until {formatTimestamp(usage.blockedUntil)}
          </span>
        )}
        {!enforce && (
          <span class="tag" data-tone="warn">
            not enforced
          </span>
        )}
      </p>
    </>
  );
}
