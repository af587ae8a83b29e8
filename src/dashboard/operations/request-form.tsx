import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { OutcomeUnknown } from "../../client/index.ts";
import { describeFormError } from "./form-errors.ts";
import { type Guarded, useStaleGuard } from "./stale-guard.tsx";

export interface RequestCallbacks {
  /** Called after the request, even if it failed, because it may still have taken effect. */
  readonly onSettled: () => void;
  readonly onClose: () => void;
}

export interface RequestFormProps<State>
  extends Guarded<State>,
    Pick<RequestCallbacks, "onClose">,
    Partial<Pick<RequestCallbacks, "onSettled">> {
  readonly send: (fields: FormData) => Promise<void>;
  readonly action: string;
  readonly tone: "primary" | "danger";
  /** Shown if the request may or may not have taken effect. */
  readonly ifUnknown: string;
  readonly isDisabled?: boolean;
  readonly children: ComponentChildren;
}

export function RequestForm<State>(props: RequestFormProps<State>): VNode {
  const { send, action, tone, ifUnknown, isDisabled, onSettled, onClose, children } = props;
  const guard = useStaleGuard(props);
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
      const fields = new FormData(form);
      await guard.check(fields);
      await send(fields);
      // The user may have left the view with the browser's Back button, and opened another dialog.
      if (form.isConnected) onClose();
    } catch (error) {
      setProblem(error instanceof OutcomeUnknown ? ifUnknown : describeFormError(error, form));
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
      {guard.remedy}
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
