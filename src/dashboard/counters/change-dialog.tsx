import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import type { Changed } from "../../client/index.ts";
import { formatInteger, formatTimestamp } from "../format.ts";
import { type Owner, useStaleGuard } from "../operations/stale-guard.tsx";
import { isStored } from "../subjects/stored.ts";
import { type Before, type Edit, type Guard, parseChange, previewChange } from "./change.ts";
import { type ChangeFlow, useChange } from "./use-change.ts";

const TEXTS = {
  add: { title: "Add to", confirm: "Add", label: "Amount", initial: "1" },
  set: { title: "Set", confirm: "Set", label: "New value", initial: "" },
  expire: { title: "Change the expiry of", confirm: "Change the expiry", label: "Expires", initial: "" },
  delete: { title: "Delete", confirm: "Delete", label: undefined, initial: "" },
} as const;

interface ChangeDialogProps {
  readonly counterKey: string;
  readonly kind: Edit["kind"];
  /** The subject whose name is part of the key, if the page knows one. */
  readonly subject: string | undefined;
  /** Whether the counter is a policy's period. */
  readonly isUsage: boolean;
  /** The strongest guard that the token allows. */
  readonly guard: Guard;
  /** Shown if the user may expect the change to affect another counter. */
  readonly caution: string | undefined;
  /** Receives a sentence about the outcome, unless the user has cancelled. */
  readonly onClose: (outcome: string | undefined) => void;
}

/** Only Add and Set create a counter. The cluster itself refuses a change of a counter that another change has altered. */
function findOwner({ counterKey, kind, subject }: ChangeDialogProps): Owner | undefined {
  if (kind !== "add" && kind !== "set") return undefined;
  return {
    kind: subject === undefined ? "counter" : "subject",
    showsData: false,
    isStored: async (client, options) =>
      (await client.get(counterKey, options)) !== undefined ||
      (subject !== undefined && (await isStored(client, subject, options))),
  };
}

export function ChangeDialog(props: ChangeDialogProps): VNode {
  const { counterKey, kind, isUsage, guard, caution, onClose } = props;
  const { title, label, initial } = TEXTS[kind];
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState<string>(initial);
  const [isForced, setForced] = useState(false);
  const [withoutHolds, setWithoutHolds] = useState<boolean>();
  const flow = useChange(counterKey, (result) => dialog.current?.close(describeOutcome(kind, result)));
  const stale = useStaleGuard({ owner: findOwner(props) });
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const { before, isBusy, unresolved } = flow;
  const parsed =
    before && parseChange(kind, text, { before, guard, nowMs: Date.now(), withoutHolds, isUsage });
  const change = typeof parsed === "object" ? parsed : undefined;
  const isSent = unresolved !== undefined || (isBusy === true && before !== undefined);
  const usedGuard = isForced ? "none" : guard;
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (isBusy) return;
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    if (unresolved !== undefined) flow.retry();
    else if (before === undefined) flow.load();
    else if (change !== undefined) flow.send(change, usedGuard, () => stale.check(fields));
  };
  const abandoned = isSent ? "Your change may or may not have been applied. Check the counter." : undefined;
  return (
    <dialog
      class="change"
      aria-labelledby="change-heading"
      ref={dialog}
      onClose={() => onClose(dialog.current?.returnValue || abandoned)}
    >
      <form onSubmit={onSubmit}>
        <h2 id="change-heading">
          {title} <span class="mono">{visible(counterKey)}</span>
        </h2>
        <div role="status">{caution !== undefined && <p class="change-caution">{caution}</p>}</div>
        {label !== undefined && (
          <Field
            label={label}
            text={text}
            problem={typeof parsed === "string" ? parsed : undefined}
            isLocked={isSent}
            onInput={setText}
          />
        )}
        {kind === "set" && !!before?.held && (
          <HoldsChoice
            held={before.held}
            withoutHolds={withoutHolds}
            isLocked={isSent}
            onChoose={setWithoutHolds}
          />
        )}
        {before === undefined && isBusy && <p class="faint">Reading the counter…</p>}
        {before !== undefined && <Preview change={change} before={before} guard={usedGuard} />}
        {label === undefined && typeof parsed === "string" && <p>{parsed}</p>}
        <div role="alert">{flow.message !== undefined && <p class="change-alert">{flow.message}</p>}</div>
        {stale.remedy}
        {flow.hasConflicted && <ForceChoice isForced={isForced} isLocked={isSent} onChoose={setForced} />}
        <Buttons
          kind={kind}
          flow={flow}
          isValid={change !== undefined}
          onCancel={() => dialog.current?.close()}
        />
      </form>
    </dialog>
  );
}

interface ForceChoiceProps {
  readonly isForced: boolean;
  readonly isLocked: boolean;
  readonly onChoose: (isForced: boolean) => void;
}

function ForceChoice({ isForced, isLocked, onChoose }: ForceChoiceProps): VNode {
  return (
    <label class="change-force">
      <input type="checkbox" checked={isForced} disabled={isLocked} onChange={() => onChoose(!isForced)} />
      Apply even if the counter changes again. A busy counter needs this.
    </label>
  );
}

interface FieldProps {
  readonly label: string;
  readonly text: string;
  readonly problem: string | undefined;
  readonly isLocked: boolean;
  readonly onInput: (text: string) => void;
}

