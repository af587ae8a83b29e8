/** Hosts a panel that updates the DOM itself. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

interface MountedProps {
  readonly id: string;
  /** Called once. It may return a function that unmounts the panel. */
  readonly mount: (root: HTMLElement) => unknown;
}

export function Mounted({ id, mount }: MountedProps): VNode {
  const root = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const unmount = root.current === null ? undefined : mount(root.current);
    return typeof unmount === "function" ? () => unmount() : undefined;
  }, []);
  return <div id={id} ref={root} />;
}
