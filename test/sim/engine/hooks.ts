/** The events that a simulated node reports to the checkers. */

import type { Effects, NodeEvent, Response } from "../../../src/node/index.ts";
import type { AccessVersion, WriteResult } from "../../../src/node/service/index.ts";
import type { Entry, Message } from "../../../src/raft/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";

/** Asks a follower to forward a write. While no leader is known, the write either waits or fails at once. */
export type Forwarding = "wait" | "failFast" | "failOver";

/** What a client asks a process for. */
export type Request =
  | (NodeEvent & { readonly kind: "read" | "membership" | "transfer" })
  | {
      readonly kind: "write";
      readonly id: number;
      readonly command: Command;
      readonly forwarding?: Forwarding | undefined;
      readonly accessVersion?: AccessVersion;
    };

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

/** A checker implements the events that it needs, and throws a `Violation`. */
export interface Hooks<Node> {
  /** A process is about to read its disk. */
  recovering(node: Node): void;
  started(node: Node): void;
  /** A process is about to die. Its disk is still complete. */
  crashing(node: Node): void;
  /** The reducer has returned the effects of a turn. The write was started, the other effects were not. */
  acted(node: Node, effects: Effects): void;
  /**
   * Called instead of {@link acted} if there are no effects, as after most ticks of a calm run. Checkers of time or
   * of earlier events need both.
   */
  idled(node: Node): void;
  /** A message was sent. If it arrives late or twice, that is the same object. */
  sent(node: Node, message: Message): void;
  /** A message has arrived. */
  received(node: Node, message: Message): void;
  /** The reducer is about to get a bundle that asks for forwarding or was forwarded, or a leader's response to one. */
  forwarding(node: Node, event: NodeEvent & { readonly kind: "write" | "forwardResult" }): void;
  /** The reducer is about to get a reading of a node's wall clock. */
  clockReported(node: Node, event: NodeEvent & { readonly kind: "clock" }): void;
  /** A flush has ended. */
  synced(node: Node): void;
  /** A leader has read compacted entries from its disk. The list is empty if they were gone. */
  loaded(node: Node, entries: readonly Entry[]): void;
  /** An entry was applied. */
  applied(node: Node, entry: Entry, digest: number): void;
  /** A process has received a request. */
  asked(node: Node, attempt: Attempt): void;
  /** A process has ended a request. `attempt` is missing if the request was not open. */
  answered(node: Node, attempt: Attempt | undefined, answer: Answer): void;
  /** The disk of a process has failed. It has answered its open requests and is about to end. */
  failed(node: Node): void;
  /** A fault or another event, in words. */
  noted(text: string): void;
  /** All faults are gone, and the cluster has converged. */
  ended(nodes: readonly Node[]): void;
}
