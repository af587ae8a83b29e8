/** The events that checkers see. */

import type { Command } from "../../src/counter/index.ts";
import type { Effects, NodeEvent, Response } from "../../src/node/index.ts";
import type { Entry, Message } from "../../src/raft/index.ts";
import type { WriteResult } from "../../src/service/index.ts";
import type { SimNode } from "./sim-node.ts";

/** What a client asks a process for. */
export type Request =
  | (NodeEvent & { readonly kind: "read" | "membership" | "transfer" })
  | { readonly kind: "write"; readonly id: number; readonly command: Command };

/** What a client is told. */
export type Answer =
  | Exclude<Response, { readonly kind: "write" }>
  | { readonly kind: "write"; readonly id: number; readonly result: WriteResult };

/** One request to one process. It ends at most once. */
export interface Attempt {
  readonly event: Request;
  /** When the process received it, virtual ms. */
  readonly askedMs: number;
  /** Total pauses of the process until then, ms. */
  readonly pausedMs: number;
}

/** A checker implements the events that it needs, and throws a {@link Violation}. */
export interface Observer {
  /** A process is about to read its disk. */
  recovering(node: SimNode): void;
  started(node: SimNode): void;
  /** A process is about to die. Its disk is still complete. */
  crashing(node: SimNode): void;
  /** The reducer was drained. Its write was started, its other effects were not. */
  drained(node: SimNode, effects: Effects): void;
  /**
   * Called instead of {@link drained} if there are no effects, as after most ticks of a calm run. Checkers of time or
   * of earlier events need both.
   */
  idled(node: SimNode): void;
  /** A message was sent. If it arrives late or twice, that is the same object. */
  sent(node: SimNode, message: Message): void;
  /** A message has arrived. */
  received(node: SimNode, message: Message): void;
  /** A flush has ended. */
  synced(node: SimNode): void;
  /** A leader has read compacted entries from its disk. The list is empty if they were gone. */
  loaded(node: SimNode, entries: readonly Entry[]): void;
  /** An entry was applied. */
  applied(node: SimNode, entry: Entry, digest: number): void;
  /** A process has received a request. */
  asked(node: SimNode, attempt: Attempt): void;
  /** A process has ended a request. `attempt` is missing if the request was not open. */
  answered(node: SimNode, attempt: Attempt | undefined, answer: Answer): void;
  /** The disk of a process has failed. It has answered its open requests and is about to end. */
  failed(node: SimNode): void;
  /** A fault or another event, in words. */
  noted(text: string): void;
  /** All faults are gone, and the cluster has converged. */
  ended(nodes: readonly SimNode[]): void;
}

/** An invariant is broken. */
export class Violation extends Error {
  override readonly name: string = "Violation";
  readonly invariant: string;

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`);
    this.invariant = invariant;
  }
}

/** Fixed parameters, because this runs for every event. No hook has more than three. */
type Call = (one: unknown, two: unknown, three: unknown) => void;

/** Passes all events to each observer, in order. */
export function all(observers: readonly Partial<Observer>[]): Observer {
  function each<K extends keyof Observer>(name: K): Observer[K] {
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
    drained: each("drained"),
    idled: each("idled"),
    sent: each("sent"),
    received: each("received"),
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
