import type { Hooks } from "./hooks.ts";
import type { SimNode } from "./sim-node.ts";

export type Observer = Hooks<SimNode>;

/** Fixed parameters, because this runs for every event. No hook has more than three. */
type Call = (one: unknown, two: unknown, three: unknown) => void;

/** Passes all events to each observer, in order. */
export function all(observers: readonly Partial<Observer>[]): Observer {
  function each<K extends keyof Observer>(name: K): NoInfer<Observer[K]> {
    const hooks = observers.flatMap((observer) => {
      const hook = observer[name] as Call | undefined;
      return hook === undefined ? [] : [hook.bind(observer)];
    });
    const call: Call = (one, two, three) => {
      for (const hook of hooks) hook(one, two, three);
    };
    return call as Observer[K];
  }
  return {
    recovering: each("recovering"),
    started: each("started"),
    crashing: each("crashing"),
    acted: each("acted"),
    idled: each("idled"),
    sent: each("sent"),
    received: each("received"),
    forwarding: each("forwarding"),
    clockReported: each("clockReported"),
    synced: each("synced"),
    loaded: each("loaded"),
    applied: each("applied"),
    asked: each("asked"),
    answered: each("answered"),
    failed: each("failed"),
    noted: each("noted"),
    ended: each("ended"),
  };
}
