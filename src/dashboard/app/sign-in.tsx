import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useAccess, useServices } from "./services.ts";

const EXPIRED = "The cluster does not know your token any more. It has expired, or it was revoked.";

interface SignInProps {
  /** Whether the field gets the keyboard focus when the form appears. */
  readonly takesFocus: boolean;
  /** Undefined if the page has nothing else to show. */
  readonly onClose: (() => void) | undefined;
}

export function SignIn({ takesFocus, onClose }: SignInProps): VNode {
  const { access } = useServices();
  const { state, advice, lockedOut, tokenExpired } = useAccess();
  const field = useRef<HTMLInputElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [refusal, setRefusal] = useState<string | undefined>(undefined);
  const problem = refusal ?? (tokenExpired ? EXPIRED : undefined);
  useLayoutEffect(() => {
    if (takesFocus) field.current?.focus();
  }, [takesFocus]);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    const result = await access.signIn(field.current?.value ?? "");
    setBusy(false);
    setRefusal(result);
    // After a sign-in the form disappears, so the keyboard focus moves to the view.
    if (result === undefined) document.getElementById("main")?.focus({ preventScroll: true });
    else field.current?.select();
  };
  return (
    <form
      class="card access"
      aria-labelledby="access-heading"
      onSubmit={submit}
      onKeyDown={({ key }) => key === "Escape" && onClose?.()}
    >
      <h2 id="access-heading">
        {state === "open" || lockedOut ? "Sign in" : "This cluster requires a token"}
      </h2>
      {advice !== undefined && !lockedOut && <p id="access-advice">{advice}</p>}
      <label for="access-token">Token</label>
      <div class="access-line">
        <input
          class="field"
          id="access-token"
          type="password"
          autocomplete="off"
          spellcheck={false}
          aria-describedby="access-problem access-help"
          aria-invalid={problem === undefined ? undefined : "true"}
          ref={field}
        />
        <button class="button primary" type="submit" aria-disabled={isBusy ? "true" : undefined}>
          Sign in
        </button>
        {onClose && (
          <button class="button" type="button" onClick={onClose}>
            Close
          </button>
        )}
      </div>
      <p class="access-problem" id="access-problem" role="alert">
        {problem}
      </p>
      <p class="faint small" id="access-help">
        {!lockedOut && (
          <>
            An operator creates a token with <code>raftally token create NAME --may read</code>.{" "}
          </>
        )}
        To print the operator's own token, run <code>raftally token operator</code>.
      </p>
    </form>
  );
}
