/**
 * Detects when the page is hidden. A browser allows only a few connections to each node and shares them among all tabs,
 * so a hidden page should close its connections.
 */

/**
 * The page counts as hidden only after this many ms, so that a short visit to another tab leaves no gap in the
 * charts.
 */
const HIDDEN_MS = 30_000;

/**
 * Calls `listener` with true when the page has been hidden for {@link HIDDEN_MS}, and with false when it is visible
 * again.
 */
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
