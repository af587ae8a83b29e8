import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import { OutcomeUnknown, Unavailable } from "../../client/index.ts";
import { describeError } from "../counters/use-read.ts";

export interface RequestCallbacks {
  /** Called after the request, even if it failed, because it may still have taken effect. */
  readonly onSettled: () => void;
  readonly onClose: () => void;
}

interface RequestFormProps
  extends Pick<RequestCallbacks, "onClose">,
    Partial<Pick<RequestCallbacks, "onSettled">> {
  readonly send: (fields: FormData) => Promise<void>;
  readonly action: string;
  readonly tone: "primary" | "danger";
  /** Shown if the request may or may not have taken effect. */
  readonly ifUnknown: string;
  readonly isDisabled?: boolean;
  /** Shown below the error message. */
  readonly remedy?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function RequestForm(props: RequestFormProps): VNode {
  const { send, action, tone, ifUnknown, isDisabled, onSettled, onClose, children } = props;
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState<string | undefined>(undefined);
  const [mayHaveApplied, setMayHaveApplied] = useState(false);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy || isDisabled) return;
    setBusy(true);
    setProblem(undefined);
    const form = event.currentTarget as HTMLFormElement;
    try {
      await send(new FormData(form));
      // The user may have left the view with the browser's Back button, and opened another dialog.
      if (form.isConnected) onClose();
    } catch (error) {
      setProblem(error instanceof OutcomeUnknown ? ifUnknown : describeFailure(error));
      if (error instanceof OutcomeUnknown) setMayHaveApplied(true);
      setBusy(false);
    }
    onSettled?.();
  };
  return (
    <form onSubmit={submit} data-pending={isBusy}>
      {children}
      {problem !== undefined && (
        <p class="ops-problem" role="alert">
          {problem}
        </p>
      )}
      {props.remedy}
      <div class="ops-buttons">
        <p class="faint small" aria-live="polite">
          {isBusy && "Waiting for the cluster. The request cannot be cancelled."}
        </p>
        <button class="button" type="button" aria-disabled={isBusy} onClick={() => isBusy || onClose()}>
          {mayHaveApplied ? "Close" : "Cancel"}
        </button>
        <button
          class={`button ${tone}`}
          type="submit"
          aria-disabled={isBusy || isDisabled ? "true" : undefined}
        >
          {action}
        </button>
      </div>
    </form>
  );
}

function describeFailure(error: unknown): string {
  if (error instanceof Unavailable) return describeError(error);
  return visible(error instanceof Error ? error.message : String(error));
}
