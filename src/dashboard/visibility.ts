/**
 * Detects hidden pages. A browser allows only a few connections to each node and shares them among all tabs, so a
 * hidden page should close its own.
 */

/** A page counts as hidden after this time, ms. Short visits to another tab therefore leave no gaps in the charts. */
const HIDDEN_MS = 30_000;

/** Calls `tell` with true when the page has been hidden for a while, and with false when it is visible again. */
export function onHiddenChange(listener: (isHidden: boolean) => void): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isHidden = false;
  const check = (): void => {
    clearTimeout(timer);
    if (document.visibilityState === "visible") {
      if (isHidden) listener(false);
      isHidden = false;
    } else {
      timer = setTimeout(() => {
        isHidden = true;
        listener(true);
      }, HIDDEN_MS);
    }
  };
  document.addEventListener("visibilitychange", check);
  check();
  return () => {
    clearTimeout(timer);
    document.removeEventListener("visibilitychange", check);
  };
}
