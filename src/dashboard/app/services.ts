/** The page's long-lived objects, and the hooks through which components follow them. */

import { type Context, createContext } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Access, AccessView } from "../live/access.ts";
import type { Recorder } from "../live/recorder.ts";
import type { Writer } from "../live/writer.ts";
import type { ClusterView } from "../model/view.ts";
import type { ElectionRecord } from "../replay/record.ts";
import type { ClusterStore } from "../store.ts";

export interface Services {
  readonly store: ClusterStore;
  readonly access: Access;
  readonly writer: Writer;
  readonly elections: ElectionRecord;
  readonly recorder: Recorder;
}

export const ServicesContext: Context<Services | undefined> = createContext<Services | undefined>(undefined);

export function useServices(): Services {
  const services = useContext(ServicesContext);
  if (services === undefined) throw new Error("the component is outside ServicesContext");
  return services;
}

/**
 * Selects a value from the cluster's state. The state changes many times a second even in an idle cluster, so the
 * component renders again only if the selected value differs.
 */
export function useCluster<T>(
  select: (view: ClusterView) => T,
  isEqual: (a: T, b: T) => boolean = Object.is,
): T {
  const { store } = useServices();
  const [, setVersion] = useState(0);
  const value = select(store.get());
  const latest = useRef({ select, isEqual, value });
  latest.current = { select, isEqual, value };
  useLayoutEffect(
    () =>
      store.subscribe((view) => {
        const { current } = latest;
        if (!current.isEqual(current.value, current.select(view))) setVersion((version) => version + 1);
      }),
    [store],
  );
  return value;
}

export function useAccess(): AccessView {
  const { access } = useServices();
  const [view, setView] = useState(access.view);
  useLayoutEffect(() => access.subscribe(setView), [access]);
  return view;
}
