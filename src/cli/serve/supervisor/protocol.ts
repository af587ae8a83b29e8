/** The messages between a test node and its parent. They use the IPC channel, so no client of any node can send them. */

import type { DEV_OPTIONS, Values } from "../../shared/index.ts";

/** The options of `raftally dev`, as arguments or already parsed. */
export type Settings = { readonly args: readonly string[] } | Partial<Values<typeof DEV_OPTIONS>>;

/** `timeMs` and `toMs` are in ms since 1970. */
export type Request =
  | {
      readonly kind: "start";
      readonly settings: Settings;
      readonly timeMs: number | undefined;
      /** The `sessionsOpened` of the node that this one replaces. */
      readonly sessionsOpened: number;
    }
  | { readonly kind: "advance"; readonly byMs: number }
  | { readonly kind: "advance"; readonly toMs: number };

export interface NodeState {
  readonly kind: "state";
  readonly directory: string;
  readonly url: string;
  readonly redisAddress: string | undefined;
  readonly token: string;
  readonly timeMs: number;
  readonly sessionsOpened: number;
}

/** A node also sends the reports of src/cli/serve/report.ts. Of these, only `stopping` matters here. */
export type Reply =
  | NodeState
  | {
      readonly kind: "invalid" | "refused" | "stopping";
      readonly sentence: string;
      readonly exitCode?: number;
    };

/** The latest time of a test node. Period names have four digits for the year. */
export const TIME_MS_MAX: number = Date.UTC(9000, 0);
