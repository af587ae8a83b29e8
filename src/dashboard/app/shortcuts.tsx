/** Keyboard shortcuts and their help dialog. Shortcuts are ignored while the user types in a field or a dialog is open. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

export interface Shortcut {
  readonly key: string;
  readonly description: string;
  readonly run: () => void;
}

/** The shortcuts of each mounted component. */
const registered = new Set<{ readonly current: readonly Shortcut[] }>();

function activeShortcuts(): Shortcut[] {
  return [...registered].flatMap(({ current }) => current);
}

/** Enables shortcuts while the calling component is mounted. */
export function useShortcuts(shortcuts: readonly Shortcut[]): void {
  const latest = useRef(shortcuts);
  latest.current = shortcuts;
  useLayoutEffect(() => {
    registered.add(latest);
    return () => void registered.delete(latest);
  }, []);
}

function onKeyDown(event: KeyboardEvent): void {
  const { target } = event;
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]") !== null)
    return;
  if (target instanceof HTMLElement && target.closest("input, textarea, select, [contenteditable]") !== null)
    return;
  const shortcut = activeShortcuts().find(({ key }) => key === event.key);
  if (shortcut === undefined) return;
  event.preventDefault();
  if (!event.repeat) shortcut.run();
}

/** The button that lists the shortcuts. It also listens for the keys, so the page has exactly one. */
export function ShortcutsButton(): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const [listed, setListed] = useState<readonly Shortcut[]>([]);
  const open = (): void => setListed(activeShortcuts());
  useShortcuts([{ key: "?", description: "show this list", run: open }]);
  useLayoutEffect(() => {
    document.addEventListener("keydown", onKeyDown);
    return () => document.removeEventListener("keydown", onKeyDown);
  }, []);
  useLayoutEffect(() => {
    if (listed.length > 0) dialog.current?.showModal();
  }, [listed]);
  return (
    <>
      <button class="button quiet small" type="button" id="keys-button" aria-haspopup="dialog" onClick={open}>
        Shortcuts <kbd>?</kbd>
      </button>
      <dialog class="keys" aria-labelledby="keys-heading" ref={dialog}>
        <h2 id="keys-heading">Keyboard shortcuts</h2>
        <dl>
          {listed.flatMap(({ key, description }) => [
            <dt key={key}>
              <kbd>{key}</kbd>
            </dt>,
            <dd key={`${key} description`}>{description}</dd>,
          ])}
        </dl>
        <button class="button" type="button" onClick={() => dialog.current?.close()}>
          Close
        </button>
      </dialog>
    </>
  );
}
