import type { VNode } from "preact";
import type { TokenView } from "../../client/index.ts";
import { useAccess, useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { formatTimestamp } from "../format.ts";
import { Dialog } from "./dialog.tsx";
import { type RequestCallbacks, RequestForm } from "./request-form.tsx";
import type { Basis } from "./stale-guard.tsx";

interface RevokeProps extends RequestCallbacks {
  readonly token: TokenView;
  readonly onRevoked: (name: string) => void;
}

/** A rotation revokes a token, and creates another with the same name. */
function tokenBasis(shown: TokenView): Basis<TokenView | undefined> {
  return {
    shown,
    read: async (client, options) =>
      (await client.tokens(options)).tokens.find(({ name }) => name === shown.name),
    describe(token) {
      if (token === undefined) return "The token has been revoked.";
      return token.created === shown.created
        ? "The token exists."
        : `A new token with this name was created at ${formatTimestamp(token.created)}.`;
    },
  };
}

export function RevokeToken({ token, onRevoked, ...callbacks }: RevokeProps): VNode {
  const { name } = token;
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
        basis={tokenBasis(token)}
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
