import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import type { CreateTokenOptions, NewToken, Right, Rights } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { ReasonField, readReason } from "../changes/reason-field.tsx";
import { EXPIRY_HINT, parseOptionalExpiry } from "../expiry.ts";
import { Dialog } from "./dialog.tsx";
import { Field, readField } from "./field.tsx";
import { type RequestCallbacks, RequestForm } from "./request-form.tsx";

const PERMISSIONS: Readonly<Record<Right, string>> = {
  read: "Read, list and watch counters.",
  increment: "Add 1 to 100 per request, as for page views.",
  limit: "Check calls against policies. A policy's keys start with its name and a colon.",
  count: "Add and subtract any amount, with holds and TTLs.",
  write: "Make any change to counters, including set and delete.",
  customers: "Give subjects plans, overrides and grants, and reset them.",
  policies: "Change policies and plans, and do all that customers allows.",
  operate: "Manage members, backups and tokens.",
};

const STAR_INSIDE = "A prefix is the start of a key, so it can have a * only at its end.";

interface Grant {
  readonly id: number;
  readonly permission: Right;
  readonly prefix: string;
}

export function CreateToken({
  onCreated,
  ...callbacks
}: RequestCallbacks & { readonly onCreated: (token: NewToken) => void }): VNode {
  const { writer } = useServices();
  const [grants, setGrants] = useState<readonly Grant[]>([{ id: 0, permission: "read", prefix: "" }]);
  const send = async (fields: FormData): Promise<void> => {
    onCreated(
      await writer.client().createToken(readField(fields, "name"), toRights(grants), readOptions(fields)),
    );
  };
  return (
    <Dialog title="Create a token" onClose={callbacks.onClose}>
      <RequestForm
        send={send}
        action="Create"
        tone="primary"
        ifUnknown="The cluster did not confirm the change. If the token is listed, revoke it and create it again."
        {...callbacks}
      >
        <Field
          label="Name"
          name="name"
          required
          maxLength={64}
          hint="Lower-case letters, digits, dots, hyphens and underscores."
        />
        <GrantFields grants={grants} onChange={setGrants} />
        <div class="ops-pair">
          <Field label="Expires" name="expires" placeholder="never" hint={EXPIRY_HINT} />
          <Field
            label="Tenant"
            name="tenant"
            placeholder="none"
            hint="Keeps idempotency keys and sessions private."
          />
        </div>
        <div class="ops-pair">
          <Field
            label="Rate limit"
            name="requests"
            type="number"
            min={1}
            placeholder="the node's limit"
            hint="Requests on each node."
          />
          <Field
            label="Per seconds"
            name="seconds"
            type="number"
            min={1}
            placeholder="1"
            hint="The window of the rate limit."
          />
        </div>
        <ReasonField />
      </RequestForm>
    </Dialog>
  );
}

function readOptions(fields: FormData): CreateTokenOptions {
  const expires = parseOptionalExpiry(readField(fields, "expires"));
  const tenant = readField(fields, "tenant");
  const requests = readField(fields, "requests");
  const seconds = readField(fields, "seconds");
  if (seconds && !requests)
    throw new Error("Enter the number of requests for the rate limit, or clear the seconds.");
  return {
    ...readReason(fields),
    ...(expires ? { expires } : {}),
    ...(tenant ? { tenant } : {}),
    ...(requests ? { rateLimit: { requests: Number(requests), seconds: Number(seconds || 1) } } : {}),
  };
}

/** The list of tokens shows the prefix `stock:` as `stock:*`, so users enter it in either form. */
function withoutFinalStar(prefix: string): string {
  return prefix.replace(/\*$/, "");
}

/** @throws {Error} with a message for the user. */
function toRights(grants: readonly Grant[]): Rights {
  const rights: Partial<Record<Right, string[]>> = {};
  for (const { permission, prefix: text } of grants) {
    const prefix = withoutFinalStar(text);
    if (prefix.includes("*")) throw new Error(STAR_INSIDE);
    rights[permission] = [...new Set([...(rights[permission] ?? []), prefix])];
  }
  return rights;
}

function GrantFields({
  grants,
  onChange,
}: {
  readonly grants: readonly Grant[];
  readonly onChange: (grants: readonly Grant[]) => void;
}): VNode {
  const addButton = useRef<HTMLButtonElement>(null);
  const change = (changed: Grant): void =>
    onChange(grants.map((grant) => (grant.id === changed.id ? changed : grant)));
  const add = (): void =>
    onChange([...grants, { id: (grants.at(-1)?.id ?? 0) + 1, permission: "read", prefix: "" }]);
  const remove = ({ id }: Grant): void => {
    onChange(grants.filter((grant) => grant.id !== id));
    addButton.current?.focus();
  };
  return (
    <fieldset class="ops-field">
      <legend>Permissions</legend>
      {grants.map((grant, index) => (
        <div class="ops-grant" key={grant.id}>
          <select
            class="field"
            aria-label={`Permission ${index + 1}`}
            value={grant.permission}
            onChange={({ currentTarget: { value } }) =>
              change({ ...grant, permission: value as Right, ...(value === "operate" && { prefix: "" }) })
            }
          >
            {Object.keys(PERMISSIONS).map((name) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
          <input
            class="field"
            name="may"
            data-title="Key prefix"
            aria-label={`Key prefix ${index + 1}`}
            placeholder={grant.permission === "operate" ? "whole cluster" : "key prefix"}
            disabled={grant.permission === "operate"}
            autocapitalize="off"
            spellcheck={false}
            value={grant.prefix}
            onInput={({ currentTarget }) => change({ ...grant, prefix: currentTarget.value })}
          />
          <button
            class="button quiet small"
            type="button"
            aria-label={`Remove permission ${index + 1}`}
            hidden={grants.length === 1}
            onClick={() => remove(grant)}
          >
            Remove
          </button>
          <p class="faint small">
            {PERMISSIONS[grant.permission]} {describeScope(grant)}
          </p>
        </div>
      ))}
      <button class="button small" type="button" ref={addButton} onClick={add}>
        Add permission
      </button>
    </fieldset>
  );
}

function describeScope({ permission, prefix: text }: Grant): string {
  if (permission === "operate") return "";
  const prefix = withoutFinalStar(text);
  if (prefix.includes("*")) return STAR_INSIDE;
  return prefix === "" ? "Applies to all keys." : `Applies to keys that start with “${visible(prefix)}”.`;
}

export function TokenSecret({
  token: { name, token },
  onDone,
}: {
  readonly token: NewToken;
  readonly onDone: () => void;
}): VNode {
  const field = useRef<HTMLInputElement>(null);
  const [copyLabel, setCopyLabel] = useState("Copy");
  useEffect(() => field.current?.focus(), []);
  const copy = (): Promise<void> =>
    navigator.clipboard.writeText(token).then(
      () => setCopyLabel("Copied"),
      () => setCopyLabel("Copy failed"),
    );
  return (
    <div class="ops-secret">
      <label for={`secret-${name}`}>
        <strong>Secret of {name}.</strong> Copy it now. After Done or a reload, it is not shown again, because
        the cluster stores only its hash.
      </label>
      <input
        class="field mono"
        id={`secret-${name}`}
        readOnly
        value={token}
        ref={field}
        onFocus={({ currentTarget }) => currentTarget.select()}
      />
      {/* Browsers offer the clipboard only over https and on localhost. */}
      {isSecureContext && (
        <button class="button small" type="button" aria-live="polite" onClick={copy}>
          {copyLabel}
        </button>
      )}
      <button class="button small" type="button" onClick={onDone}>
        Done
      </button>
    </div>
  );
}
