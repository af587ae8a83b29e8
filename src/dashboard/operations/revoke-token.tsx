import type { VNode } from "preact";
import { useAccess, useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { Dialog } from "./dialog.tsx";
import { type RequestCallbacks, RequestForm } from "./request-form.tsx";

interface RevokeProps extends RequestCallbacks {
  readonly name: string;
  readonly onRevoked: (name: string) => void;
}

export function RevokeToken({ name, onRevoked, ...callbacks }: RevokeProps): VNode {
  const { writer, access } = useServices();
  const { caller } = useAccess();
  const send = async (fields: FormData): Promise<void> => {
    await writer.client().revokeToken(name, readReason(fields));
    onRevoked(name);
    if (caller?.token === name) await access.refresh();
  };
  return (
    <Dialog title={`Revoke the token ${name}?`} onClose={callbacks.onClose}>
      <RequestForm
        send={send}
        action="Revoke"
        tone="danger"
        ifUnknown="The cluster did not confirm the change. If the token is still listed, revoke it again."
        {...callbacks}
      >
        <p>The token stops working within a second. This cannot be undone.</p>
        {caller?.token === name && (
          <p class="ops-problem">You are signed in with this token, and will be signed out.</p>
        )}
        <ReasonField />
      </RequestForm>
    </Dialog>
  );
}
