/** Keeps the API token in the tab's session storage, which survives a reload and ends with the tab. */

import { homeUrl } from "../home-url.ts";

/** Clusters under different sub-paths of one proxy share the storage, but must not get each other's tokens. */
function storageKey(): string {
  return `raftally-token ${homeUrl()}`;
}

export function loadToken(): string | undefined {
  try {
    return sessionStorage.getItem(storageKey()) ?? undefined;
  } catch {
    // The browser may refuse access to session storage.
    return undefined;
  }
}

/** Undefined removes the saved token. */
export function saveToken(token: string | undefined): void {
  try {
    if (token === undefined) sessionStorage.removeItem(storageKey());
    else sessionStorage.setItem(storageKey(), token);
  } catch {
    // Without session storage, the token lasts until the next reload.
  }
}
