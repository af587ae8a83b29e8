/** The light or dark theme. It follows the system until the user chooses one, and the choice is saved. */

export type Theme = "light" | "dark";

const STORAGE_KEY = "raftally-theme";
const prefersDark: MediaQueryList = matchMedia("(prefers-color-scheme: dark)");
const listeners = new Set<() => void>();

function savedTheme(): Theme | undefined {
  try {
    const text = localStorage.getItem(STORAGE_KEY);
    return text === "light" || text === "dark" ? text : undefined;
  } catch {
    // The browser may refuse access to local storage.
    return undefined;
  }
}

export function currentTheme(): Theme {
  return document.documentElement.dataset["theme"] === "dark" ? "dark" : "light";
}

function applyTheme(theme: Theme): void {
  if (document.documentElement.dataset["theme"] === theme) return;
  document.documentElement.dataset["theme"] = theme;
  for (const listener of listeners) listener();
}

/** Calls the listener after the theme has changed. A canvas needs this to redraw in the new colours. */
export function onThemeChange(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export function toggleTheme(): void {
  const next: Theme = currentTheme() === "dark" ? "light" : "dark";
  applyTheme(next);
  try {
    localStorage.setItem(STORAGE_KEY, next);
  } catch {
    // Without local storage, the choice lasts until the page is closed.
  }
}

/** Applies the saved theme, or else the system's theme. Call this before anything is drawn. */
export function startTheme(): void {
  const follow = (): void => applyTheme(savedTheme() ?? (prefersDark.matches ? "dark" : "light"));
  follow();
  prefersDark.addEventListener("change", follow);
}

/** The current value of a CSS variable, such as a colour for a canvas. */
export function cssVariable(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(name).trim();
}
