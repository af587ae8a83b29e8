/**
 * The tokens whose secrets the user has not dismissed yet. The cluster returns a secret only once, so it must outlive the
 * view. It stays in memory, and a reload or a sign-out discards it.
 */

import { useLayoutEffect, useState } from "preact/hooks";
import type { NewToken } from "../../client/index.ts";
import { useAccess } from "../app/services.ts";

interface Entry {
  readonly token: NewToken;
  /** The name of the token that was signed in. Another user of the tab must not see the secret. */
  readonly creator: string | undefined;
}

interface NewTokens {
  readonly tokens: readonly NewToken[];
  /** Works even if the view was left while the request was pending. */
  readonly add: (token: NewToken) => void;
  readonly dismiss: (name: string) => void;
}

let entries: readonly Entry[] = [];
const listeners = new Set<(entries: readonly Entry[]) => void>();

function setEntries(next: readonly Entry[]): void {
  entries = next;
  for (const listener of listeners) listener(next);
}

export function useNewTokens(): NewTokens {
  const creator = useAccess().caller?.token;
  const [shown, setShown] = useState(entries);
  useLayoutEffect(() => {
    listeners.add(setShown);
    return () => void listeners.delete(setShown);
  }, []);
  return {
    tokens: shown.filter((entry) => entry.creator === creator).map(({ token }) => token),
    add: (token) => setEntries([...entries, { token, creator }]),
    dismiss: (name) => setEntries(entries.filter(({ token }) => token.name !== name)),
  };
}
