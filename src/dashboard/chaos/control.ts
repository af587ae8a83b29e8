/** The client for the control server of a local cluster, which injects faults. */

import { formatList } from "../format.ts";

export type LocalNodeState = "running" | "paused" | "stopped" | "starting" | "gone";

export interface LocalNode {
  readonly id: string;
  readonly api: string;
  readonly state: LocalNodeState;
  readonly pid?: number;
  /** The time until the local cluster's launcher restarts this stopped node, ms. */
  readonly backInMs?: number;
  /** For a replacement node: the ID of the node that it replaces, and a text that describes its progress. */
  readonly replaces?: string;
  readonly progress?: string;
}

export interface LocalState {
  readonly nodes: readonly LocalNode[];
  /** The pairs of nodes between which network traffic is blocked. */
  readonly links: {
    readonly cut: readonly (readonly [string, string])[];
    /**
     * One-way partitions: messages from the first node of a pair do not reach the second, but the other direction
     * works.
     */
    readonly oneWay?: readonly (readonly [string, string])[];
  };
}

export type NodeVerb = "kill" | "pause" | "resume" | "restart" | "start" | "wipe";

export type ChaosAction =
  | { readonly kind: "node"; readonly id: string; readonly verb: NodeVerb }
  | { readonly kind: "killLeader" }
  | ({ readonly kind: "links" } & Cut);

/**
 * A network partition between groups of nodes. An empty list of groups restores all links. With `oneWay`, only the
 * messages from the first group to the second are dropped.
 */
export interface Cut {
  readonly groups: readonly (readonly string[])[];
  readonly oneWay: boolean;
}

export interface ActionResult {
  /** The equivalent CLI command. */
  readonly command: string;
  /** The server's hint on what happens next, or on how to undo the fault. It may be empty. */
  readonly next: string;
  /** The ID of the affected node. After a wipe, this is the ID of its replacement. */
  readonly node: string | undefined;
}

export interface ControlAddress {
  readonly url: string;
  readonly token: string;
}

export function toRequest(action: ChaosAction): {
  readonly method: string;
  readonly path: string;
  readonly body?: string;
} {
  switch (action.kind) {
    case "node":
      return { method: "POST", path: `/v1/local/nodes/${encodeURIComponent(action.id)}/${action.verb}` };
    case "killLeader":
      return { method: "POST", path: "/v1/local/leader/kill" };
    case "links":
      return {
        method: "PUT",
        path: "/v1/local/links",
        body: JSON.stringify({ groups: action.groups, oneWay: action.oneWay }),
      };
  }
}

const DONE: Readonly<Record<NodeVerb, (id: string) => string>> = {
  kill: (id) => `Killed ${id}`,
  pause: (id) => `Paused ${id}`,
  resume: (id) => `Resumed ${id}`,
  restart: (id) => `Restarted ${id}`,
  start: (id) => `Started ${id}`,
  wipe: (id) => `Wiped ${id}`,
};

/** Describes a completed action for the user, for example "Killed n2". */
export function describeAction(action: ChaosAction, done: Pick<ActionResult, "node">): string {
  switch (action.kind) {
    case "node":
      return DONE[action.verb](action.id);
    case "killLeader":
      return done.node === undefined ? "Killed the leader" : `Killed the leader, ${done.node}`;
    case "links":
      if (action.groups.length === 0) return "Healed every link";
      if (action.groups.length > 2)
        return `Cut every link between ${formatList(action.groups.map((group) => group.join(", ")))}`;
      return action.oneWay
        ? `Cut what ${formatList(action.groups[0] ?? [])} ${action.groups[0]?.length === 1 ? "says" : "say"} to ${formatList(action.groups[1] ?? [])}`
        : `Cut the links between ${action.groups.map((group) => group.join(", ")).join(" and ")}`;
  }
}

/** The control server did not respond, or rejected the request. The message is shown to the user. */
export class ControlError extends Error {}

const ACTION_TIMEOUT_MS = 60_000;
const STATE_TIMEOUT_MS = 3_000;

export class Control {
  readonly #address: ControlAddress;

  constructor(address: ControlAddress) {
    this.#address = address;
  }

  /** Fetches the state of the local cluster's nodes and links. Rejects with a {@link ControlError}. */
  async state(): Promise<LocalState> {
    return (await this.#request({ method: "GET", path: "/v1/local" }, STATE_TIMEOUT_MS)) as LocalState;
  }

  /** Performs an action, such as killing a node. Rejects with a {@link ControlError}. */
  async act(action: ChaosAction): Promise<ActionResult> {
    const json = (await this.#request(toRequest(action), ACTION_TIMEOUT_MS)) as Readonly<
      Record<string, unknown>
    >;
    const { command, next, node } = json;
    return { command: text(command) ?? "", next: text(next) ?? "", node: text(node) };
  }

  async #request(
    request: { readonly method: string; readonly path: string; readonly body?: string },
    timeoutMs: number,
  ): Promise<unknown> {
    const { method, path, body } = request;
    let response: Response;
    let json: unknown;
    try {
      response = await fetch(`${this.#address.url}${path}`, {
        method,
        headers: {
          Authorization: `Bearer ${this.#address.token}`,
          ...(body === undefined ? {} : { "Content-Type": "application/json" }),
        },
        ...(body === undefined ? {} : { body }),
        signal: AbortSignal.timeout(timeoutMs),
        cache: "no-store",
      });
      json = await response.json();
    } catch {
      throw new ControlError("the control server of the local cluster does not answer");
    }
    if (response.ok) return json;
    const { detail, title } = json as { detail?: unknown; title?: unknown };
    throw new ControlError(String(detail ?? title ?? `the control server answered ${response.status}`));
  }
}

function text(value: unknown): string | undefined {
  return typeof value === "string" && value !== "" ? value : undefined;
}
