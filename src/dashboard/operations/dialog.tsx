import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

interface DialogProps {
  readonly title: string;
  /** Called when the user presses Escape. The caller closes the dialog by no longer rendering it. */
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** A modal dialog. When it closes, the browser returns the focus to the element that opened it. */
export function Dialog({ title, onClose, children }: DialogProps): VNode {
  const root = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = root.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  // The browser queues the event, so it can arrive when the next dialog is open.
  const closeIfShown = (): void => {
    if (root.current?.isConnected) onClose();
  };
  return (
    <dialog class="ops-dialog" aria-labelledby="ops-dialog-heading" ref={root} onClose={closeIfShown}>
      <h2 id="ops-dialog-heading">{title}</h2>
      {children}
    </dialog>
  );
}
