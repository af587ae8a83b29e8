/**
 * Keeps a dialog from acting on a state that has changed while it was open. The cluster cannot refuse such a request, because an
 * erased subject is like a new one, and a plan has no revision. So the guard reads the state again just before the request.
 */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import type { CallOptions, RaftallyClient } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { describeError, REQUEST_TIMEOUT_MS } from "../counters/use-read.ts";

type Reader<T> = (client: RaftallyClient, options: CallOptions) => Promise<T>;

/** The subject or counter whose name the request would store again after an erasure. */
export interface Owner {
  readonly kind: keyof typeof ERASED;
  /** Whether the page shows data of the owner. An erasure just before the dialog opens has not reached the page yet. */
  readonly showsData: boolean;
  readonly isStored: Reader<boolean>;
}

/** The state that the request would overwrite. */
export interface Basis<State> {
  /** The state that the page showed when the dialog opened. */
  readonly shown: State;
  readonly read: Reader<State>;
  /** Returns a sentence with all that the form's request overwrites. Two states with the same sentence count as equal. */
  readonly describe: (state: State, fields: FormData) => string;
}

export interface Guarded<State> {
  readonly owner?: Owner | undefined;
  readonly basis?: Basis<State> | undefined;
}

interface StaleGuard {
  /** Resolves if the request may be sent. @throws {Error} with a message for the user. */
  readonly check: (fields: FormData) => Promise<void>;
  /** The checkbox that allows the request despite an erasure. It belongs into the form. */
  readonly remedy: VNode | false;
}

const NOT_SENT = "The change was not sent.";
const ERASED = {
  subject: "The subject was erased while this dialog was open, or its last data has expired or was removed.",
  counter: "The counter was deleted or has expired while this dialog was open.",
};

export function useStaleGuard<State>({ owner, basis }: Guarded<State>): StaleGuard {
  const { writer } = useServices();
  const read = <T,>(reader: Reader<T>): Promise<T> =>
    reader(writer.client(), { timeoutMs: REQUEST_TIMEOUT_MS }).catch((error: unknown) => {
      throw new Error(`${NOT_SENT} ${describeError(error)}`);
    });
  const [wasStored] = useState(
    async () => owner !== undefined && (owner.showsData || read(owner.isStored).catch(() => true)),
  );
  const [isErased, setErased] = useState(false);
  const seen = useRef(basis?.shown as State);
  const check = async (fields: FormData): Promise<void> => {
    if (fields.has("despiteErasure")) return;
    if (owner !== undefined && (await wasStored)) {
      const isStored = await read(owner.isStored);
      setErased(!isStored);
      if (!isStored) throw new Error(`${NOT_SENT} ${ERASED[owner.kind]}`);
    }
    if (basis === undefined) return;
    const before = basis.describe(seen.current, fields);
    seen.current = await read(basis.read);
    const now = basis.describe(seen.current, fields);
    if (now !== before)
      throw new Error(
        `${NOT_SENT} Another change was made while this dialog was open. ${now} Confirm again to apply yours anyway.`,
      );
  };
  const remedy = isErased && (
    <label class="change-force">
      <input type="checkbox" name="despiteErasure" />
      Apply the change anyway, which stores the {owner?.kind}'s name again
    </label>
  );
  return { check, remedy };
}
