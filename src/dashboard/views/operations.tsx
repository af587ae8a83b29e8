import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { useAccess } from "../app/services.ts";
import { ChangesCard } from "../changes/changes-card.tsx";
import { BackupsCard } from "../operations/backups.tsx";
import { useExamination } from "../operations/examine.ts";
import { FindingsCard } from "../operations/findings.tsx";
import { RefusalsCard } from "../operations/refusals.tsx";
import { TokensCard } from "../operations/tokens.tsx";
import { WebhooksCard } from "../operations/webhooks.tsx";

export function OperationsPage(): VNode {
  const permissions = usePermissions();
  const { caller } = useAccess();
  // The key discards everything that was read with another token.
  if (permissions?.isOperator)
    return <OperatorCards key={caller?.token ?? ""} managesTokens={permissions.managesTokens} />;
  return (
    <Card name="operations" title="Operations">
      {permissions === undefined ? (
        <p class="faint">Loading…</p>
      ) : (
        <p>
          This view is for operators. It shows the doctor's findings, backups, API tokens, the history of
          changes and refused Redis commands. Sign in with a token that has the <code>operate</code>{" "}
          permission, such as the one that <code>raftally token operator</code> prints.
        </p>
      )}
    </Card>
  );
}

function OperatorCards({ managesTokens }: { readonly managesTokens: boolean }): VNode {
  const examination = useExamination(managesTokens);
  const [revision, setRevision] = useState(0);
  return (
    <>
      <FindingsCard examination={examination} />
      <BackupsCard />
      {managesTokens ? (
        <TokensCard onChanged={() => setRevision((count) => count + 1)} />
      ) : (
        <Card name="tokens" title="API tokens">
          <p>
            Managing tokens needs the operator token. Sign in with the token that{" "}
            <code>raftally token operator</code> prints.
          </p>
        </Card>
      )}
      {managesTokens && <WebhooksCard />}
      <ChangesCard revision={revision} />
      <RefusalsCard examination={examination} />
    </>
  );
}
