/**
 * The tokens whose secrets the user has not dismissed yet. The cluster returns a secret only once, so it must outlive the
 * view. It stays in memory, and a reload or a sign-out discards it.
 */

import { useLayoutEffect, useState } from "preact/hooks";
import type { NewToken, TokenView } from "../../client/index.ts";
import { useAccess } from "../app/services.ts";

interface Entry {
  readonly token: NewToken;
  /** The name of the token that was signed in. Another user of the tab must not see the secret. */
  readonly creator: string | undefined;
  /** By `performance.now()`. */
  readonly addedMs: number;
  /** From the first list that had the token. It tells the token from a later one with the same name. */
  readonly created?: string;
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

/**
 * Discards the secrets of the tokens that have been revoked elsewhere.
 * @param requestedMs - when the list was requested, by `performance.now()`. It can lack a token that was created later.
 */
export function dismissRevoked(listed: readonly TokenView[], requestedMs: number): void {
  const kept = entries.flatMap((entry) => {
    if (entry.addedMs > requestedMs) return entry;
    const { created } = listed.find(({ name }) => name === entry.token.name) ?? {};
    return created !== undefined && created === (entry.created ?? created) ? { ...entry, created } : [];
  });
  setEntries(kept);
}

function withoutToken(name: string): readonly Entry[] {
  return entries.filter(({ token }) => token.name !== name);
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
    add: (token) => setEntries([...withoutToken(token.name), { token, creator, addedMs: performance.now() }]),
    dismiss: (name) => setEntries(withoutToken(name)),
  };
}
