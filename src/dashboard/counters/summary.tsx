import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { formatTimeSpan, visible } from "../../base/index.ts";
import type { Counter } from "../../client/index.ts";
import type { Permissions } from "../app/permissions.ts";
import { counterAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { formatInteger } from "../format.ts";
import { type Change, formatTimestamp } from "./change.ts";
import { ChangeDialog } from "./change-dialog.tsx";
import { type Selection, selectionParameters, splitKey } from "./periods.ts";
import type { Read } from "./use-read.ts";

interface SummaryProps {
  readonly counterKey: string;
  /** A counter that does not exist has the revision 0. */
  readonly counter: Read<Counter>;
  readonly isLive: boolean;
  /** Whether the key is the base of periods. */
  readonly hasPeriods: boolean;
  readonly selection: Selection | undefined;
  readonly permissions: Permissions;
  readonly onChanged: () => void;
}

export function Summary(props: SummaryProps): VNode {
  const { counterKey, counter, isLive, hasPeriods, selection, permissions } = props;
  const { base, period } = splitKey(counterKey);
  const { data, error } = counter;
  const isCurrent = isLive && error === undefined;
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
        {!permissions.may("read", counterKey) ? (
          <p class="faint">You do not have the permission to read this counter.</p>
        ) : data === undefined ? (
          error === undefined && <p class="faint">Loading…</p>
        ) : (
          <>
            {data.revision > 0 && <Value value={data.value} />}
            <p class="one-facts">
              <span class="tag" data-tone={isCurrent ? "good" : "warn"}>
                {isCurrent ? "live" : "connecting"}
              </span>
              <Facts counter={data} hasPeriods={hasPeriods} />
            </p>
          </>
        )}
        {error !== undefined && (
          <p class="one-error" role="alert">
            {error}
          </p>
        )}
      </div>
      {data !== undefined && <Actions {...props} exists={data.revision > 0} />}
    </section>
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

function Facts({ counter, hasPeriods }: { readonly counter: Counter; readonly hasPeriods: boolean }): VNode {
  const { revision, expiresAt } = counter;
  if (revision === 0)
    return (
      <span>
        {hasPeriods
          ? "No counter has exactly this key. Each of its periods has its own counter."
          : "This counter does not exist. The first increment creates it."}
      </span>
    );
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
  const describe = (): string => `in ${formatTimeSpan(Math.max(0, Date.parse(until) - Date.now()))}`;
  const [text, setText] = useState(describe);
  useLayoutEffect(() => {
    setText(describe());
    const timer = setInterval(() => document.hidden || setText(describe()), 1_000);
    return () => clearInterval(timer);
  }, [until]);
  return <>{text}</>;
}

function Actions({
  counterKey,
  permissions,
  exists,
  hasPeriods,
  onChanged,
}: SummaryProps & { readonly exists: boolean }): VNode | null {
  const [open, setOpen] = useState<Change["kind"]>();
  const [outcome, setOutcome] = useState<string>();
  if (!permissions.may("increment", counterKey)) return null;
  const mayWrite = permissions.may("write", counterKey);
  const guard = mayWrite ? "revision" : permissions.may("count", counterKey) ? "value" : "none";
  // Inapplicable buttons stay in place, so that the focus can return to them after a deletion.
  const button = (kind: Change["kind"], label: string, isEnabled = true): VNode => (
    <button
      class={kind === "delete" ? "button danger" : "button"}
      type="button"
      aria-haspopup="dialog"
      aria-disabled={!isEnabled}
      onClick={() => isEnabled && setOpen(kind)}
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
        {button("add", "Add…")}
        {mayWrite && button("set", "Set…")}
        {mayWrite && button("expire", "Expire…", exists)}
        {mayWrite && button("delete", "Delete…", exists)}
      </div>
      <p class="small" role="status">
        {outcome}
      </p>
      {open !== undefined && (
        <ChangeDialog
          key={open}
          counterKey={counterKey}
          kind={open}
          guard={guard}
          hasPeriods={hasPeriods}
          onClose={onClose}
        />
      )}
    </div>
  );
}
