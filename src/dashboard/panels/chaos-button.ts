/** Buttons that stay focusable while they are disabled. */

import { h, setAttribute } from "../dom.ts";

export function button(text: string, kind = ""): HTMLButtonElement {
  return h("button", { type: "button", class: `button ${kind}`.trim() }, text);
}

/** Disables a button but keeps it in the tab order, so that a user who has just pressed it does not lose the focus. */
export function disable(element: HTMLElement, disabled: boolean): void {
  setAttribute(element, "aria-disabled", disabled ? "true" : undefined);
}

/** Calls `run` when the button is pressed, unless it is disabled. */
export function onPress(element: HTMLElement, run: () => void): void {
  element.addEventListener("click", () => {
    if (element.getAttribute("aria-disabled") !== "true") run();
  });
}
