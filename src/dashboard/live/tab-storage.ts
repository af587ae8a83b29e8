/** The tab's session storage, which survives a reload and ends with the tab. */

import { homeUrl } from "../home-url.ts";

/** Clusters under different sub-paths of one proxy share the storage, but must not get each other's tokens. */
function storageKey(name: string): string {
  return `raftally-${name} ${homeUrl()}`;
}

export function loadFromTab(name: string): string | undefined {
  try {
    return sessionStorage.getItem(storageKey(name)) ?? withoutStorage.get(name);
  } catch {
    // The browser may refuse access to session storage.
    return withoutStorage.get(name);
  }
}

/** Undefined removes the value. */
export function saveInTab(name: string, value: string | undefined): void {
  try {
    if (value === undefined) sessionStorage.removeItem(storageKey(name));
    else sessionStorage.setItem(storageKey(name), value);
    withoutStorage.delete(name);
  } catch {
    withoutStorage.set(name, value);
  }
}

/** Replaces session storage until the next reload, if the browser refuses access. */
const withoutStorage = new Map<string, string | undefined>();
