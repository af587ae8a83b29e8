import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import type { Anyone, NewToken, Rights, TokenView } from "../../client/index.ts";
import { Card } from "../app/card.tsx";
import { type AnonymousFrom, useAnonymousFrom } from "../app/permissions.ts";
import { useServices } from "../app/services.ts";
import { usePoll } from "../app/use-poll.ts";
import { formatInteger, formatTimestamp } from "../format.ts";
import { CreateToken, TokenSecret } from "./create-token.tsx";
import { dismissRevoked, useNewTokens } from "./new-tokens.ts";
import { PollStatus } from "./poll-status.tsx";
import { RevokeToken } from "./revoke-token.tsx";

const POLL_MS = 30_000;
const COLUMNS = ["Name", "Permissions", "Tenant", "Rate limit", "Created", "Expires", "Last used"];

export function TokensCard({ onChanged }: { readonly onChanged: () => void }): VNode {
  const { writer } = useServices();
  const polled = usePoll({
    id: "tokens",
    async read(signal) {
      const requestedMs = performance.now();
      const list = await writer.client().tokens({ signal });
      dismissRevoked(list.tokens, requestedMs);
      return list;
    },
    intervalMs: POLL_MS,
    startsWhileHidden: true,
  });
  const [isCreating, setCreating] = useState(false);
  const created = useNewTokens();
  const [revoking, setRevoking] = useState<TokenView | undefined>(undefined);
  const [revoked, setRevoked] = useState<string | undefined>(undefined);
  const createButton = useRef<HTMLButtonElement>(null);
  const { data: value, atMs, reload } = polled;
  const hideSecret = (name: string): void => {
    created.dismiss(name);
    // The focused button is about to disappear. A timer lets an open dialog close first.
    setTimeout(() => createButton.current?.focus());
  };
  const onCreated = (token: NewToken): void => {
    created.add(token);
    setRevoked(undefined);
  };
  const onRevoked = (name: string): void => {
    setRevoked(name);
    hideSecret(name);
  };
  const onSettled = (): void => {
    reload();
    onChanged();
  };
  const actions = (
    <>
      <p role="status">{revoked !== undefined && `Revoked ${revoked}.`}</p>
      <button class="button small" type="button" ref={createButton} onClick={() => setCreating(true)}>
        Create token
      </button>
    </>
  );
  return (
    <Card name="tokens" title="API tokens" actions={actions}>
      {created.tokens.map((token) => (
        <TokenSecret key={token.token} token={token} onDone={() => hideSecret(token.name)} />
      ))}
      <PollStatus polled={polled} />
      {value?.tokens.length === 0 && <p class="faint">There are no tokens yet.</p>}
      {value !== undefined && value.tokens.length > 0 && (
        <TokenTable tokens={value.tokens} nowMs={atMs} onRevoke={setRevoking} />
      )}
      {value !== undefined && <Anonymous anyone={value.anyone} />}
      {isCreating && (
        <CreateToken onCreated={onCreated} onSettled={onSettled} onClose={() => setCreating(false)} />
      )}
      {revoking !== undefined && (
        <RevokeToken
          token={revoking}
          onRevoked={onRevoked}
          onSettled={onSettled}
          onClose={() => setRevoking(undefined)}
        />
      )}
    </Card>
  );
}

interface TableProps {
  readonly tokens: readonly TokenView[];
  readonly nowMs: number;
  readonly onRevoke: (token: TokenView) => void;
}

function TokenTable({ tokens, nowMs, onRevoke }: TableProps): VNode {
  return (
    <table class="ops-table">
      <thead>
        <tr>
          {COLUMNS.map((name) => (
            <th key={name} scope="col">
              {name}
            </th>
          ))}
          <th scope="col">
            <span class="sr">Actions</span>
          </th>
        </tr>
      </thead>
      <tbody>
        {tokens
          .toSorted((a, b) => a.name.localeCompare(b.name))
          .map((token) => (
            <TokenRow key={token.name} token={token} nowMs={nowMs} onRevoke={onRevoke} />
          ))}
      </tbody>
    </table>
  );
}

function TokenRow({
  token,
  nowMs,
  onRevoke,
}: Omit<TableProps, "tokens"> & { readonly token: TokenView }): VNode {
  const { name, may, tenant, rateLimit, created, expiresAt, lastUsed } = token;
  return (
    <tr>
      <th scope="row">
        {name}{" "}
        {expiresAt !== undefined && Date.parse(expiresAt) <= nowMs && (
          <span class="tag" data-tone="warn">
            Expired
          </span>
        )}
      </th>
      <td data-label="Permissions">
        <Grants may={may} />
      </td>
      <td data-label="Tenant">{tenant ?? "–"}</td>
      <td data-label="Rate limit">
        {rateLimit === undefined ? "–" : `${formatInteger(rateLimit.requests)} per ${rateLimit.seconds} s`}
      </td>
      <td data-label="Created">{formatTimestamp(created)}</td>
      <td data-label="Expires">{expiresAt === undefined ? "Never" : formatTimestamp(expiresAt)}</td>
      <td data-label="Last used">{lastUsed === undefined ? "–" : formatTimestamp(lastUsed)}</td>
      <td class="ops-row-action">
        <button
          class="button small danger"
          type="button"
          aria-label={`Revoke ${name}`}
          onClick={() => onRevoke(token)}
        >
          Revoke
        </button>
      </td>
    </tr>
  );
}

function Grants({ may }: { readonly may: Rights }): VNode {
  const grants = Object.entries(may).flatMap(([permission, prefixes = []]) =>
    prefixes.map((prefix) => ({ permission, prefix })),
  );
  if (grants.length === 0) return <span>none</span>;
  return (
    <span class="ops-grants">
      {grants.map(({ permission, prefix }) => (
        <span class="tag" key={`${permission} ${prefix}`}>
          {permission} {permission !== "operate" && <code>{visible(prefix)}*</code>}
        </span>
      ))}
    </span>
  );
}

const ANONYMOUS_CLIENTS: Readonly<Record<Exclude<AnonymousFrom, "nowhere">, string>> = {
  loopback: "Clients on a node's own machine",
  network: "Clients that connect directly, by IP address or by a host name without a dot,",
  anywhere: "All clients",
};

function Anonymous({ anyone }: { readonly anyone: Anyone }): VNode {
  const from = useAnonymousFrom();
  return (
    <p class="faint small">
      {anyone !== "everything" ? (
        <>
          Permissions without a token: <Grants may={anyone} />.
        </>
      ) : from === "nowhere" ? (
        <>
          Every client needs a token (<code>--anonymous-from nowhere</code>).
        </>
      ) : (
        <>
          {ANONYMOUS_CLIENTS[from]} may read and change every counter without a token (
          <code>--anonymous-from {from}</code>). To require tokens of everybody, run{" "}
          <code>raftally access require</code>.
        </>
      )}{" "}
      “Last used” covers only the node that responded, since it started.
    </p>
  );
}
