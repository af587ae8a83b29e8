import type { ComponentChildren, VNode } from "preact";

interface ActionButtonProps {
  /** Classes in addition to `button`. */
  readonly kind?: string;
  readonly label?: string;
  readonly disabled?: boolean;
  readonly onPress: () => void;
  readonly children: ComponentChildren;
}

/** A button that stays focusable while it is disabled, so that a user who has just pressed it keeps the focus. */
export function ActionButton({ kind = "", label, disabled, onPress, children }: ActionButtonProps): VNode {
  return (
    <button
      type="button"
      class={`button ${kind}`}
      aria-label={label}
      aria-disabled={disabled || undefined}
      onClick={disabled ? undefined : onPress}
    >
      {children}
    </button>
  );
}
