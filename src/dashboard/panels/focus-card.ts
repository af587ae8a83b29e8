/** Scrolls to the card that contains `body`, and focuses the first button or link in `body`. */
export function focusCard(body: HTMLElement | null): void {
  body?.closest(".card")?.scrollIntoView({ block: "nearest" });
  body?.querySelector<HTMLElement>("button, a")?.focus({ preventScroll: true });
}
