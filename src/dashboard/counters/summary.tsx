import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { formatTimeSpan, visible } from "../../base/index.ts";
import type { Counter } from "../../client/index.ts";
import { useClock } from "../app/past.tsx";
import type { Permissions } from "../app/permissions.ts";
import { counterAddress, limitsAddress, subjectAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { formatInteger, formatTimestamp } from "../format.ts";
import { Usage } from "../limits/usage.tsx";
import type { Edit } from "./change.ts";
import { ChangeDialog } from "./change-dialog.tsx";
import { findOwner, type Quota } from "./current-period.ts";
import { type Selection, selectionParameters, splitKey } from "./periods.ts";
import { useEnded } from "./use-ended.ts";
import type { Read } from "./use-read.ts";

interface SummaryProps {
  readonly counterKey: string;
  /** The counter of the key, or of its current period. A counter that does not exist has the revision 0. */
  readonly counter: Read<Counter>;
  readonly isLive: boolean;
  readonly isReadable: boolean;
  /** Switches between the current period and the key's own counter. Undefined unless the page can show both. */
  readonly onSwitch: (() => void) | undefined;
  readonly selection: Selection | undefined;
  readonly quota: Quota | undefined;
  readonly permissions: Permissions;
  readonly onChanged: () => void;
}

const CAUTIONS = {
  plain: "This changes only the counter with exactly this key, not its periods.",
  ended: "This period is no longer the current one. To change the current period, cancel and start again.",
  past: "This period has ended. A change alters the usage on its invoice, and not what the subject has left now.",
};

export function Summary(props: SummaryProps): VNode {
  const { counterKey, counter, isLive, isReadable, selection, quota } = props;
  const { base, period } = splitKey(counterKey);
  const { data, error } = counter;
  const isCurrent = isLive && error === undefined;
  const ended = useEnded(counterKey, quota);
  return (
    <section class="card one-summary" id="one-summary" aria-labelledby="one-key">
      <div class="one-title">
        <nav class="small" aria-label="Breadcrumb">
          <Link href="/counters">All counters</Link>
          {period !== undefined && (
            <>
              {" / "}
              <Link href={counterAddress(base, selection && selectionParameters(selection))}>
                {visible(base)}
              </Link>
            </>
          )}
        </nav>
        <h2 id="one-key" class="mono">
          {visible(counterKey) || "(empty key)"}
        </h2>
        {!isReadable ? (
          <p class="faint">You do not have the permission to read this counter.</p>
        ) : data === undefined ? (
          error === undefined && <p class="faint">Loading…</p>
        ) : (
          <>
            <Scope {...props} shownKey={data.key} />
            {(data.revision > 0 || data.key !== counterKey) && <Value value={data.value} />}
            <p class="one-facts">
              <span class="tag" data-tone={isCurrent && !ended ? "good" : "warn"}>
                {isCurrent ? (ended ?? "live") : "connecting"}
              </span>
              {data.held !== undefined && <span>including {formatInteger(data.held)} held</span>}
              <Facts {...data} />
            </p>
          </>
        )}
        {error !== undefined && (
          <p class="one-error" role="alert">
            {error}
          </p>
        )}
      </div>
      <Actions {...props} ended={ended} />
      {quota !== undefined && quota.key === data?.key && <Limit {...quota} />}
    </section>
  );
}

/** Says which counter the page shows, if its key is the base of periods. */
function Scope(props: SummaryProps & { readonly shownKey: string }): VNode | null {
  const { counterKey, shownKey, selection, quota, onSwitch } = props;
  const { period } = splitKey(shownKey);
  const isPeriod = shownKey !== counterKey;
  const zone = quota === undefined ? (selection?.zone ?? "UTC") : quota.zone;
  if (!isPeriod && onSwitch === undefined) return null;
  return (
    <p class="one-facts">
      {isPeriod && (
        <span>
          Current {period?.per}
          {zone && ` in ${zone}`}:{" "}
          <Link
            class="mono one-current"
            href={counterAddress(shownKey, selection && selectionParameters(selection))}
          >
            {period?.name}
          </Link>
        </span>
      )}
      {onSwitch !== undefined && (
        <button class="button small" type="button" onClick={onSwitch}>
          {isPeriod ? "Show the plain counter" : "Show the current period"}
        </button>
      )}
    </p>
  );
}

function Limit({ policy, subject, usage: { key: _, ...usage } }: Quota): VNode {
  return (
    <div class="limits-subject one-limit">
      <h3>
        <Link href={limitsAddress(policy, subject)}>Limit in {policy}</Link>
      </h3>
      <Usage {...usage} />
    </div>
  );
}

function Value({ value }: { readonly value: bigint }): VNode {
  const text = formatInteger(value);
  return (
    <p class="one-value" style={{ "--characters": String(text.length) }}>
      {text}
    </p>
  );
}

function Facts({ revision, expiresAt }: Counter): VNode {
  if (revision === 0) return <span>This counter does not exist. The first increment creates it.</span>;
  return (
    <>
      <span>revision {formatInteger(revision)}</span>
      {expiresAt === undefined ? (
        <span>never expires</span>
      ) : (
        <span>
          expires {formatTimestamp(expiresAt)} (<TimeLeft until={expiresAt} />)
        </span>
      )}
    </>
  );
}

function TimeLeft({ until }: { readonly until: string }): VNode {
  const now = useClock();
  const describe = (): string => `in ${formatTimeSpan(Math.max(0, Date.parse(until) - now()))}`;
  const [text, setText] = useState(describe);
  useLayoutEffect(() => {
    setText(describe());
    const timer = setInterval(() => document.hidden || setText(describe()), 1_000);
    return () => clearInterval(timer);
  }, [until, now]);
  return <>{text}</>;
}

function OwnerNote({ owner, isClosed }: { readonly owner: Quota; readonly isClosed: boolean }): VNode {
  const { policy, subject, usage } = owner;
  const counts = { distinct: " that counts users", peak: " that counts a peak", sum: "" }[
    usage.measure ?? "sum"
  ];
  return (
    <p class="faint small">
      {isClosed ? "A closed period is final." : `This period belongs to a policy${counts}.`}{" "}
      <Link href={subjectAddress(subject)}>Grant credit</Link>, or{" "}
      <Link href={limitsAddress(policy, subject)}>
        {usage.measure ? "override the limit" : "reset the running period"}
      </Link>
      .
    </p>
  );
}

function Actions({
  counterKey,
  counter: { data },
  permissions,
  onSwitch,
  onChanged,
  quota,
  ended,
}: SummaryProps & { readonly ended: ReturnType<typeof useEnded> }): VNode | null {
  // An open dialog keeps its counter when the next period begins, so that it changes only what it has previewed.
  const [open, setOpen] = useState<{ readonly kind: Edit["kind"]; readonly key: string }>();
  const [outcome, setOutcome] = useState<string>();
  const key = open?.key ?? data?.key;
  if (key === undefined || !permissions.may("increment", key)) return null;
  const exists = data !== undefined && data.revision > 0;
  const mayWrite = permissions.may("write", key);
  // The cluster refuses to set, expire or delete a policy's period, and to add to one that is closed or has a measure.
  const owner = findOwner(key, quota);
  const guard = mayWrite ? "revision" : permissions.may("count", key) ? "value" : "none";
  const hasEnded = key !== counterKey && data !== undefined && data.key !== key;
  const isPlain = key === counterKey && onSwitch !== undefined;
  // Inapplicable buttons stay in place, so that the focus can return to them after a deletion.
  const button = (kind: Edit["kind"], label: string, isEnabled = true): VNode => (
    <button
      class={kind === "delete" ? "button danger" : "button"}
      type="button"
      aria-haspopup="dialog"
      aria-disabled={!isEnabled}
      onClick={() => isEnabled && setOpen({ kind, key })}
    >
      {label}
    </button>
  );
  const onClose = (text: string | undefined): void => {
    setOpen(undefined);
    setOutcome(text);
    onChanged();
  };
  return (
    <div class="one-actions">
      <div>
        {ended !== "closed" && !owner?.usage.measure && button("add", "Add…")}
        {mayWrite && !owner && button("set", "Set…")}
        {mayWrite && !owner && button("expire", "Expire…", exists)}
        {mayWrite && !owner && button("delete", "Delete…", exists)}
      </div>
      {owner && <OwnerNote owner={owner} isClosed={ended === "closed"} />}
      <p class="small" role="status">
        {outcome}
      </p>
      {open !== undefined && (
        <ChangeDialog
          key={open.kind}
          counterKey={key}
          kind={open.kind}
          subject={quota?.subject}
          isUsage={owner !== undefined}
          guard={guard}
          caution={hasEnded ? CAUTIONS.ended : isPlain ? CAUTIONS.plain : ended && CAUTIONS.past}
          onClose={onClose}
        />
      )}
    </div>
  );
}
