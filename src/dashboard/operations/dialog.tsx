import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

interface DialogProps {
  readonly title: string;
  /** Called when the user presses Escape. The caller closes the dialog by no longer rendering it. */
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/**
 * A modal dialog. When it closes, the browser returns the focus to the element that opened it. It stays open while the
 * request of its `RequestForm` is pending, because closing it would not cancel the request.
 */
export function Dialog({ title, onClose, children }: DialogProps): VNode {
  const root = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = root.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  const isPending = (): boolean => Boolean(root.current?.querySelector("form[data-pending=true]"));
  const onCancel = (event: Event): void => {
    if (isPending()) event.preventDefault();
  };
  const onClosed = (): void => {
    // The browser queues the event, so it can arrive when the next dialog is open.
    if (!root.current?.isConnected) return;
    // A page can prevent only the first of two presses of Escape.
    if (isPending()) root.current.showModal();
    else onClose();
  };
  return (
    <dialog
      class="ops-dialog"
      aria-labelledby="ops-dialog-heading"
      ref={root}
      onCancel={onCancel}
      onClose={onClosed}
    >
      <h2 id="ops-dialog-heading">{title}</h2>
      {children}
    </dialog>
  );
}