function Field({ label, text, problem, isLocked, onInput }: FieldProps): VNode {
  const isInvalid = problem !== undefined && text !== "";
  return (
    <div class="change-field">
      <label for="change-input">{label}</label>
      <input
        class="field"
        id="change-input"
        autocomplete="off"
        spellcheck={false}
        value={text}
        readOnly={isLocked}
        aria-invalid={isInvalid}
        aria-describedby="change-problem"
        onFocus={({ currentTarget }) => currentTarget.select()}
        onInput={({ currentTarget }) => onInput(currentTarget.value)}
      />
      <p id="change-problem" class={isInvalid ? "small one-error" : "small faint"} aria-live="polite">
        {problem}
      </p>
    </div>
  );
}

/** Holds subtract from a counter of stock, and add to a counter of the items that are taken. */
const HOLD_EXAMPLES = {
  stock: {
    excludes:
      "Example: 10 items are on the shelf, and 3 of them are reserved. Enter 10, and the counter becomes 7.",
    includes:
      "Example: 10 items are on the shelf, and 3 of them are reserved. Enter the 7 that are still for sale.",
  },
  taken: {
    excludes: "Example: 10 items are sold, and 3 more are reserved. Enter 10, and the counter becomes 13.",
    includes: "Example: 10 items are sold, and 3 more are reserved. Enter the 13 that are taken.",
  },
} as const;

interface HoldsChoiceProps {
  readonly held: bigint;
  readonly withoutHolds: boolean | undefined;
  readonly isLocked: boolean;
  readonly onChoose: (withoutHolds: boolean) => void;
}

function HoldsChoice({ held, withoutHolds, isLocked, onChoose }: HoldsChoiceProps): VNode {
  const examples = HOLD_EXAMPLES[held < 0n ? "stock" : "taken"];
  const option = (choice: boolean, verb: keyof typeof examples): VNode => (
    <label class="change-force">
      <input
        type="radio"
        name="holds"
        checked={withoutHolds === choice}
        disabled={isLocked}
        onChange={() => onChoose(choice)}
      />
      <span>
        The value {verb} the holds.
        <br />
        <span class="faint">{examples[verb]}</span>
      </span>
    </label>
  );
  return (
    <>
      {option(true, "excludes")}
      {option(false, "includes")}
    </>
  );
}

interface PreviewProps {
  readonly change: Edit | undefined;
  readonly before: Before;
  readonly guard: Guard;
}

function Preview({ change, before, guard }: PreviewProps): VNode {
  const { value, expiry, notes, warning } = previewChange(change, before, Date.now());
  const row = (name: string, [old, next]: readonly [string, string]): VNode => (
    <tr>
      <th scope="row">{name}</th>
      <td>{old}</td>
      <td class={old === next || change === undefined ? undefined : "change-new"}>{next}</td>
    </tr>
  );
  return (
    <>
      <table class="change-preview" aria-label="Preview">
        <thead>
          <tr>
            <td />
            <th scope="col">Before</th>
            <th scope="col">After</th>
          </tr>
        </thead>
        <tbody>
          {row("Value", value)}
          {row("Expires", expiry)}
        </tbody>
      </table>
      {warning !== undefined && (
        <p class="change-caution" role="status">
          {warning}
        </p>
      )}
      {notes.map((note) => (
        <p key={note}>{note}</p>
      ))}
      <p class="small faint">{describeGuard(guard, before)}</p>
    </>
  );
}

function describeGuard(guard: Guard, { revision, value }: Before): string {
  if (guard === "none")
    return "The change is applied to whatever the counter holds then, so the result may differ from this preview.";
  if (guard === "value") return `The change is applied only if the value is still ${formatInteger(value)}.`;
  return revision === 0
    ? "The change is applied only if the counter still does not exist."
    : `The change is applied only if the counter is still at revision ${formatInteger(revision)}.`;
}

interface ButtonsProps {
  readonly kind: Edit["kind"];
  readonly flow: ChangeFlow;
  readonly isValid: boolean;
  readonly onCancel: () => void;
}

/** Cancel comes first, so that it has the initial focus in the dialog that deletes. */
function Buttons({ kind, flow, isValid, onCancel }: ButtonsProps): VNode {
  const { before, isBusy = false, unresolved, isTooLate } = flow;
  const isRetry = unresolved !== undefined || (before === undefined && !isBusy);
  const isSent = unresolved !== undefined || (isBusy && before !== undefined);
  return (
    <footer>
      <button class="button" type="button" onClick={onCancel}>
        {isSent ? "Close" : "Cancel"}
      </button>
      {!isTooLate && (
        <button
          class={kind === "delete" ? "button danger" : "button primary"}
          type="submit"
          aria-disabled={isBusy || !(isValid || isRetry)}
        >
          {isRetry ? "Retry" : TEXTS[kind].confirm}
        </button>
      )}
    </footer>
  );
}

function describeOutcome(kind: Edit["kind"], result: Changed | undefined): string {
  if (kind === "delete" || result === undefined) return "The counter was deleted.";
  if (kind === "add") return `Added. The value after your change was ${formatInteger(result.value)}.`;
  if (kind === "set") return `The counter was set to ${formatInteger(result.value)}.`;
  return result.expiresAt === undefined
    ? "The expiry was removed."
    : `The expiry was set to ${formatTimestamp(result.expiresAt)}.`;
}
