import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Subject, SubjectLimit } from "../../client/index.ts";
import { usePermissions } from "../app/permissions.ts";
import { ReadStatus } from "../app/read-status.tsx";
import { limitsAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import type { Read } from "../counters/use-read.ts";
import { formatInteger, formatSubject, formatTimestamp } from "../format.ts";
import { keyPrefix } from "../limits/subject.tsx";
import { Usage } from "../limits/usage.tsx";
import { SLOW_POLL_MS, useLimits } from "../limits/use-limits.ts";
import { GrantDialog } from "./grant-dialogs.tsx";
import { PlanDialog } from "./plan-dialog.tsx";
import { hasCurrentData, isFound } from "./stored.ts";

interface OverviewProps extends Read<Subject> {
  readonly name: string;
  /** The confirmation of the page's latest change. */
  readonly outcome: string | undefined;
  readonly onDone: (outcome: string) => void;
  readonly onSettled: () => void;
}

export function Overview({ name, data, error, outcome, onDone, onSettled }: OverviewProps): VNode {
  const permissions = usePermissions();
  const [dialog, setDialog] = useState<"plan" | "grant">();
  const { plan, next, anchor, zone, limits } = data ?? {};
  const changeable = limits?.filter((limit) => permissions?.may("customers", keyPrefix(limit))) ?? [];
  const quotas = changeable.filter(({ per }) => per);
  const seesAll = permissions?.may("read", "") || permissions?.may("customers", "");
  const noPlan = seesAll ? "No plan" : "No plan that you may see";
  const callbacks = { onDone, onSettled, onClose: () => setDialog(undefined) };
  const button = (kind: typeof dialog, label: string): VNode => (
    <button class="button" type="button" aria-haspopup="dialog" onClick={() => setDialog(kind)}>
      {label}
    </button>
  );
  return (
    <section class="card one-summary" id="subject-overview" aria-labelledby="subject-name">
      <div class="one-title">
        <h2 id="subject-name" class="mono">
          {formatSubject(name)}
        </h2>
        <ReadStatus data={data} error={error} />
        <p class="one-facts">
          {limits?.length === 0
            ? "There is no policy that you may see for this subject."
            : data && <strong>{plan ? `Plan ${plan}` : noPlan}</strong>}
          {next && <span>{`${next.plan ?? "no plan"} from ${formatTimestamp(next.from)}`}</span>}
          {anchor && <span>periods from {anchor}</span>}
          {zone && <span>{zone}</span>}
        </p>
        {data && limits?.length !== 0 && !hasCurrentData(data) && <NothingStored name={name} />}
      </div>
      <div class="one-actions">
        <div>
          {changeable.length > 0 && button("plan", "Change plan…")}
          {quotas.length > 0 && button("grant", "Grant credit…")}
        </div>
        <p class="small" role="status">
          {outcome}
        </p>
      </div>
      <div class="subject-limits">
        {limits?.map((limit) => (
          <Limit key={limit.policy} {...limit} />
        ))}
      </div>
      {data && dialog === "plan" && <PlanDialog of={data} {...callbacks} />}
      {data && dialog === "grant" && <GrantDialog of={data} quotas={quotas} {...callbacks} />}
    </section>
  );
}

function NothingStored({ name }: { readonly name: string }): VNode | null {
  const [{ data }] = useLimits(name, (client, options) => isFound(client, name, options), SLOW_POLL_MS);
  if (data !== false) return null;
  return (
    <p class="change-caution">
      Nothing that you may see is stored for this subject. It is new or erased, or its name is mistyped.
    </p>
  );
}

/** A bucket's `limit` is its burst, and its `window` is the time in which the burst refills. */
function describeSpan({ per, window, rate, limit }: SubjectLimit): string {
  if (rate === undefined) return (per ?? window) ? `per ${per ?? window}` : "at once";
  const burst = rate.max === limit ? "" : ` with a burst of ${formatInteger(limit)}`;
  return `${formatInteger(rate.max)} per ${rate.window}${burst}`;
}

/** `source` replaces the tags for a plan and an override, which need not have set the limit. */
function Limit(usage: SubjectLimit): VNode {
  const { policy, source, per } = usage;
  const isPrepaid = per && usage.enforce && usage.limit === 0n && !usage.maxOverage && source !== "override";
  return (
    <div class="limits-subject">
      <h3>
        <Link href={limitsAddress(policy, usage.subject)}>{policy}</Link>{" "}
        <span class="faint small">
          {isPrepaid ? "credit only" : describeSpan(usage)}, set by the {source}
        </span>
      </h3>
      <Usage {...usage} hidesSources />
    </div>
  );
}
