import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { NEVER_TIMESTAMP, visible } from "../../base/index.ts";
import type { Counter, ListedHold } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { useServices } from "../app/services.ts";
import { formatInteger, formatTimestamp } from "../format.ts";
import { Dialog } from "../operations/dialog.tsx";
import { RequestForm } from "../operations/request-form.tsx";
import { usePages } from "./use-pages.tsx";

export function Holds({ counter: { key, revision } }: { readonly counter: Counter }): VNode {
  const [{ data, error }, pager] = usePages({ label: "Pages of holds", revision }, (client, options) =>
    client.holds(key, options),
  );
  const { writer } = useServices();
  const mayRelease = usePermissions()?.may("count", key);
  const [chosen, choose] = useState<ListedHold>();
  const onClose = (): void => choose(undefined);
  const total = data !== undefined && data.count > 0 && (
    <p>
      {formatInteger(data.count)} {data.count === 1 ? "hold" : "holds"}, {formatInteger(data.held)} in total
    </p>
  );
  return (
    <Card name="one-holds" title="Holds" span={5} actions={total}>
      {error !== undefined && <p class="one-error">{error}</p>}
      {data === undefined ? (
        error === undefined && <p class="faint">Loading…</p>
      ) : data.holds.length > 0 ? (
        <HoldsTable holds={data.holds} onRelease={mayRelease ? choose : undefined} />
      ) : (
        <p class="faint">
          {data.count > 0
            ? "The holds on this page have ended."
            : "This counter has no holds. A hold is a temporary increment, which is undone unless it is confirmed in time."}
        </p>
      )}
      {pager}
      {chosen && (
        <Dialog title={`Release the hold ${visible(chosen.once)}?`} onClose={onClose}>
          <RequestForm
            send={async () => void (await writer.client().release(key, chosen.once))}
            action="Release"
            tone="danger"
            ifUnknown="The cluster did not confirm the change. If the hold is still listed, release it again."
            onClose={onClose}
          >
            <p>This undoes the hold's {formatInteger(chosen.by)}. Its owner can then no longer confirm it.</p>
          </RequestForm>
        </Dialog>
      )}
    </Card>
  );
}

interface TableProps {
  readonly holds: readonly ListedHold[];
  readonly onRelease: ((hold: ListedHold) => void) | undefined;
}

function HoldsTable({ holds, onRelease }: TableProps): VNode {
  return (
    <table class="ops-table one-holds" aria-labelledby="one-holds-heading">
      <thead>
        <tr>
          <th scope="col">ID</th>
          <th scope="col" class="number">
            Amount
          </th>
          <th scope="col">Expires</th>
          {onRelease && <th scope="col">Action</th>}
        </tr>
      </thead>
      <tbody>
        {holds.map(({ once, by, expiresAt, expired }) => (
          <tr key={once}>
            <th scope="row" class="mono">
              {visible(once)}
            </th>
            <td class="number" data-label="Amount">
              {formatInteger(by)}
            </td>
            <td data-label="Expires">
              {expired ? (
                <span class="tag">expired</span>
              ) : expiresAt === NEVER_TIMESTAMP ? (
                "never"
              ) : (
                formatTimestamp(expiresAt)
              )}
            </td>
            {onRelease && (
              <td data-label="Action">
                <button
                  class="button small"
                  type="button"
                  aria-haspopup="dialog"
                  onClick={() => onRelease({ once, by, expiresAt })}
                >
                  Release…
                </button>
              </td>
            )}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
