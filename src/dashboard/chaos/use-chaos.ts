import { useLayoutEffect, useState } from "preact/hooks";
import { useServices } from "../app/services.ts";
import type { ChaosAction, ControlAddress } from "./control.ts";
import { type ChaosView, chaosSession } from "./session.ts";

const POLL_MS = 1_000;

export interface Chaos extends ChaosView {
  readonly perform: (action: ChaosAction) => void;
}

/** Polls the control server while the page is visible. */
export function useChaos(control: ControlAddress): Chaos {
  const { access } = useServices();
  const session = chaosSession(control);
  const [view, setView] = useState(session.view);
  useLayoutEffect(() => session.subscribe(setView), [session]);
  useLayoutEffect(() => {
    const timer = setInterval(() => {
      if (document.hidden) return;
      void session.refresh();
      // A control server that has restarted has another token, and may have another port.
      if (session.view.problem !== "") void access.refresh();
    }, POLL_MS);
    void session.refresh();
    return () => clearInterval(timer);
  }, [session]);
  return { ...view, perform: (action) => void session.perform(action) };
}
